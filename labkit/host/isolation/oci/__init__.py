"""`labkit-oci`: the isolation core behind the command line of an OCI runtime.

podman, containerd and others start containers through a small program that takes a directory with a
config.json and implements create, start, state, kill and delete. This program lets them run
containers on labkit's core. It starts anew for every command, so imports are kept minimal.

Specification: https://github.com/opencontainers/runtime-spec (runtime.md, config.md,
config-linux.md). Where it is silent, behaviour and messages follow runc.
"""
