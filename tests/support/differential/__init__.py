"""The same input against labkit and against the real Docker, Swarm and Kubernetes.

Run this package to compare command lines, or one of its modules: dockerfiles, compose_files,
swarm_commands, swarm_failures, kubernetes or nodes. `--record` stores the real answers, which the
other tests compare with. Run `--public DIR`, which tries other people's files, in a namespace with
only a loopback interface.

The reference, also for the benchmarks, is Docker Engine 28 or later with the containerd image
store, and the client 29. Put them first on PATH, and buildx and Compose 5 in DOCKER_CONFIG:
tests/tools/install-programs installs them.
"""
