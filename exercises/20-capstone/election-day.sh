# The day ends early if a drain is blocked, or if the application does not recover from it.
set -e
trap 'kubectl uncordon kube-1 kube-2' EXIT

for node in kube-1 kube-2; do
    kubectl drain $node --ignore-daemonsets --delete-emptydir-data --timeout=100s
    kubectl rollout status deployment/vote --timeout=100s
    kubectl uncordon $node
done

kubectl set image deployment/vote '*=vote:2'
# A colleague sees no progress, and tries a restart.
kubectl rollout status deployment/vote --timeout=1s || kubectl rollout restart deployment/vote
kubectl rollout status deployment/vote --timeout=3s || echo "The rollout has not finished."
