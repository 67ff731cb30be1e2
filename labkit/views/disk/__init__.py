"""The disk view: disk usage."""
