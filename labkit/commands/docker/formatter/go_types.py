"""Conversion of the API's JSON to the Go types that the Docker CLI decodes it into.

The difference matters to templates: JSON omits empty fields, a Go struct has them all, and some
have other names (`.ID`). A template that fails on the Go types is retried on the JSON.
"""

from __future__ import annotations

from typing import Any

from labkit.base.go.template import GO_NIL, GoMap, GoNil, GoNilMap, GoStruct
from labkit.commands.docker.formatter.swarm_types import as_swarm_type, swarm_type_of

# Fields that are maps, not structs: a key that is missing there is no error.
_MAPS = frozenset(
    (
        *("Labels", "Options", "DriverOpts", "Annotations", "Sysctls", "Tmpfs", "StorageOpt"),
        *("Networks", "Ports", "PortBindings", "Containers", "ExposedPorts", "Volumes"),
        *("AuxiliaryAddresses", "Status", "Services"),
    )
)
# Fields that point to a struct or a number; without one they are nil, while lists are empty.
_POINTERS = frozenset(
    (
        *("Health", "IPAMConfig", "Init", "PidsLimit", "OomKillDisable", "MemorySwappiness"),
        *("Healthcheck", "StopTimeout", "UsageData", "Descriptor", "ConfigFrom"),
    )
)
_LIST, _MAP = GoNil(), GoNilMap()


def _fields(text: str = "", **others: Any) -> dict[str, Any]:
    return {**dict.fromkeys(text.split(), ""), **others}


# All fields, in Go's order, of the structs that templates often print whole.
_STRUCT_LAYOUTS: dict[str, dict[str, Any]] = {
    "State": {
        "Status": "",
        **dict.fromkeys(("Running", "Paused", "Restarting", "OOMKilled", "Dead"), False),
        "Pid": 0,
        "ExitCode": 0,
        **_fields("Error StartedAt FinishedAt"),
        "Health": GO_NIL,
    },
    "Mounts": {
        **_fields("Type Name Source Destination Driver Mode"),
        "RW": False,
        "Propagation": "",
    },
    "HostConfig.Mounts": {
        **_fields("Type Source Target"),
        "ReadOnly": False,
        "Consistency": "",
        "BindOptions": GO_NIL,
        "VolumeOptions": GO_NIL,
        "ImageOptions": GO_NIL,
        "TmpfsOptions": GO_NIL,
        "ClusterOptions": GO_NIL,
    },
}
# For the other structs, the fields that JSON may omit.
_OPTIONAL: dict[str, dict[str, Any]] = {
    "container": _fields(SizeRw=GO_NIL, SizeRootFs=GO_NIL, ImageManifestDescriptor=GO_NIL),
    "image": _fields(
        "Parent Comment Author Container DockerVersion Variant OsVersion Created",
        Descriptor=GO_NIL,
        Manifests=_LIST,
        RepoDigests=_LIST,
        VirtualSize=0,
    ),
    "network": _fields(Peers=_LIST, Services=_MAP, EnableIPv4=False),
    "volume": _fields("CreatedAt", Status=_MAP, UsageData=GO_NIL, ClusterVolume=GO_NIL),
    "Config": _fields(
        "User WorkingDir StopSignal MacAddress",
        ExposedPorts=_MAP,
        Volumes=_MAP,
        Labels=_MAP,
        Env=_LIST,
        Cmd=_LIST,
        Entrypoint=_LIST,
        Shell=_LIST,
        OnBuild=_LIST,
        Healthcheck=GO_NIL,
        StopTimeout=GO_NIL,
        ArgsEscaped=False,
        NetworkDisabled=False,
    ),
    "Healthcheck": _fields(
        Test=_LIST, Interval=0, Timeout=0, StartPeriod=0, StartInterval=0, Retries=0
    ),
    "HostConfig": _fields(
        Annotations=_MAP,
        Mounts=_LIST,
        Init=GO_NIL,
        Tmpfs=_MAP,
        Sysctls=_MAP,
        StorageOpt=_MAP,
        KernelMemory=0,
        KernelMemoryTCP=0,
    ),
    "Networks[]": _fields(DriverOpts=_MAP, GwPriority=0, DNSNames=_LIST, Aliases=_LIST),
    "IPAMConfig": _fields("IPv4Address IPv6Address", LinkLocalIPs=_LIST),
    "IPAM.Config": _fields("Subnet IPRange Gateway", AuxiliaryAddresses=_MAP),
}
# The fields of an image's configuration, in Go's order; older engines send more.
_IMAGE_CONFIG = (
    *("User", "ExposedPorts", "Env", "Entrypoint", "Cmd", "Volumes", "WorkingDir", "Labels"),
    *("StopSignal", "ArgsEscaped", "Healthcheck", "OnBuild", "Shell"),
)
# The key that identifies each kind of inspect response.
_KINDS = {"HostConfig": "container", "RootFS": "image", "IPAM": "network", "Mountpoint": "volume"}


def as_go(value: Any) -> Any:
    """Convert an inspect response to Go maps, structs and nil values."""
    if swarm_type := swarm_type_of(value):
        return as_swarm_type(value, swarm_type)
    kind = next((kind for key, kind in _KINDS.items() if key in value), "")
    if kind == "image" and (config := value.get("Config")):
        image_config = {key: config[key] for key in _IMAGE_CONFIG if config.get(key)}
        value = {**value, "Config": image_config}
    return _convert(value, kind, "")


def _convert(value: Any, key: str, parent: str) -> Any:
    if value is None:
        if key in _POINTERS:
            return GO_NIL
        return GoNilMap() if key in _MAPS else GoNil()
    if isinstance(value, dict):
        inside_map = _is_map(value, key, parent)
        items = {
            name: _convert(item, f"{key}[]" if inside_map else name, key)
            for name, item in value.items()
        }
        if inside_map:
            return GoMap(items)
        full = f"{parent}.{key}"
        return GoStruct(
            items,
            layout=_STRUCT_LAYOUTS.get(full) or _STRUCT_LAYOUTS.get(key),
            optional=_OPTIONAL.get(full) or _OPTIONAL.get(key),
        )
    if isinstance(value, list):
        return [_convert(item, key, parent) for item in value]
    return value


def _is_map(value: dict[str, Any], key: str, parent: str) -> bool:
    if key in ("Config", "Data") and parent != "IPAM":  # of a log driver, a storage driver
        return all(isinstance(item, str) for item in value.values())
    return key in _MAPS
