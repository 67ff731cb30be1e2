"""The request view: a request through Ingress and Service to a pod."""
