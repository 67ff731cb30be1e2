"""The data for the mounts view: volumes, containers, and what each container mounts where."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from labkit.base.dockerapi.mount_rows import container_title, managed_source
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.model.container import Container, MountRecord
    from labkit.host.engine.storage.volumes import Volumes


async def mount_view(
    containers: ContainerTable, volumes: Volumes, references: list[str]
) -> JsonDict:
    """Return the mounts and volumes of the containers in `references`, or of the whole host.

    Sizes are the total bytes of files. Raises NotFound for an unknown container.
    """
    selected = [containers.find(reference) for reference in references] or list(
        containers.by_id.values()
    )
    names = volumes.names()
    if references:
        used = {
            mount.name
            for container in selected
            for mount in container.definition.mounts
            if mount.name
        }
        names = [name for name in names if name in used]
    sizes = await asyncio.to_thread(lambda: {name: volumes.size(name) for name in names})
    return {
        "containers": [_container_json(container) for container in selected],
        "volumes": [
            {
                "name": name,
                "anonymous": volumes.get(name).is_anonymous,
                "bytes": sizes[name],
                "users": [
                    containers.by_id[container_id].name for container_id in volumes.users_of(name)
                ],
            }
            for name in names
        ],
    }


def _container_json(container: Container) -> JsonDict:
    labels = container.config.labels or {}
    return {
        "id": container.id,
        "name": container_title(container.name, labels),
        "state": container.state.status,
        "image": container.definition.image,
        "read_only": container.definition.host.readonly_rootfs,
        "mounts": [_mount_json(mount, labels) for mount in container.definition.mounts],
    }


def _mount_json(mount: MountRecord, labels: dict[str, str]) -> JsonDict:
    return {
        "kind": mount.kind,
        "name": mount.name,
        "source": "" if mount.kind == "tmpfs" else mount.source,
        "managed": managed_source(mount.source, mount.target, labels),
        "target": mount.target,
        "writable": mount.writable,
    }
