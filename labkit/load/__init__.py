"""The load generator: sends requests to a service and tracks its replicas by version."""
