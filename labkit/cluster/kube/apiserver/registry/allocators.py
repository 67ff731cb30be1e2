"""Store keys that make pod CIDRs, cluster IPs and node ports unique across API servers.

A single registry can check its own objects. With several, each allocation is a key that is created
with the object and must not exist yet, so one of two concurrent allocations fails.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labkit.cluster.control.view import kind_of
from labkit.cluster.store.interface import Op

_PREFIX = "kube-claims/"
"""A prefix outside that of the objects, so that watches do not see these keys."""


def allocation_ops(
    key: str, before: Mapping[str, Any] | None, now: Mapping[str, Any] | None
) -> list[Op]:
    """Return the store operations that acquire and release allocations when an object changes."""
    if kind_of(key) not in ("nodes", "services"):
        return []
    old = set(_allocations(key, before)) if before is not None else set()
    new = set(_allocations(key, now)) if now is not None else set()
    acquired = [Op(_PREFIX + allocation, key.encode(), 0) for allocation in sorted(new - old)]
    return acquired + [Op(_PREFIX + allocation, None) for allocation in sorted(old - new)]


def _allocations(key: str, value: Mapping[str, Any]) -> Iterator[str]:
    spec = value.get("spec") or {}
    if kind_of(key) == "nodes":
        if spec.get("podCIDR"):
            yield f"pods/{spec['podCIDR'].replace('/', '-')}"
        return
    for address in spec.get("clusterIPs") or ():
        if address != "None":
            yield f"services/{address}"
    for port in spec.get("ports") or ():
        if port.get("nodePort"):
            yield f"ports/{port.get('protocol') or 'TCP'}/{port['nodePort']}"
    if spec.get("healthCheckNodePort"):
        yield f"ports/TCP/{spec['healthCheckNodePort']}"
