"""The image endpoints: the image store's operations, plus events and in-use checks."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sqlite3
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import SystemFailure, Unauthorized
from labkit.base.types import JsonDict
from labkit.host.engine.model.filters import Filters
from labkit.host.image.registry.credentials import options_from_auth
from labkit.host.image.registry.pull_options import PullOptions

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.model.ports import PullFunction
    from labkit.host.image.store.image_store import ImageStore


Rows = list[JsonDict]

_FREE_SPACE_HINT = "free some space, for example with docker system prune"


class Images:
    """The images of one host: the store's operations, plus events and in-use checks."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        pull: PullFunction,
        store: ImageStore,
        release_reserve: Callable[[], None] = lambda: None,
    ) -> None:
        self._release_reserve = release_reserve
        self._containers = containers
        self._events = events
        self._pull = pull
        self._store = store

    def _containers_by_image(self, *, running: bool) -> Any:
        """Return a function that maps an image ID to the IDs of the containers that use it."""
        by_image: dict[str, list[str]] = {}
        for container in self._containers.by_id.values():
            if container.state.is_running or not running:
                by_image.setdefault(container.definition.image_id, []).append(container.id)
        return lambda image_id: by_image.get(image_id, [])

    async def list(
        self,
        *,
        all: bool = False,  # noqa: A002  # the Engine API's parameter name
        filters: Filters | None = None,
        shared_size: bool = False,
        manifests: bool = False,
    ) -> Rows:
        """List images (GET /images/json)."""
        from labkit.host.image.store.presentation import manifest_summary, shared_sizes

        store = self._store
        containers_of = self._containers_by_image(running=False) if manifests else None

        def collect() -> Rows:
            images = store.images(all=all, filters=filters or {})
            shared = shared_sizes(store, images) if shared_size else {}
            # Containers are counted since API 1.51.
            rows = [store.summary(image, shared=shared.get(image.id, -1)) for image in images]
            for row, image in zip(rows, images, strict=True):
                if containers_of is not None:
                    manifest = manifest_summary(store, image, containers_of(image.id))
                    row |= {"Manifests": [manifest], "Size": manifest["Size"]["Total"]}
            return rows

        return await asyncio.to_thread(collect)

    async def inspect(self, reference: str) -> JsonDict:
        """Return the details of an image (GET /images/X/json)."""
        details: JsonDict = await asyncio.to_thread(self._store.inspect, reference)
        return details

    async def history(self, reference: str) -> Rows:
        """Return the build history of an image (GET /images/X/history)."""
        entries: list[JsonDict] = await asyncio.to_thread(self._store.history, reference)
        return entries

    async def tag(self, source: str, repository: str, tag_name: str = "") -> None:
        """Add a tag to an image (POST /images/X/tag)."""
        target = f"{repository}:{tag_name}" if tag_name else repository
        await asyncio.to_thread(self._store.tag, source, target)
        image = await asyncio.to_thread(self._store.get, target)
        name = parse(target).familiar
        await self._events.emit("image", "tag", image.id, {**image.labels, "name": name})

    async def remove(self, reference: str, *, force: bool = False, noprune: bool = False) -> Rows:
        """Untag or delete an image (DELETE /images/X)."""
        image = await asyncio.to_thread(self._store.get, reference)
        rows: list[JsonDict] = await self._free_space(
            lambda: self._store.remove(
                reference,
                force=force,
                prune=not noprune,
                in_use=self._containers_by_image(running=False),
                running=self._containers_by_image(running=True),
            )
        )
        await self._emit_removal_events(image.id, rows)
        return rows

    async def _free_space(self, removal: Callable[[], Any]) -> Any:
        """Run a removal. It writes to the index, so on a full disk it needs the reserve."""

        def run() -> Any:
            # Not only after a failure: a removal has several transactions, and cannot be repeated.
            self._release_reserve()
            return removal()

        return await asyncio.to_thread(run)

    async def _emit_removal_events(self, image_id: str, rows: Rows) -> None:
        for row in rows:
            if "Untagged" in row:
                await self._events.emit("image", "untag", image_id, {"name": row["Untagged"]})
            elif "Deleted" in row:
                await self._events.emit("image", "delete", row["Deleted"], {"name": row["Deleted"]})

    async def prune(self, filters: Filters | None = None) -> JsonDict:
        """Remove dangling images (POST /images/prune), or all unused ones with `dangling=false`."""
        prune_filters = {name: list(values) for name, values in (filters or {}).items()}
        values = prune_filters.pop("dangling", ["true"])
        dangling = values[-1:] not in (["false"], ["0"])
        report: JsonDict = await self._free_space(
            lambda: self._store.prune(
                dangling=dangling,
                filters=prune_filters,
                in_use=self._containers_by_image(running=False),
            )
        )
        await self._emit_removal_events("", list(report.get("ImagesDeleted") or ()))
        await self._events.emit(
            "image", "prune", "", {"reclaimed": str(report.get("SpaceReclaimed", 0))}
        )
        return report

    async def pull(
        self,
        reference: str,
        *,
        platform: str = "",
        auth: Mapping[str, Any] | None = None,
        all_tags: bool = False,
    ) -> AsyncIterator[JsonDict]:
        """Pull an image (POST /images/create): yield progress lines, then emit the event.

        With `all_tags`, the reference is a repository and all its tags are pulled.
        """
        options = PullOptions(
            platform=platform, registry=options_from_auth(auth or {}), all_tags=all_tags
        )
        pull_image = self._pull
        store = self._store
        try:
            with disk_errors(f"pull {reference}"):
                async for line in pull_image(store, reference, options=options):
                    yield line
        except Unauthorized as error:
            # As dockerd does: on a 401 the client would prompt for a password and retry.
            raise SystemFailure(error.message, hint=error.hint) from error
        parsed = parse(reference)
        name = parsed.familiar_name if all_tags else parsed.with_default_tag().familiar
        labels = {} if all_tags else (await asyncio.to_thread(store.get, reference)).labels
        await self._events.emit("image", "pull", name, {**labels, "name": parsed.familiar_name})


@contextlib.contextmanager
def disk_errors(what: str) -> Iterator[None]:
    """Convert disk and SQLite errors to SystemFailure, which a progress stream can report."""
    try:
        yield
    except OSError as error:
        reason = (os.strerror(error.errno) if error.errno else str(error)).lower()
        raise SystemFailure(f"{what}: {reason}", hint=_FREE_SPACE_HINT) from error
    except sqlite3.Error as error:
        raise SystemFailure(f"{what}: the image index: {error}", hint=_FREE_SPACE_HINT) from error
