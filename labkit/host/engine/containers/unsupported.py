"""Warnings for options that the Engine API accepts but this engine does not implement.

Each warning names the option, so that the user does not assume it is in effect.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields

from labkit.host.engine.model.host_config import HostConfig, NetworkingConfig, UpdateConfig
from labkit.host.engine.networks.interface_options import OPTIONS

_WINDOWS = "applies only to Windows"
_REMOVED_FROM_KERNEL = "has no effect: the kernel no longer has such a limit"
UNSUPPORTED: Mapping[str, str] = {
    "CgroupParent": "has no effect: the lab keeps its cgroups in a separate tree",
    "CpuCount": _WINDOWS,
    "CpuPercent": _WINDOWS,
    "IOMaximumIOps": _WINDOWS,
    "IOMaximumBandwidth": _WINDOWS,
    "KernelMemory": _REMOVED_FROM_KERNEL,
    "KernelMemoryTCP": _REMOVED_FROM_KERNEL,
}
"""The reason why each unsupported HostConfig field has no effect."""


_FIELDS = tuple(
    (each.name, key) for each in fields(HostConfig) if (key := each.metadata["key"]) in UNSUPPORTED
)


def unsupported(host: HostConfig, networking: NetworkingConfig | None = None) -> list[str]:
    """Return a warning for each unsupported field that is set and each unknown driver option."""
    warnings = [f"{key} {UNSUPPORTED[key]}" for name, key in _FIELDS if getattr(host, name)]
    for endpoint in ((networking.endpoints if networking else None) or {}).values():
        driver_options = (endpoint.driver_opts if endpoint else None) or {}
        warnings += [
            f"the option {name} has no effect in a lab" for name in driver_options.keys() - OPTIONS
        ]
    return warnings


_UPDATABLE_FIELDS = frozenset(each.name for each in fields(UpdateConfig))


def unchanged(host: HostConfig, asked: HostConfig) -> list[str]:
    """Return a warning for each field that an update tries to change but that is immutable.

    Unchanged values get no warning, because some clients send back the whole HostConfig.
    """
    defaults = HostConfig()
    return [
        f"{config_field.metadata['key']} is not changed: it is fixed when the container is created"
        for config_field in fields(asked)
        if config_field.name not in _UPDATABLE_FIELDS
        and (requested := getattr(asked, config_field.name)) != getattr(defaults, config_field.name)
        and requested
        and requested != getattr(host, config_field.name)
    ]
