"""The checks of exercise 18."""

from labkit.checks import check, expect


def is_ready(pod):
    conditions = pod["status"].get("conditions", ())
    ready = any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions
    )
    return ready and "deletionTimestamp" not in pod["metadata"]


def is_given(pod, args):
    """Return whether the Pod's program or probe still contains the given text."""
    container = pod["spec"]["containers"][0]
    probe = " ".join(container.get("readinessProbe", {}).get("exec", {}).get("command", ()))
    return args in " ".join((*container.get("command", ()), *container.get("args", ()), probe))


def claims_of(pod, path):
    """Return the claims that a Pod mounts at a path."""
    mounts = pod["spec"]["containers"][0].get("volumeMounts", ())
    names = {mount["name"] for mount in mounts if mount["mountPath"].rstrip("/") == path}
    volumes = pod["spec"].get("volumes", ())
    return {
        volume["persistentVolumeClaim"]["claimName"]
        for volume in volumes
        if "persistentVolumeClaim" in volume and volume["name"] in names
    }


@check(
    title="Level 1: the running Pod sees the new value",
    points=3,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "The events in kubectl describe pod porter name the missing ConfigMap. After a "
            "change, the kubelet updates the mounted file within seconds."
        ),
        (
            "Example: %kubectl create configmap app --from-literal color=red, and later %kubectl "
            'patch configmap app -p "data: {color: blue}"'
        ),
    ],
)
def hours(world):
    data = world.object("configmaps", "rules").get("data") or {}
    yield expect(
        data.get("hours", "").strip() == "10-22",
        expected="the ConfigMap rules has the new hours",
        found=f"hours: {data.get('hours', 'missing')}",
        look="%kubectl get configmap rules -o yaml",
    )
    porter = world.pod("porter")
    state = (porter["status"].get("containerStatuses") or [{}])[0]
    yield expect(
        is_ready(porter) and is_given(porter, "10-22") and state.get("restartCount") == 0,
        expected="porter has seen both values, without a restart",
        found="it is not ready" if not is_ready(porter) else "it was restarted or changed",
        look="%kubectl exec porter -- head /tmp/first /rules/hours",
    )


@check(
    title="Level 2: the catalogue survives the replacement of its Pod",
    points=4,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "An emptyDir is deleted with its Pod; a claim is not. The Deployment replaces a Pod "
            "that you delete."
        ),
        (
            "Example of a claim spec: {accessModes: [ReadWriteOnce], resources: {requests: "
            "{storage: 1Gi}}}. In the Pod: volumes: [{name: data, persistentVolumeClaim: "
            "{claimName: data}}]"
        ),
    ],
)
def catalogue(world):
    claim = world.object("persistentvolumeclaims", "shelf")
    phase = claim.get("status", {}).get("phase")
    pods = [
        pod
        for pod in world.objects("pods")
        if pod["metadata"].get("labels", {}).get("app") == "library"
        and "shelf" in claims_of(pod, "/shelf")
    ]
    yield expect(
        phase == "Bound" and pods,
        expected="the claim shelf is bound, and mounted at /shelf",
        found=f"the claim is {phase}, and {'a pod' if pods else 'no pod'} mounts it there",
        look="%kubectl get pvc,pods",
    )
    yield expect(
        any(is_ready(pod) and is_given(pod, "sort -u /shelf/catalogue") for pod in pods),
        expected="two Pods have written to the same catalogue",
        found="no ready Pod with the given probe",
        look="%kubectl exec deployment/library -- cat /shelf/catalogue",
    )


@check(
    title="Level 3: each replica has its own claim and DNS name",
    points=3,
    out_of=2,
    cell="level-3",
    hint=[
        (
            "Pods get DNS names from a headless Service (clusterIP: None), which the StatefulSet "
            "names in serviceName."
        ),
        (
            "Example, in the spec of a StatefulSet:\n"
            "  serviceName: db\n"
            "  volumeClaimTemplates:\n"
            "    - metadata: {name: data}\n"
            "      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
        ),
    ],
)
def branches(world):
    claims = {
        pod["metadata"]["name"]: claims_of(pod, "/books")
        for pod in world.objects("pods")
        if is_ready(pod)
    }
    yield expect(
        all(claims.get(f"branch-{n}") == {f"books-branch-{n}"} for n in (0, 1)),
        expected="branch-0 and branch-1 are ready, each with its own claim mounted at /books",
        found={name: sorted(claims[name]) for name in claims if name.startswith("branch")}
        or "neither is ready",
        look="%kubectl get pods,pvc",
    )
    courier = world.pod("courier")
    yield expect(
        is_ready(courier) and is_given(courier, "http://branch-1.branch"),
        expected="courier has reached branch-1 by its DNS name",
        found="it is not ready, or was changed",
        look="%kubectl exec courier -- nslookup branch-1.branch.default.svc.cluster.local",
    )
