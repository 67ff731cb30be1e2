"""The default mounts, devices and masked paths of a Linux container.

The tables follow Docker Engine's documented behaviour for Linux containers; the OCI runtime
specification (config-linux.md, "Default Filesystems" and "Default Devices") names the devices.
"""

from __future__ import annotations

import functools

from labkit.host.isolation.spec import Device, Mount

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DEFAULT_SHM_BYTES = 64 << 20

MASKED_PATHS: tuple[str, ...] = (
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
)
"""Paths that expose or control the whole host, masked by /dev/null or an empty directory.

`--security-opt systempaths=unconfined` and `--privileged` leave them open.
"""

READONLY_PATHS: tuple[str, ...] = (
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
)

DEVICES: tuple[Device, ...] = tuple(
    Device(path=path, source=path)
    for path in (
        "/dev/null",
        "/dev/zero",
        "/dev/full",
        "/dev/random",
        "/dev/urandom",
        "/dev/tty",
    )
)


DEFAULT_DEVICE_RULES: tuple[str, ...] = (
    "c *:* m",
    "b *:* m",
    # null, zero, full, random, urandom, tty, ptmx and pts/* (admin-guide/devices.txt).
    "c 1:3 rwm",
    "c 1:5 rwm",
    "c 1:7 rwm",
    "c 1:8 rwm",
    "c 1:9 rwm",
    "c 5:0 rwm",
    "c 5:2 rwm",
    "c 136:* rwm",
)
"""The default device cgroup rules: any node may be created, but only harmless ones opened."""


@functools.lru_cache(maxsize=16)
def default_mounts(
    *,
    privileged: bool = False,
    shm_bytes: int = DEFAULT_SHM_BYTES,
    cgroup: bool = True,
    private_ipc: bool = True,
    writable_cgroups: bool | None = None,
) -> tuple[Mount, ...]:
    """Return Docker's default mounts, in mount order.

    `private_ipc` is false if /dev/shm and /dev/mqueue come from the host or another container
    (`--ipc host`, `--ipc container:…`); the caller then bind-mounts them. `cgroup` is false if no
    cgroup file system can be mounted. `writable_cgroups` defaults to `privileged`.
    """
    readonly = not privileged
    readonly_cgroups = readonly if writable_cgroups is None else not writable_cgroups
    mounts = [
        Mount("proc", "/proc", nosuid=True, nodev=True, noexec=True),
        Mount("tmpfs", "/dev", data="mode=755,size=65536k", nosuid=True),
        Mount(
            "devpts",
            "/dev/pts",
            # By convention, group 5 is tty.
            data="newinstance,ptmxmode=0666,mode=0620,gid=5",
            nosuid=True,
            noexec=True,
        ),
        Mount("sysfs", "/sys", readonly=readonly, nosuid=True, nodev=True, noexec=True),
    ]
    if cgroup:
        mounts.append(
            Mount(
                "cgroup",
                "/sys/fs/cgroup",
                readonly=readonly_cgroups,
                nosuid=True,
                nodev=True,
                noexec=True,
            )
        )
    if private_ipc:
        mounts.append(Mount("mqueue", "/dev/mqueue", nosuid=True, nodev=True, noexec=True))
        mounts.append(
            Mount(
                "tmpfs",
                "/dev/shm",  # noqa: S108 - a path inside the container
                source="shm",
                data=f"mode=1777,size={shm_bytes}",
                nosuid=True,
                nodev=True,
                noexec=True,
            )
        )
    return tuple(mounts)


def default_environment(*, hostname: str, tty: bool, home: str = "/root") -> tuple[str, ...]:
    """Return the environment variables that Docker sets before the image's and the user's."""
    variables = [f"PATH={DEFAULT_PATH}", f"HOSTNAME={hostname}"]
    if tty:
        variables.append("TERM=xterm")
    variables.append(f"HOME={home}")
    return tuple(variables)
