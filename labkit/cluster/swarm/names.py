"""SwarmKit's rule for the names of services and networks, which become DNS names."""

from __future__ import annotations

import re

from labkit.cluster.swarm.errors import invalid

_NAME = re.compile(r"[a-zA-Z0-9](?:[-_a-zA-Z0-9]*[a-zA-Z0-9])?\Z")
_NAME_MAX = 63


def check_name(name: str) -> None:
    """Raise InvalidParameter unless `name` can be a component of a DNS name."""
    if not name:
        raise invalid("meta: name must be provided")
    if len(name) > _NAME_MAX:
        raise invalid(f"name must be {_NAME_MAX} characters or fewer")
    if not _NAME.match(name):
        raise invalid("name must be valid as a DNS name component")
