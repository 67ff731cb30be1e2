"""The diagnosis of a connection, for Docker, Compose, Swarm and Kubernetes.

`collect` reads the facts. The `*_walk` modules follow the connection through them without I/O of
their own, and record a hop for each step. `diagnose` compares those hops with a real attempt.
"""
