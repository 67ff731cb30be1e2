"""The form of a swarm's networks in Docker's API."""

from __future__ import annotations

from typing import Any

from labkit.cluster.swarm.objects import EMPTY, Network
from labkit.host.engine.model.timestamps import format_time


def driver_of(network: Network) -> str:
    """Return the name of a network's driver."""
    return str(network.spec.get("Driver") or "overlay")


def present_network(network: Network) -> dict[str, Any]:
    """Return a network as GET /networks/X shows it."""
    spec = network.spec
    number = {"com.docker.network.driver.overlay.vxlanid_list": str(network.vni)}
    return {
        "Name": spec["Name"],
        "Id": network.id,
        "Created": format_time(round(network.created_at * 1e9)),
        "Scope": "swarm",
        "Driver": driver_of(network),
        "EnableIPv4": True,
        "EnableIPv6": False,
        "IPAM": {
            "Driver": "default",
            "Options": None,
            "Config": [dict(network.ipam)] if network.ipam else [],
        },
        "Internal": bool(spec.get("Internal")),
        "Attachable": bool(spec.get("Attachable")),
        "Ingress": bool(spec.get("Ingress")),
        "ConfigFrom": {"Network": (spec.get("ConfigFrom") or EMPTY).get("Network") or ""},
        "ConfigOnly": False,
        "Containers": None,
        "Options": {**(number if network.is_overlay else {}), **(spec.get("Options") or EMPTY)},
        "Labels": spec.get("Labels") or {},
    }
