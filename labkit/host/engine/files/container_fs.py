"""A container's file system as its processes see it: overlay, volumes and binds together.

`docker cp` must resolve paths as the container does, even while the container races to swap
directories for symlinks (CVE-2018-15664), and must never run or load the container's code
(CVE-2019-14271). So this module never builds a host path and never enters the container: the root
is one descriptor, and every path is opened from it with openat2(2) and RESOLVE_IN_ROOT. The mounts
are the container's own, so read-only mounts stay read-only.

The root of a running container is /proc/PID/root of its main process. For a stopped container, a
process is set up as for a start and held before its exec, so it never runs anything.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, LabkitError
from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.engine.core.rootfs import root_of, root_of_process
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.ports import ShimPort
from labkit.host.engine.networks import host_files
from labkit.host.isolation.spec import (
    ContainerSpec,
    IoSpec,
    NamespaceChoice,
    NamespaceKind,
    ProcessSpec,
)

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.storage.mounts import Mounts
    from labkit.host.image.store.snapshots import Snapshotter


_KINDS: tuple[NamespaceKind, ...] = ("net", "ipc", "uts", "cgroup")


class ContainerFiles:
    """The service that opens containers' file systems."""

    def __init__(
        self,
        containers: ContainerTable,
        mounts: Mounts,
        paths: HostPaths,
        runtimes: Runtimes,
        snapshots: Snapshotter,
    ) -> None:
        self._containers = containers
        self._mounts = mounts
        self._paths = paths
        self._runtimes = runtimes
        self._snapshots = snapshots

    @asynccontextmanager
    async def open_root(self, container: Container) -> AsyncIterator[int]:
        """Provide an O_PATH descriptor of the container's `/`, including all its mounts.

        A stopped container cannot be started in the meantime: two overlays on one upper directory
        are undefined (Documentation/filesystems/overlayfs.rst). Raises Conflict if the container is
        being removed.
        """
        if container.removing or container.state.status in ("removing", "dead"):
            raise Conflict(f"container {container.id} is marked for removal and cannot be read")
        shim = container.shim
        if shim is not None and container.state.is_live:
            root = root_of_process(shim)
            try:
                yield root
            finally:
                os.close(root)
            return
        async with container.lock:
            if self._containers.by_id.get(container.id) is not container:
                raise Conflict(f"container {container.id} is marked for removal and cannot be read")
            if container.shim is not None and container.state.is_live:  # it was started meanwhile
                root = root_of_process(container.shim)
                try:
                    yield root
                finally:
                    os.close(root)
                return
            async with self._held_process(container) as held_shim:
                root = root_of_process(held_shim)
                try:
                    yield root
                finally:
                    os.close(root)

    @asynccontextmanager
    async def _held_process(self, container: Container) -> AsyncIterator[ShimPort]:
        """Provide a process that has the container's root and mounts and is held before
        its exec.
        """
        from labkit.host.engine.model.execs import EXEC_DIR_PREFIX

        definition = container.definition
        root = await root_of(self._snapshots, container)
        persistent_mounts = [mount for mount in definition.mounts if mount.kind != "tmpfs"]
        await self._mounts.prepare_sources(persistent_mounts)
        identifier = new_id()
        # Named like an exec's directory, so that recovery kills the process if the engine dies now.
        directory = self._paths.container_dir(container.id) / f"{EXEC_DIR_PREFIX}{identifier[:16]}"
        mounts = self._mounts.core_mounts(persistent_mounts)
        targets = {mount.target for mount in mounts}
        files = host_files.file_mounts(
            self._paths.container_dir(network_owner_of(self._containers, definition).id), targets
        )
        readonly = root.readonly or container.host.readonly_rootfs
        spec = ContainerSpec(
            id=identifier,
            # A placeholder: the process is killed before its exec.
            process=ProcessSpec(args=("/",)),
            root=replace(root, readonly=readonly),
            mounts=(*files, *mounts),
            namespaces={
                "mnt": NamespaceChoice.NEW,
                "pid": NamespaceChoice.NEW,
                "user": NamespaceChoice.HOST,
                **dict.fromkeys(_KINDS, NamespaceChoice.HOST),
            },
        )
        await asyncio.to_thread(directory.mkdir, 0o700)
        try:
            shim = await self._runtimes.default.start(spec, IoSpec(), directory, hold=True)
            try:
                yield shim
            finally:
                with contextlib.suppress(LabkitError, OSError):
                    await shim.signal(9)
                await shim.wait()
                await shim.cleanup()
        finally:
            await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
