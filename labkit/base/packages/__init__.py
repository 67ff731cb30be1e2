"""Downloading and finding Debian's packages and the lab's own kernel, without root."""
