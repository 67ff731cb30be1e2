"""Decoding of request bodies for services, secrets and configs.

As in Go, keys match case-insensitively (docker-py writes `replicated`), null means absent, and
unknown fields are dropped. Everything in the store therefore has one canonical form.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.host.engine.model.go_json import (
    BOOL,
    FLOAT,
    INT64,
    RAW,
    STRING,
    Kind,
    list_of,
    map_of,
    optional,
)

_STRINGS, _MAP = list_of(STRING), map_of(STRING)


def _read_ratio(value: Any, where: str) -> float:
    """Read a ratio, formatted as Go does: 0, not 0.0."""
    ratio: float = FLOAT.read(value, where)
    return int(ratio) if ratio.is_integer() else ratio


_RATIO = Kind(FLOAT.go, _read_ratio, lambda value: value)


def _fields(name: str, field_kinds: Mapping[str, Kind]) -> Kind:
    """Return the decoder of a Go struct, which produces JSON with canonical keys."""
    by_key = {key.lower(): (key, kind) for key, kind in field_kinds.items()}

    def read(value: Any, where: str) -> JsonDict:
        if not isinstance(value, Mapping):
            type_name = "array" if isinstance(value, list) else type(value).__name__
            raise InvalidParameter(
                f"invalid JSON: json: cannot unmarshal {type_name} into Go struct field "
                f"{where} of type "
                f"swarm.{name}"
            )
        decoded = {}
        for key, item in value.items():
            declared = by_key.get(key.lower())
            # If a key comes in several spellings, the canonical one wins.
            if declared is None or item is None or (key != declared[0] and declared[0] in value):
                continue
            read_item = declared[1].read(item, f"{name}.{declared[0]}")
            if read_item is False and not declared[1].is_pointer:
                continue  # Go's omitempty
            decoded[declared[0]] = list(read_item) if isinstance(read_item, tuple) else read_item
        return {key: decoded[key] for key in field_kinds if key in decoded}

    return Kind(f"swarm.{name}", read, lambda value: value)


_DRIVER = _fields("Driver", {"Name": STRING, "Options": _MAP})
_HEALTH = _fields("HealthConfig", {
    "Test": _STRINGS, "Interval": INT64, "Timeout": INT64, "StartPeriod": INT64,
    "StartInterval": INT64, "Retries": INT64,
})  # fmt: skip
_MOUNT = _fields("Mount", {
    "Type": STRING, "Source": STRING, "Target": STRING, "ReadOnly": BOOL, "Consistency": STRING,
    "BindOptions": _fields("BindOptions", {
        "Propagation": STRING, "NonRecursive": BOOL, "CreateMountpoint": BOOL,
        "ReadOnlyNonRecursive": BOOL, "ReadOnlyForceRecursive": BOOL,
    }),
    "VolumeOptions": _fields("VolumeOptions", {
        "NoCopy": BOOL, "Labels": _MAP, "Subpath": STRING, "DriverConfig": _DRIVER,
    }),
    "ImageOptions": _fields("ImageOptions", {"Subpath": STRING}),
    "TmpfsOptions": _fields("TmpfsOptions", {
        "SizeBytes": INT64, "Mode": INT64, "Options": list_of(_STRINGS),
    }),
})  # fmt: skip
_FILE = _fields(
    "ReferenceFileTarget", {"Name": STRING, "UID": STRING, "GID": STRING, "Mode": INT64}
)
_PRIVILEGES = _fields("Privileges", {
    "CredentialSpec": RAW, "SELinuxContext": RAW, "NoNewPrivileges": BOOL,
    "Seccomp": _fields("SeccompOpts", {"Mode": STRING, "Profile": STRING}),
    "AppArmor": _fields("AppArmorOpts", {"Mode": STRING}),
})  # fmt: skip
_CONTAINER = _fields("ContainerSpec", {
    "Image": STRING, "Labels": _MAP, "Command": _STRINGS, "Args": _STRINGS, "Hostname": STRING,
    "Env": _STRINGS, "Dir": STRING, "User": STRING, "Groups": _STRINGS, "Privileges": _PRIVILEGES,
    "Init": optional(BOOL), "StopSignal": STRING, "TTY": BOOL, "OpenStdin": BOOL, "ReadOnly": BOOL,
    "Mounts": list_of(_MOUNT), "StopGracePeriod": INT64, "Healthcheck": _HEALTH, "Hosts": _STRINGS,
    "DNSConfig": _fields("DNSConfig", {
        "Nameservers": _STRINGS, "Search": _STRINGS, "Options": _STRINGS,
    }),
    "Secrets": list_of(_fields("SecretReference", {
        "File": _FILE, "SecretID": STRING, "SecretName": STRING,
    })),
    "Configs": list_of(_fields("ConfigReference", {
        "File": _FILE, "Runtime": RAW, "ConfigID": STRING, "ConfigName": STRING,
    })),
    "Isolation": STRING, "Sysctls": _MAP, "CapabilityAdd": _STRINGS, "CapabilityDrop": _STRINGS,
    "Ulimits": list_of(_fields("Ulimit", {"Name": STRING, "Hard": INT64, "Soft": INT64})),
    "OomScoreAdj": INT64,
})  # fmt: skip
_GENERIC = list_of(_fields("GenericResource", {
    "NamedResourceSpec": _fields("NamedGenericResource", {"Kind": STRING, "Value": STRING}),
    "DiscreteResourceSpec": _fields("DiscreteGenericResource", {"Kind": STRING, "Value": INT64}),
}))  # fmt: skip
_ATTACHMENTS = list_of(
    _fields("NetworkAttachmentConfig", {"Target": STRING, "Aliases": _STRINGS, "DriverOpts": _MAP})
)
_TEMPLATE = _fields("TaskSpec", {
    "ContainerSpec": _CONTAINER,
    "Resources": _fields("ResourceRequirements", {
        "Limits": _fields("Limit", {"NanoCPUs": INT64, "MemoryBytes": INT64, "Pids": INT64}),
        "Reservations": _fields("Resources", {
            "NanoCPUs": INT64, "MemoryBytes": INT64, "GenericResources": _GENERIC,
        }),
    }),
    "RestartPolicy": _fields("RestartPolicy", {
        "Condition": STRING, "Delay": INT64, "MaxAttempts": INT64, "Window": INT64,
    }),
    "Placement": _fields("Placement", {
        "Constraints": _STRINGS,
        "Preferences": list_of(_fields("PlacementPreference", {
            "Spread": _fields("SpreadOver", {"SpreadDescriptor": STRING}),
        })),
        "MaxReplicas": INT64,
        "Platforms": list_of(_fields("Platform", {"Architecture": STRING, "OS": STRING})),
    }),
    "Networks": _ATTACHMENTS, "LogDriver": _DRIVER, "ForceUpdate": INT64, "Runtime": STRING,
})  # fmt: skip
_ROLLOUT = _fields("UpdateConfig", {
    "Parallelism": INT64, "Delay": INT64, "FailureAction": STRING, "Monitor": INT64,
    "MaxFailureRatio": _RATIO, "Order": STRING,
})  # fmt: skip
_SERVICE = _fields("ServiceSpec", {
    "Name": STRING, "Labels": _MAP, "TaskTemplate": _TEMPLATE,
    "Mode": _fields("ServiceMode", {
        "Replicated": _fields("ReplicatedService", {"Replicas": INT64}),
        "Global": _fields("GlobalService", {}),
        "ReplicatedJob": _fields("ReplicatedJob", {
            "MaxConcurrent": INT64, "TotalCompletions": INT64,
        }),
        "GlobalJob": _fields("GlobalJob", {}),
    }),
    "UpdateConfig": _ROLLOUT, "RollbackConfig": _ROLLOUT, "Networks": _ATTACHMENTS,
    "EndpointSpec": _fields("EndpointSpec", {
        "Mode": STRING,
        "Ports": list_of(_fields("PortConfig", {
            "Name": STRING, "Protocol": STRING, "TargetPort": INT64, "PublishedPort": INT64,
            "PublishMode": STRING,
        })),
    }),
})  # fmt: skip
_DESCRIPTION = _fields("NodeDescription", {
    "Hostname": STRING,
    "Platform": _fields("Platform", {"Architecture": STRING, "OS": STRING}),
    "Resources": _fields("Resources", {
        "NanoCPUs": INT64, "MemoryBytes": INT64, "GenericResources": _GENERIC,
    }),
    "Engine": _fields("EngineDescription", {
        "EngineVersion": STRING, "Labels": _MAP,
        "Plugins": list_of(_fields("PluginDescription", {"Type": STRING, "Name": STRING})),
    }),
    "TLSInfo": _fields("TLSInfo", {
        "TrustRoot": STRING, "CertIssuerSubject": STRING, "CertIssuerPublicKey": STRING,
    }),
})  # fmt: skip
_STORED = _fields("SecretSpec", {
    "Name": STRING, "Labels": _MAP, "Data": STRING, "Driver": _DRIVER, "Templating": _DRIVER,
})  # fmt: skip


def read_service(body: Mapping[str, Any]) -> JsonDict:
    """Decode a ServiceSpec. Raises InvalidParameter with Go's message for a wrong type."""
    spec: JsonDict = _SERVICE.read(body, "ServiceSpec")
    template = {"ForceUpdate": 0, "Runtime": "container", **(spec.get("TaskTemplate") or {})}
    return in_order({"Labels": {}, **spec, "TaskTemplate": template})


def in_order(spec: Mapping[str, Any]) -> JsonDict:
    """Return a ServiceSpec with its fields in Docker's order."""
    ordered: JsonDict = _SERVICE.read(spec, "ServiceSpec")
    return ordered


def description(found: Mapping[str, Any]) -> JsonDict:
    """Return a NodeDescription in Docker's format."""
    shape: JsonDict = _DESCRIPTION.read({"TLSInfo": {}, **found}, "NodeDescription")
    engine = shape.get("Engine") or {}
    if not engine.get("Labels", True):
        del engine["Labels"]
    return shape


def read_file(body: Mapping[str, Any]) -> JsonDict:
    """Decode a SecretSpec or a ConfigSpec."""
    spec: JsonDict = _STORED.read(body, "SecretSpec")
    return {"Labels": {}, **spec}
