"""The mounts view: the mounts of containers."""
