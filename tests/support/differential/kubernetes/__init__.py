"""The comparison of the API server with kube-apiserver."""
