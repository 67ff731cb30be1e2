"""The host devices that a container gets: `--device`, or all with `--privileged`."""

from __future__ import annotations

import contextlib
import os
import stat

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.isolation.defaults import DEVICES
from labkit.host.isolation.spec import Device

# The names with a dot are private directories of LXC, LXD and udev, which Docker skips too.
_EXCLUDED_NAMES = frozenset(
    {"pts", "shm", "fd", "mqueue", "console", "ptmx", ".lxc", ".lxd-mounts", ".udev"}
)


def devices_of(host: HostConfig) -> tuple[Device, ...]:
    """Return the requested devices, plus all others if privileged. Raises InvalidParameter."""
    devices = []
    for device in host.devices or ():
        path = device.path_in_container or device.path_on_host
        if not os.path.exists(device.path_on_host):
            raise InvalidParameter(
                f'error gathering device information while adding custom device "'
                f'{device.path_on_host}": no such file or directory'
            )
        devices.append(Device(path, device.path_on_host, device.permissions or "rwm"))
    if host.privileged:
        present = {device.path for device in (*devices, *DEVICES)}
        devices += [Device(path, path) for path in _machine_devices() if path not in present]
    return tuple(devices)


def _machine_devices(top: str = "/dev") -> list[str]:
    """Return the machine's device nodes, except terminals and those that each container creates."""
    paths: list[str] = []
    for entry in sorted(os.scandir(top), key=lambda item: item.name):
        if entry.name in _EXCLUDED_NAMES:
            continue
        with contextlib.suppress(OSError):  # it may be unplugged meanwhile
            if entry.is_dir(follow_symlinks=False):
                paths += _machine_devices(entry.path)
            elif not entry.is_symlink():
                mode = entry.stat(follow_symlinks=False).st_mode
                if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
                    paths.append(entry.path)
    return paths
