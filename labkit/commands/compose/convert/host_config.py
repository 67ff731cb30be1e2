"""The HostConfig of a service: resource limits, privileges, ports and shared namespaces."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import CommandError
from labkit.base.files.json_text import load_json
from labkit.base.files.text_files import read_text
from labkit.base.types import JsonDict

_RESTART = {"none": "no", "any": "always"}


def joined_service(mode: Any) -> str:
    """Return the service name in a `service:NAME` mode, or "" for any other mode."""
    text = str(mode or "")
    return text.removeprefix("service:") if text.startswith("service:") else ""


def host_config(service: JsonDict, working_dir: Path, owners: Mapping[str, str]) -> JsonDict:
    """Return a service's HostConfig without mounts. `owners` maps services to container ids."""
    security, paths = _security_options(service.get("security_opt") or (), working_dir)
    config: JsonDict = {
        "RestartPolicy": _restart_policy(service),
        "PortBindings": _port_bindings(service.get("ports") or ()),
        "SecurityOpt": security,
        "Tmpfs": _tmpfs(service.get("tmpfs") or ()),
        "Ulimits": ulimits(service.get("ulimits") or {}),
        "Devices": [
            {
                "PathOnHost": device["source"],
                "PathInContainer": device.get("target") or device["source"],
                "CgroupPermissions": device.get("permissions") or "rwm",
            }
            for device in service.get("devices") or ()
        ],
        "VolumesFrom": [
            _volumes_from(str(source), owners) for source in service.get("volumes_from") or ()
        ],
        "ExtraHosts": _extra_hosts(service.get("extra_hosts") or ()),
        "Sysctls": {key: str(value) for key, value in (service.get("sysctls") or {}).items()},
        "GroupAdd": [str(group) for group in service.get("group_add") or ()],
        **_limits(service),
    }
    for key, field in (("network_mode", "NetworkMode"), ("ipc", "IpcMode"), ("pid", "PidMode")):
        config[field] = _namespace_mode(service.get(key), owners)
    for key, field in PASSTHROUGH_FIELDS.items():
        config[field] = service.get(key)
    if service.get("logging"):
        logging = service["logging"]
        options = {key: str(value) for key, value in (logging.get("options") or {}).items()}
        config["LogConfig"] = {"Type": logging.get("driver") or "", "Config": options}
    # Omit empty fields so that the engine's defaults apply, but keep an explicit `init: false`.
    config = {key: value for key, value in config.items() if value or value is False}
    return config | paths


PASSTHROUGH_FIELDS = {
    "annotations": "Annotations",
    "cap_add": "CapAdd",
    "cap_drop": "CapDrop",
    "cgroup": "CgroupnsMode",
    "cgroup_parent": "CgroupParent",
    "device_cgroup_rules": "DeviceCgroupRules",
    "dns": "Dns",
    "dns_opt": "DnsOptions",
    "dns_search": "DnsSearch",
    "init": "Init",
    "isolation": "Isolation",
    "oom_score_adj": "OomScoreAdj",
    "privileged": "Privileged",
    "read_only": "ReadonlyRootfs",
    "runtime": "Runtime",
    "storage_opt": "StorageOpt",
    "userns_mode": "UsernsMode",
    "uts": "UTSMode",
}


def _namespace_mode(value: Any, owners: Mapping[str, str]) -> str:
    name = joined_service(value)
    if not name:
        return str(value or "")
    if name not in owners:
        raise CommandError(f'no container of service "{name}" to share a namespace with')
    return f"container:{owners[name]}"


def _volumes_from(text: str, owners: Mapping[str, str]) -> str:
    """Convert `web:ro` or `container:NAME:ro` to `ID:ro`."""
    if text.startswith("container:"):
        return text.removeprefix("container:")
    name, colon, mode = text.partition(":")
    return f"{owners.get(name, name)}{colon}{mode}"


def _port_bindings(ports: Any) -> JsonDict:
    bindings: JsonDict = {}
    for port in ports:
        key = f"{port['target']}/{port.get('protocol') or 'tcp'}"
        host = {"HostIp": port.get("host_ip") or "", "HostPort": str(port.get("published") or "")}
        bindings.setdefault(key, []).append(host)
    return bindings


def _tmpfs(values: Any) -> dict[str, str]:
    values = [values] if isinstance(values, str) else values
    return {path: options for path, _, options in (str(entry).partition(":") for entry in values)}


def _extra_hosts(values: Any) -> list[str]:
    """Convert `name=address` entries or a mapping to the engine's `name:address` form."""
    if isinstance(values, Mapping):
        pairs = [
            (name, address)
            for name, addresses in values.items()
            for address in ([addresses] if isinstance(addresses, str) else addresses)
        ]
        return [f"{name}:{address}" for name, address in pairs]
    return [str(entry).replace("=", ":", 1) for entry in values]


def ulimits(values: Mapping[str, Any]) -> list[JsonDict]:
    """Convert ulimits to the engine's form. A single number sets both the soft and hard limit."""
    limits = []
    for name, value in sorted(values.items()):
        pair = value if isinstance(value, Mapping) else {"soft": value, "hard": value}
        limits.append({"Name": name, "Soft": int(pair["soft"]), "Hard": int(pair["hard"])})
    return limits


def _security_options(values: Any, working_dir: Path) -> tuple[list[str], JsonDict]:
    """Return SecurityOpt and any path overrides. A seccomp profile is sent inline as JSON."""
    options: list[str] = []
    paths: JsonDict = {}
    for text in map(str, values):
        name, _, value = text.replace(":", "=", 1).partition("=")
        if text == "systempaths=unconfined":
            paths = {"MaskedPaths": [], "ReadonlyPaths": []}
        elif name == "seccomp" and value not in ("unconfined", "builtin"):
            try:
                profile = load_json(read_text(working_dir / value, value))
            except (OSError, ValueError) as error:
                raise CommandError(f"opening seccomp profile ({value}) failed: {error}") from None
            options.append("seccomp=" + json.dumps(profile, separators=(",", ":")))
        else:
            options.append(text)
    return options, paths


def _restart_policy(service: JsonDict) -> JsonDict | None:
    policy = (service.get("deploy") or {}).get("restart_policy")
    if policy:
        name = str(policy.get("condition") or "any")
        attempts = int(policy.get("max_attempts") or 0)
    elif service.get("restart"):
        name, _, count = str(service["restart"]).partition(":")
        attempts = int(count) if count.isdecimal() else 0
    else:
        return None
    return {"Name": _RESTART.get(name, name), "MaximumRetryCount": attempts}


def _bytes(value: Any) -> int:
    if value in (None, ""):
        return 0
    return (
        value if isinstance(value, int) else parse_bytes(str(value)) if str(value) != "-1" else -1
    )


def _limits(service: JsonDict) -> JsonDict:
    resources = (service.get("deploy") or {}).get("resources") or {}
    deploy_limits, reservations = resources.get("limits") or {}, resources.get("reservations") or {}
    cpus = deploy_limits.get("cpus") or service.get("cpus") or 0
    devices = [*(service.get("gpus") or ()), *(reservations.get("devices") or ())]
    return {
        "Memory": _bytes(deploy_limits.get("memory") or service.get("mem_limit")),
        "MemoryReservation": _bytes(reservations.get("memory") or service.get("mem_reservation")),
        "MemorySwap": _bytes(service.get("memswap_limit")),
        "MemorySwappiness": service.get("mem_swappiness"),
        "OomKillDisable": service.get("oom_kill_disable") or None,
        "NanoCpus": round(float(cpus) * 1_000_000_000),
        "CpuShares": int(service.get("cpu_shares") or 0),
        "CpuPeriod": int(service.get("cpu_period") or 0),
        "CpuQuota": int(service.get("cpu_quota") or 0),
        "CpusetCpus": str(service.get("cpuset") or ""),
        "PidsLimit": int(deploy_limits.get("pids") or service.get("pids_limit") or 0),
        "ShmSize": _bytes(service.get("shm_size")),
        **_block_io_limits(service.get("blkio_config") or {}),
        "DeviceRequests": [_device_request(device) for device in devices],
    }


def _block_io_limits(blkio: JsonDict) -> JsonDict:
    limits: JsonDict = {
        "BlkioWeight": int(blkio.get("weight") or 0),
        "BlkioWeightDevice": [
            {"Path": device["path"], "Weight": int(device["weight"])}
            for device in blkio.get("weight_device") or ()
        ],
    }
    for key, field in (
        ("device_read_bps", "BlkioDeviceReadBps"),
        ("device_write_bps", "BlkioDeviceWriteBps"),
        ("device_read_iops", "BlkioDeviceReadIOps"),
        ("device_write_iops", "BlkioDeviceWriteIOps"),
    ):
        limits[field] = [
            {"Path": device["path"], "Rate": _bytes(device["rate"])}
            for device in blkio.get(key) or ()
        ]
    return limits


def _device_request(device: JsonDict) -> JsonDict:
    return {
        "Driver": device.get("driver") or "",
        "Count": int(device.get("count") or 0),
        "DeviceIDs": device.get("device_ids"),
        "Capabilities": [device.get("capabilities") or ["gpu"]],
        "Options": device.get("options") or {},
    }
