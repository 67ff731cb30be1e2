"""The assembly of one Docker host: its image store, container runtime and engine.

The lab's default host and every simulated node are opened here, each in its own namespaces.
"""

from __future__ import annotations

import asyncio
import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.lab.paths import LabPaths
from labkit.base.lab.publish_on import publish_addresses
from labkit.base.lab.shared_packages import link_shared_packages
from labkit.daemon.api.packages.server import PackageIndex, authority_certificate
from labkit.daemon.docker_host.hollow_runtime import HollowRuntime
from labkit.daemon.docker_host.image_cache import blob_link_stores, open_cache, protect_shared_files
from labkit.host.engine.engine import Engine
from labkit.host.engine.model.ports import Ports
from labkit.host.image.registry.availability import is_fully_offline
from labkit.host.isolation.cgroups import CgroupDriver

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.isolation.findings import Probe
    from labkit.host.isolation.runtime import Runtime
    from labkit.host.isolation.spec import HostNamespaces


_DEFAULT = "default"


@dataclass(slots=True)
class Host:
    """An open Docker host. `namespaces` is None in hollow mode."""

    node: str
    namespaces: HostNamespaces | None
    engine: Engine
    runtime: Runtime | HollowRuntime
    images: ImageStore
    groups: CgroupDriver
    packages: PackageIndex

    def shrink(self, paths: LabPaths) -> None:
        """Free the space that the image cache makes unnecessary. No container may be running."""
        if self.images.cache:
            self.images.cache.shrink(self.images, paths.home.glob("hosts/*/docker/image.db"))

    async def close(self) -> None:
        """Release the host's resources. Containers keep running."""
        await self.packages.close()
        await self.engine.close()
        self.runtime.close()
        await asyncio.to_thread(self.images.close)


async def open_host(
    paths: LabPaths,
    probe: Probe,
    namespaces: HostNamespaces | None,
    *,
    node: str = _DEFAULT,
    groups: CgroupDriver | None = None,
    lender: ImageStore | None = None,
    resumes: bool = False,
) -> Host:
    """Open the host `node` and restore the containers that a previous daemon started on it.

    Without `groups` the host gets its own cgroups, because an engine removes unknown ones. `lender`
    is the image store of another open host, whose images this host may use in place.
    """
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.owners import restore_owners
    from labkit.host.image.store.snapshots import Snapshotter
    from labkit.host.isolation.findings import explain_hollow_mode
    from labkit.host.isolation.foreign import Runtimes
    from labkit.host.isolation.runtime import Runtime
    from labkit.host.offline.host_files.apt_packages import catalog_directory

    data = paths.host_data(node)
    data.mkdir(mode=0o711, parents=True, exist_ok=True)
    if namespaces is not None:
        await asyncio.to_thread(restore_owners, data)
    cache = open_cache(paths)
    images = await asyncio.to_thread(
        ImageStore, data, shared=shared_images(paths), lender=lender, cache=cache
    )
    if node == _DEFAULT and cache.pool is None and paths.own == paths:
        await asyncio.to_thread(cache.add_missing, images)
    if namespaces is not None and cache.pool is not None:
        await asyncio.to_thread(protect_shared_files, paths, node, namespaces)
    instance = paths.instance if node == _DEFAULT else f"{paths.instance}.{node}"
    if groups is None:
        groups = CgroupDriver(instance, probe)
    runtime: Runtime | HollowRuntime = HollowRuntime(groups, explain_hollow_mode(probe))
    runtimes: Runtimes | None = None
    if namespaces is not None:
        runtime = Runtime(host=namespaces, instance=instance, probe=probe, cgroups=groups)
        runtimes = Runtimes(runtime)
    ports = Ports(
        runtime=runtime,
        runtimes=runtimes,
        images=images,
        snapshots=Snapshotter(images, overlay=probe.overlay),
        host=namespaces,
        probe=probe,
        publish_on=publish_addresses() if node == _DEFAULT else (),
        index_certificate=authority_certificate if namespaces is not None else None,
    )
    engine = await Engine.open(paths, ports, node=node, resumes=resumes)
    if node == _DEFAULT:
        await engine.way_out.open(
            instance=paths.instance if probe.mode == "rootful" else "",
            offline=is_fully_offline(),
        )
        for store in (*images.shared, cache.root):
            await asyncio.to_thread(link_shared_packages, store, catalog_directory())
    packages = PackageIndex()
    if namespaces is not None:
        await packages.start(namespaces.net, engine.plumbing)
    return Host(node, namespaces, engine, runtime, images, groups, packages)


def shared_images(paths: LabPaths) -> list[Path]:
    """Return the additional read-only image stores (LABKIT_SHARED_IMAGES, separated like PATH)."""
    stores = [Path(path) for path in os.getenv("LABKIT_SHARED_IMAGES", "").split(":") if path]
    return stores + blob_link_stores(paths)
