"""Kubernetes API primitives that the client and the server share, like k8s.io/apimachinery."""
