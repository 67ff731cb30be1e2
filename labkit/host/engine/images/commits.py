"""`docker commit` and `docker import`: POST /commit and POST /images/create?fromSrc."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.image_reference import Reference
from labkit.base.dockerapi.image_reference import parse as parse_reference
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unsupported
from labkit.base.types import JsonDict
from labkit.host.engine.model.config import ContainerConfig, merge_with_image
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.go_json import read, write
from labkit.host.image.tar.reader import ByteSource

if TYPE_CHECKING:
    from labkit.host.engine.containers.containers import Containers
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


# Config fields that belong to one container and have no meaning in an image.
_CONTAINER_ONLY_FIELDS = ("Hostname", "Domainname", "Image", "MacAddress", "NetworkDisabled")


@dataclass(frozen=True, slots=True)
class CommitOptions:
    """The query parameters of POST /commit. An empty `repository` creates an untagged image."""

    repository: str = ""
    tag: str = ""
    comment: str = ""
    author: str = ""
    changes: Sequence[str] = ()
    pause: bool = True


def _target_reference(repository: str, tag: str) -> Reference | None:
    if not repository:
        return None
    reference = parse_reference(f"{repository}:{tag}" if tag else repository)
    if reference.digest:
        raise InvalidParameter("refusing to create a tag with a digest reference")
    return reference if reference.tag else parse_reference(f"{repository}:latest")


class Commits:
    """The service that creates images from containers and from tar archives."""

    def __init__(
        self,
        service: Containers,
        containers: ContainerTable,
        events: EventLog,
        snapshots: Snapshotter,
        store: ImageStore,
    ) -> None:
        self._service = service
        self._containers = containers
        self._events = events
        self._snapshots = snapshots
        self._store = store

    async def commit(
        self, reference: str, options: CommitOptions, body: Mapping[str, Any] | None = None
    ) -> JsonDict:
        """Create an image from a container, with `options.changes` applied, and return `{"Id"}`.

        A non-empty `body` is a Config that overrides the container's.
        """
        from labkit.host.image.store.commit import commit as commit_layer

        container = self._containers.find(reference)
        if container.removing or container.state.status in ("removing", "dead"):
            status = "Dead" if container.state.status == "dead" else "being removed"
            raise Conflict(f"You cannot commit container {container.id} which is {status}")
        target = _target_reference(options.repository, options.tag)
        overrides = read(ContainerConfig, body) if body else ContainerConfig()
        config = _with_changes(
            write(merge_with_image(overrides, container.config)), options.changes
        )
        defaults = {
            key: value for key, value in config.items() if key not in _CONTAINER_ONLY_FIELDS
        }
        async with self._paused(container, pause=options.pause):
            image = await asyncio.to_thread(self._store.get, container.definition.image_id)
            image_id: str = await asyncio.to_thread(
                lambda: commit_layer(
                    self._store,
                    self._snapshots,
                    container.id,
                    image,
                    defaults=defaults,
                    created_by=" ".join(container.config.cmd or ()),
                    comment=options.comment,
                    author=options.author,
                    reference=target,
                )
            )
        image_name = target.familiar if target else ""
        if target:
            await self._events.emit("image", "tag", image_id, {"name": image_name})
        await self._events.container_event(
            container, "commit", comment=options.comment, imageID=image_id, imageRef=image_name
        )
        return {"Id": image_id}

    @asynccontextmanager
    async def _paused(self, container: Container, *, pause: bool) -> AsyncIterator[None]:
        """Pause the container for the duration of the block, if requested and if it is running."""
        is_paused = pause and container.state.status == "running"
        if is_paused:
            try:
                await self._service.pause_briefly(container.id)
            except Unsupported:
                is_paused = False  # without a freezer, commit it running, as with --pause=false
        try:
            yield
        finally:
            if is_paused:
                # The container may have exited, or another client may have unpaused it, in the
                # meantime.
                with contextlib.suppress(LabkitError):
                    await self._service.unpause(container.id)

    async def import_image(
        self,
        source: ByteSource,
        *,
        repository: str = "",
        tag: str = "",
        message: str = "",
        changes: Sequence[str] = (),
        platform: str = "",
    ) -> str:
        """Create a one-layer image from the tar `source`, compressed or not, and return its ID."""
        from labkit.host.image.store.commit import import_image as import_layer

        target = _target_reference(repository, tag)
        defaults = _with_changes({}, changes)
        image_id = await asyncio.to_thread(
            lambda: import_layer(
                self._store,
                source,
                reference=target,
                message=message,
                defaults=defaults,
                platform=platform,
            )
        )
        await self._events.emit(
            "image", "import", image_id, {"name": target.familiar if target else image_id}
        )
        return image_id


def _with_changes(config: Mapping[str, Any], changes: Sequence[str]) -> dict[str, Any]:
    """Apply `--change` instructions, importing the Dockerfile parser lazily for a fast start."""
    from labkit.host.engine.images.config_changes import with_changes

    return with_changes(config, changes)
