"""A container's file system as its own processes see it: overlay, volumes and binds together.

`docker cp` must look where the container looks, also while the container swaps folders for links
as fast as it can (CVE-2018-15664), and must never run or load anything of the container's
(CVE-2019-14271). So nothing here spells a path of the machine or enters the container: the root is
one descriptor, and every path is opened from it with openat2(2), RESOLVE_IN_ROOT. Mounts stay the
container's, so what is read-only there is read-only here.

The root of a running container is /proc/PID/root of its first process. For one that does not run,
a process is built exactly as for a start and held before its exec: it never runs anything.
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

from labkit.base.errors import Conflict, LabkitError
from labkit.base.ids import new_id
from labkit.host.engine.core.roots import root_of, root_of_process
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.ports import ShimPort
from labkit.host.engine.networks import hostfiles
from labkit.host.engine.process.namespaces import lender_of
from labkit.host.isolation.spec import (
    ContainerSpec,
    IoSpec,
    NamespaceChoice,
    NamespaceKind,
    ProcessSpec,
)

if TYPE_CHECKING:
    from labkit.host.engine.core.containers import ContainerTable
    from labkit.host.engine.core.hostpaths import HostPaths
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.storage.mounts import Mounts
    from labkit.host.image.snapshots import Snapshotter

__all__ = ["ContainerFiles", "root_of_process"]

_KINDS: tuple[NamespaceKind, ...] = ("net", "ipc", "uts", "cgroup")


class ContainerFiles:
    """Opens the file systems of containers."""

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
    async def opened_root(self, container: Container) -> AsyncIterator[int]:
        """A descriptor (O_PATH) of the container's `/`, with everything that is mounted in it.

        A container that does not run cannot be started meanwhile: two overlays over one upper
        folder are undefined (Documentation/filesystems/overlayfs.rst). Raises Conflict for one that
        is going.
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
            async with self._held(container) as held:
                root = root_of_process(held)
                try:
                    yield root
                finally:
                    os.close(root)

    @asynccontextmanager
    async def _held(self, container: Container) -> AsyncIterator[ShimPort]:
        """A process that has the container's root and mounts, and never gets to its exec."""
        from labkit.host.engine.model.execs import FOLDER_PREFIX

        definition = container.definition
        root = await root_of(self._snapshots, container)
        own = [mount for mount in definition.mounts if mount.kind != "tmpfs"]
        await self._mounts.prepare_sources(own)
        identifier = new_id()
        # Named like an exec's: should the engine die now, the next one ends what it finds there.
        folder = self._paths.folder(container.id) / f"{FOLDER_PREFIX}{identifier[:16]}"
        mounts = self._mounts.core_mounts(own)
        taken = {mount.target for mount in mounts}
        files = hostfiles.file_mounts(
            self._paths.folder(lender_of(self._containers, definition).id), taken
        )
        readonly = root.readonly or container.host.readonly_rootfs
        spec = ContainerSpec(
            id=identifier,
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
        await asyncio.to_thread(folder.mkdir, 0o700)
        try:
            shim = await self._runtimes.default.start(spec, IoSpec(), folder, hold=True)
            try:
                yield shim
            finally:
                with contextlib.suppress(LabkitError, OSError):
                    await shim.signal(9)
                await shim.wait()
                await shim.cleanup()
        finally:
            await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)
