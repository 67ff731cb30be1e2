"""The diagnosis of connections, files and waiting workloads, for Docker, Swarm and Kubernetes.

`collect` reads the facts. The `*_connection` modules follow the connection through them without I/O
of their own, and record a hop for each step. `diagnose` compares those hops with a real attempt.
`traffic`, `mounts`, `kube_settings` and `kube_waits` turn facts into `findings`, and `logs` chooses
the lines of a log that they show. `processes` and `docker_messages` interpret error messages.
"""
