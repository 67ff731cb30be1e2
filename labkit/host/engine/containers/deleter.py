"""The last step of a removal: deleting files, records and names in a crash-safe order.

The container's directory is deleted first, atomically, and its row last. Recovery removes a
container that has no directory; one that still has it is unchanged.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, SystemFailure
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.model.container import Container

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.trash import Trash
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.storage.volumes import Volumes
    from labkit.host.image.store.snapshots import Snapshotter


class ContainerDeleter:
    """The service that deletes stopped containers, for `docker rm`, AutoRemove and recovery."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        joining: NetworkSandboxes,
        paths: HostPaths,
        records: Records,
        snapshots: Snapshotter,
        trash: Trash,
        volumes: Volumes,
    ) -> None:
        self._containers = containers
        self._events = events
        self._sandboxes = joining
        self._paths = paths
        self._records = records
        self._snapshots = snapshots
        self._trash = trash
        self._volumes = volumes

    async def delete(self, container: Container, *, volumes: bool = False) -> None:
        """Delete a container that is not running. The caller holds its lock."""
        container.removing = True
        if container.state.status != "removing":
            self._containers.transit_in_memory(container, "remove")
        for pending in container.pending:
            pending.abandon()
        container.pending.clear()
        try:
            await asyncio.to_thread(self.delete_files, container.id)
        except (OSError, LabkitError) as error:
            reason = getattr(error, "strerror", None) or str(error)
            await self._containers.transit(
                container,
                "remove-failed",
                container.state.changed(error=f"removal failed: {reason}"),
                is_fact=True,
            )
            container.removing = False
            container.notify_waiters("removed", error=container.state.error)
            raise SystemFailure(
                f"unable to remove filesystem for {container.id}: {reason}",
                hint="try again; `docker ps -a` shows it as dead until then",
            ) from error
        event = self._events.make("container", "destroy", container.id, container.attributes())
        await self._records.write_irreversible(
            ("DELETE FROM containers WHERE id = ?", (container.id,)),
            EventLog.insert_statement(event),
        )
        self._containers.by_id.pop(container.id, None)
        self._sandboxes.remove_endpoints(container.id)
        if self._containers.by_name.get(container.name) == container.id:
            del self._containers.by_name[container.name]
        for exec_id in container.execs:
            self._containers.execs.pop(exec_id, None)
        self._events.publish(event)
        if volumes:
            await self._remove_volumes(container)
        container.notify_waiters("not-running", "next-exit", "removed")

    async def _remove_volumes(self, container: Container) -> None:
        """Remove the container's anonymous volumes, unless another container mounts them."""
        for mount in container.definition.mounts:
            if mount.anonymous and mount.name:
                with contextlib.suppress(LabkitError):
                    await self._volumes.remove(mount.name)

    def delete_files(self, identifier: str) -> None:
        """Delete a container's directory and writable layer, ignoring what is already gone."""
        self._trash.discard(self._paths.container_dir(identifier))
        self._snapshots.remove(identifier)
