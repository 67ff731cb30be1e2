"""`docker rm`, `docker rm --link` and `docker container prune`."""

from __future__ import annotations

import asyncio
import contextlib
import time
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError, NotFound
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.filters import (
    Filters,
    check_names,
    check_until,
    matches_prune_filters,
)

if TYPE_CHECKING:
    from labkit.host.engine.containers.deleter import ContainerDeleter
    from labkit.host.engine.containers.stop import ContainerStopper
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.image.store.snapshots import Snapshotter


_FILTERS = frozenset({"until", "label", "label!"})


_PRUNE_CONCURRENCY = 8


class ContainerRemover:
    """The service that checks and carries out requests to remove containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        discarding: ContainerDeleter,
        snapshots: Snapshotter,
        stopper: ContainerStopper,
    ) -> None:
        self._containers = containers
        self._events = events
        self._deleter = discarding
        self._snapshots = snapshots
        self._stopper = stopper

    async def remove(
        self, reference: str, *, force: bool = False, volumes: bool = False, link: bool = False
    ) -> None:
        """Remove a container (DELETE /containers/X); with `volumes`, its anonymous volumes too."""
        if link:
            await self._remove_link(reference)
            return
        container = self._containers.find(reference)
        if container.removing:
            raise Conflict(f"removal of container {reference} is already in progress")
        if container.state.is_running and not force:
            raise Conflict(
                f'cannot remove container "{container.name}": {_refusal_reason(container)}',
                hint=f"run `docker stop {container.name}` first, or use `docker rm -f "
                f"{container.name}`",
            )
        container.removing = True
        try:
            async with container.lock:
                pass  # wait for a start in progress; no new one can begin now
            if container.state.is_running and force:
                await self._stopper.force_kill(container)
            async with container.lock:
                # AutoRemove may have deleted it while we waited for the lock.
                if self._containers.by_id.get(container.id) is not container:
                    raise NotFound(f"No such container: {reference}")
                if container.state.is_running:
                    raise Conflict(
                        f'cannot remove container "{container.name}": {_refusal_reason(container)}'
                    )
                await self._deleter.delete(container, volumes=volumes)
        except BaseException:
            container.removing = False
            raise

    async def _remove_link(self, reference: str) -> None:
        """Remove one link from a container (DELETE /containers/NAME/ALIAS?link=1).

        The container's /etc/hosts is updated at its next start.
        """
        name, _, alias = reference.strip("/").partition("/")
        if not alias:
            raise Conflict("Conflict, cannot remove the default link name of the container")
        container = self._containers.find(name)
        async with container.lock:
            links = container.host.links or ()
            remaining = tuple(
                entry for entry in links if (entry.partition(":")[2] or entry).strip("/") != alias
            )
            if len(remaining) == len(links):
                raise NotFound(
                    f"No such link: {reference}", hint="`docker inspect` lists HostConfig.Links"
                )
            definition = replace(
                container.definition, host=replace(container.host, links=remaining)
            )
            await self._containers.save_definition(container, definition)

    async def prune(self, filters: Filters | None = None) -> dict[str, Any]:
        """Remove every stopped container that matches the filters."""
        prune_filters = dict(filters or {})
        check_names(prune_filters, _FILTERS)
        check_until(prune_filters)
        now_ns = time.time_ns()
        candidates: list[Container] = [
            container
            for container in self._containers.by_id.values()
            if not container.state.is_running
            and not container.removing
            and matches_prune_filters(
                prune_filters,
                container.config.labels or {},
                container.definition.created_ns,
                now_ns,
            )
        ]
        removed: list[str] = []
        reclaimed = 0
        semaphore = asyncio.Semaphore(_PRUNE_CONCURRENCY)

        async def prune_container(container: Container) -> None:
            nonlocal reclaimed
            # Skip a container that another client has started or removed in the meantime.
            async with semaphore:
                with contextlib.suppress(LabkitError, OSError):
                    size = await asyncio.to_thread(self._snapshots.size, container.id)
                    await self.remove(container.id, force=False, volumes=False, link=False)
                    removed.append(container.id)
                    reclaimed += size

        await asyncio.gather(*(prune_container(container) for container in candidates))
        await self._events.emit("container", "prune", "", {"reclaimed": str(reclaimed)})
        return {"ContainersDeleted": removed or None, "SpaceReclaimed": reclaimed}


def _refusal_reason(container: Container) -> str:
    if container.state.status == "paused":
        return "container is paused and must be unpaused first"
    return (
        f"container is {container.state.status}: stop the container before removing or force remove"
    )
