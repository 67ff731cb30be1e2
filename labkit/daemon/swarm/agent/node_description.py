"""A node's description of itself: the NodeDescription for managers, and `Swarm` in GET /info."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.daemon.api.docker.swarm import INACTIVE
from labkit.daemon.swarm.ca.connection import address_of

if TYPE_CHECKING:
    from labkit.daemon.swarm.ca.certificates import NodeIdentity
    from labkit.host.engine.engine import Engine


async def describe(engine: Engine) -> dict[str, Any]:
    """Return the NodeDescription of an engine's host: name, platform, resources and plugins."""
    info = await engine.system.info()
    plugins = [
        {"Type": kind, "Name": name}
        for kind in ("Log", "Network", "Volume")
        for name in info["Plugins"][kind]
    ]
    labels = dict(label.partition("=")[::2] for label in info["Labels"] or ())
    return {
        "Hostname": info["Name"],
        "Platform": {"Architecture": info["Architecture"], "OS": info["OSType"]},
        "Resources": {"NanoCPUs": info["NCPU"] * 10**9, "MemoryBytes": info["MemTotal"]},
        "Engine": {
            "EngineVersion": info["ServerVersion"],
            "Labels": labels,
            "Plugins": plugins,
        },
    }


def swarm_info(own: NodeIdentity | None, record: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of `Swarm` in GET /info that a node can fill in without a manager."""
    if own is None:
        return dict(INACTIVE)
    managers = {str(name): str(address) for name, address in record["managers"]}
    if own.role == "manager":
        managers[own.node_id] = record["address"]
    return {
        **INACTIVE,
        "NodeID": own.node_id,
        "NodeAddr": address_of(record["address"])[0],
        "LocalNodeState": "active",
        "ControlAvailable": own.role == "manager",
        "RemoteManagers": [{"NodeID": name, "Addr": address} for name, address in managers.items()],
    }
