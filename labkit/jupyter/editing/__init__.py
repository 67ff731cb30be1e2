"""Completion and error marks for manifests, Compose files and Dockerfiles, without a lab.

`assistant` is the entry point, for the kernel, the Jupyter server and `labkit course check`.
"""
