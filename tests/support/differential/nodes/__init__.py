"""The same Pods on the nodes of a real Kubernetes cluster and on those of the lab."""
