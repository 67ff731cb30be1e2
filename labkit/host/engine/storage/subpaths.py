"""`volume-subpath=…` and a pod's `subPath`: safely mounting one subdirectory of a volume.

Another container with the same volume may swap the directory for a symlink while this one starts
(as in Kubernetes' CVE-2021-25741; see Docker's daemon/volume/safepath). The core opens the source
by path. So the directory is first opened beneath the volume, and is compared with what the core
mounted while the new process is still held.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.host.engine.core.rootfs import root_of_process
from labkit.host.engine.model.container import MountRecord
from labkit.host.engine.model.ports import ShimPort
from labkit.host.image.confined_fs import open_in_root, resolve_in_root

if TYPE_CHECKING:
    from labkit.host.engine.core.host_paths import HostPaths


ExpectedSubpaths = Mapping[str, tuple[int, int]]
"""The device and inode that must be mounted at each target that has a subpath."""


def _access_error(paths: HostPaths, mount: MountRecord, reason: str) -> InvalidParameter:
    return InvalidParameter(
        f"cannot access path {paths.to_lab_host(mount.source)}/{mount.subpath}: {reason.lower()}",
        hint="a subpath must exist in the volume before a container mounts it",
    )


def _device_and_inode(paths: HostPaths, mount: MountRecord) -> tuple[int, int]:
    flags = os.O_PATH | os.O_CLOEXEC
    try:
        with paths.files.open(mount.source, flags | os.O_DIRECTORY) as volume:
            subpath_fd = open_in_root(
                volume, mount.subpath, flags, cross_mounts=mount.kind == "bind"
            )
    except OSError as error:
        raise _access_error(paths, mount, error.strerror or "it cannot be opened") from None
    subpath_stat = os.fstat(subpath_fd)
    os.close(subpath_fd)
    return subpath_stat.st_dev, subpath_stat.st_ino


def subpath_source(paths: HostPaths, mount: MountRecord) -> str:
    """Return the path to mount, with symlinks resolved inside the volume."""
    with paths.files.open(mount.source, os.O_PATH | os.O_DIRECTORY) as volume:
        return mount.source + resolve_in_root(volume, mount.subpath)


async def expected_subpaths(paths: HostPaths, mounts: Iterable[MountRecord]) -> ExpectedSubpaths:
    """Return the device and inode of each subpath. Raises InvalidParameter if one is missing."""
    with_subpath = [mount for mount in mounts if mount.subpath]
    if not with_subpath:
        return {}
    return await asyncio.to_thread(
        lambda: {mount.target: _device_and_inode(paths, mount) for mount in with_subpath}
    )


def verify_subpaths(shim: ShimPort, expected: ExpectedSubpaths) -> None:
    """Check what a held process has mounted. Raises InvalidParameter if a subpath was swapped."""
    if not expected:
        return
    root = root_of_process(shim)
    try:
        for target, identity in expected.items():
            target_fd = open_in_root(root, target, os.O_PATH, cross_mounts=True)
            target_stat = os.fstat(target_fd)
            os.close(target_fd)
            if (target_stat.st_dev, target_stat.st_ino) != identity:
                raise InvalidParameter(
                    f"cannot mount a subpath at {target}: it was replaced while the container "
                    "started"
                )
    finally:
        os.close(root)
