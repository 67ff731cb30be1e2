"""A project's networks and volumes: their configuration hashes and create requests."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Literal

from labkit.base.types import JsonDict
from labkit.commands.compose import labels
from labkit.commands.compose.planning.plan import Resource
from labkit.commands.compose_file import object_hash
from labkit.commands.compose_file.model import Project

Section = Literal["networks", "volumes"]


def resources(project: Project, section: Section, keys: Iterable[str]) -> list[Resource]:
    """Return the resources among `keys` that the project manages, that is, not external ones."""
    items: dict[str, JsonDict] = getattr(project, section)
    return [
        Resource(key, str(items[key]["name"]), object_hash(section, items[key]))
        for key in sorted(set(keys))
        if key in items and not items[key].get("external")
    ]


def _labels(project: Project, section: Section, key: str) -> dict[str, str]:
    item: JsonDict = getattr(project, section)[key]
    kind = labels.NETWORK if section == "networks" else labels.VOLUME
    return {
        **{str(name): str(value or "") for name, value in (item.get("labels") or {}).items()},
        labels.PROJECT: project.name,
        kind: key,
        labels.CONFIG_HASH: object_hash(section, item),
        labels.VERSION: labels.VERSION_TEXT,
    }


def _string_options(options: Any) -> dict[str, str]:
    return {str(key): str(value) for key, value in (options or {}).items()}


def network_body(project: Project, key: str) -> JsonDict:
    """Return the body of POST /networks/create."""
    network = project.networks[key]
    body: JsonDict = {
        "Name": network["name"],
        "CheckDuplicate": True,
        "Driver": network.get("driver") or "",
        "Options": _string_options(network.get("driver_opts")),
        "Internal": bool(network.get("internal")),
        "Attachable": bool(network.get("attachable")),
        "Labels": _labels(project, "networks", key),
    }
    for name, field in (("enable_ipv6", "EnableIPv6"), ("enable_ipv4", "EnableIPv4")):
        if network.get(name) is not None:
            body[field] = bool(network[name])
    ipam = network.get("ipam") or {}
    if any(ipam.values()):
        pools = [
            {
                "Subnet": pool.get("subnet") or "",
                "IPRange": pool.get("ip_range") or "",
                "Gateway": pool.get("gateway") or "",
                "AuxiliaryAddresses": pool.get("aux_addresses") or {},
            }
            for pool in ipam.get("config") or ()
        ]
        pools = [{key: value for key, value in pool.items() if value} for pool in pools]
        body["IPAM"] = {
            "Driver": ipam.get("driver") or "default",
            "Config": pools,
            "Options": _string_options(ipam.get("options")),
        }
    return body


def volume_body(project: Project, key: str) -> JsonDict:
    """Return the body of POST /volumes/create."""
    volume = project.volumes[key]
    return {
        "Name": volume["name"],
        "Driver": volume.get("driver") or "",
        "DriverOpts": _string_options(volume.get("driver_opts")),
        "Labels": _labels(project, "volumes", key),
    }
