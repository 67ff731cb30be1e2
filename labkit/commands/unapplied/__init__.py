"""The comparison of manifests, Compose files and Dockerfiles with what runs."""
