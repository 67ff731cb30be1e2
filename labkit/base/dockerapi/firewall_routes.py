"""The requests to a lab whose result depends on nftables. Clients and labkitd both wait for it."""

from __future__ import annotations

import re

_ROUTES = re.compile(
    r"(/v[\d.]+)?/(build|networks/create|swarm|swarm/init|swarm/join|kube|nodes|captures[/\w]*)"
)


def needs_firewall(method: str, path: str) -> bool:
    """Return whether a request builds an image, or creates a network, a node or a capture."""
    return method == "POST" and _ROUTES.fullmatch(path) is not None
