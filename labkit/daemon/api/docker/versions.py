"""Conversion of requests and responses for older versions of the Docker Engine API.

The engine produces the newest format; these functions add or remove fields for older clients. They
follow the API's version history (docs/api/version-history.md in moby).
"""

from __future__ import annotations

from typing import Any

from labkit.base.types import JsonDict

Version = tuple[int, int]

# Fields of an image's Config that apply only to containers. They are omitted since API 1.50.
_CONTAINER_ONLY_FIELDS: JsonDict = {
    "Hostname": "",
    "Domainname": "",
    "AttachStdin": False,
    "AttachStdout": False,
    "AttachStderr": False,
    "Tty": False,
    "OpenStdin": False,
    "StdinOnce": False,
    "Image": "",
}
_EMPTY_CONFIG: JsonDict = {
    **_CONTAINER_ONLY_FIELDS,
    "User": "",
    "Env": None,
    "Cmd": None,
    "Volumes": None,
    "WorkingDir": "",
    "Entrypoint": None,
    "OnBuild": None,
    "Labels": None,
}


def _adapt_endpoints(networks: Any, version: Version) -> None:
    for endpoint in (networks or {}).values():
        if version < (1, 44):
            endpoint.pop("DNSNames", None)
        if version < (1, 48):
            endpoint.pop("GwPriority", None)


def adapt_container(found: JsonDict, version: Version) -> JsonDict:
    """Adapt the response of GET /containers/X/json to an API version."""
    if version < (1, 42):
        found["HostConfig"] |= {"KernelMemory": 0, "KernelMemoryTCP": 0}
    if version < (1, 44):
        data = found["GraphDriver"].get("Data")
        if data:
            data.pop("ID", None)
    _adapt_endpoints(found["NetworkSettings"].get("Networks"), version)
    return found


def adapt_container_summary(found: JsonDict, version: Version) -> JsonDict:
    """Adapt one entry of GET /containers/json to an API version."""
    if not found.get("SizeRw", 1):
        del found["SizeRw"]  # omitempty, in every version
    _adapt_endpoints(found["NetworkSettings"].get("Networks"), version)
    return found


def adapt_image(found: JsonDict, version: Version) -> JsonDict:
    """Adapt an image's inspection or list entry to an API version."""
    if version < (1, 44):
        found["VirtualSize"] = found.get("Size", 0)
    if version < (1, 48):
        found.pop("Descriptor", None)
    if "Config" not in found:
        return found
    if version < (1, 50):
        found["Config"] = {**_CONTAINER_ONLY_FIELDS, **found["Config"]}
    if version < (1, 45):
        found |= {"Container": "", "ContainerConfig": dict(_EMPTY_CONFIG)}
    return found


def adapt_info(found: JsonDict, version: Version) -> JsonDict:
    """Adapt the response of GET /info to an API version."""
    if version < (1, 50):
        found |= {"BridgeNfIptables": True, "BridgeNfIp6tables": True}
    if version < (1, 42):
        found |= {"KernelMemory": True, "KernelMemoryTCP": True}
    if version < (1, 44):
        found.pop("CDISpecDirs", None)
    return found


def adapt_disk_usage(found: JsonDict, version: Version) -> JsonDict:
    """Adapt the response of GET /system/df to an API version."""
    for row in found.get("Containers") or ():
        adapt_container_summary(row, version)
    for image in found.get("Images") or ():
        adapt_image(image, version)
    if version < (1, 42) and "BuildCache" in found:
        found["BuilderSize"] = sum(int(row.get("Size", 0)) for row in found["BuildCache"] or ())
    return found


def with_old_defaults(body: JsonDict, version: Version) -> JsonDict:
    """Apply an old API version's defaults to the body of POST /containers/create."""
    if version >= (1, 40) or not isinstance(body, dict):
        return body
    key = next((name for name in body if name.lower() == "hostconfig"), "HostConfig")
    host_config = body.get(key) or {}
    if not isinstance(host_config, dict) or any(
        host_config[name] for name in host_config if name.lower() == "ipcmode"
    ):
        return body
    # Before API 1.40 this was the default, and Docker keeps it for those clients.
    return {**body, key: {**host_config, "IpcMode": "shareable"}}
