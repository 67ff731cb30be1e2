"""Image distribution to nodes: from the node's store, another host of the lab, or a registry.

A tag resolves to the image most recently given that tag anywhere in the lab, so a rebuilt image
reaches every node; a digest is exact. The default host lends images to all others
(host/image/store/lending.py). It imports images that only a node has and does all pulls, so ten
nodes that start the same service cause one download.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import InvalidParameter, LabkitError, NotFound

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


class ImagesPort(Protocol):
    """The engine interface for pulling images."""

    def pull(
        self, reference: str, *, platform: str = "", auth: Mapping[str, Any] | None = None
    ) -> AsyncIterator[dict[str, Any]]: ...


class Puller(Protocol):
    """The interface through which the default host's engine pulls images."""

    @property
    def images(self) -> ImagesPort: ...


class SharedImageCache:
    """The image source of all nodes: the default host's store and engine, and the other stores."""

    def __init__(
        self, store: ImageStore, engine: Puller, others: Callable[[], Iterable[ImageStore]]
    ) -> None:
        self.store = store
        self.others = others
        self._engine = engine
        self._pulls: dict[str, asyncio.Task[None]] = {}

    async def pull(self, reference: str, auth: Mapping[str, Any] | None) -> None:
        """Pull an image to the default host. Concurrent callers share one download."""
        task = self._pulls.get(reference)
        if task is None:
            task = self._pulls[reference] = asyncio.ensure_future(self._pull(reference, auth))
            task.add_done_callback(lambda done: self._on_pull_done(reference, done))
        # One cancelled caller must not cancel the download that the others wait for.
        await asyncio.shield(task)

    async def _pull(self, reference: str, auth: Mapping[str, Any] | None) -> None:
        async for line in self._engine.images.pull(reference, auth=auth):
            if "error" in line:
                raise NotFound(str(line["error"]))

    def _on_pull_done(self, reference: str, task: asyncio.Task[None]) -> None:
        del self._pulls[reference]
        if not task.cancelled():
            task.exception()  # mark as retrieved: the waiters received it


class Images:
    """The images of one node."""

    def __init__(self, store: ImageStore, shelf: SharedImageCache) -> None:
        self._store = store
        self._shelf = shelf
        self._lookups: dict[str, asyncio.Task[bool]] = {}

    async def provide(
        self, reference: str, auth: Mapping[str, Any] | None = None, *, afresh: bool = False
    ) -> None:
        """Make an image available on this node. With `afresh`, pull it even if a lab host has it.

        Raises the registry's error if the pull fails.
        """
        if afresh or not await self.find(reference):
            await self._shelf.pull(reference, auth)
            await self.find(reference)

    async def prefer_locked(self, name: str) -> None:
        """Give a free name to the course's locked image, if the lab has it or can pull it."""
        from labkit.base.dockerapi.image_reference import parse
        from labkit.records.course.image_lock import course_lock, find_locked, read_lock

        store, reference = self._shelf.store, parse(name).with_default_tag()
        with suppress(LabkitError):  # a pull of the name then builds a stand-in, or gives a reason
            image = find_locked(await asyncio.to_thread(lambda: read_lock(course_lock())), name)
            if image is None or await self.find(name):
                return
            # A chapter fetches it under a name such as nginx:1.31.
            names = [image.by_digest, *map(reference.with_tag, reversed(image.version_tags))]
            source = next((str(other) for other in names if store.find_id(str(other))), None)
            if source is None:
                source = str(image.by_digest)
                await self._shelf.pull(source, None)
            if store.find_id(name) is None:
                await asyncio.to_thread(store.tag_pulled, reference, store.get(source).id)

    async def find(self, reference: str) -> bool:
        """Copy an image here from any lab host; return False if none has it.

        Concurrent callers, such as all tasks of a new service, share one lookup.
        """
        lookup = self._lookups.get(reference)
        if lookup is None:
            lookup = self._lookups[reference] = asyncio.ensure_future(self._find(reference))
        return await asyncio.shield(lookup)

    async def _find(self, reference: str) -> bool:
        del self._lookups[reference]  # an image may be tagged from now on
        return await asyncio.to_thread(self._fetch, reference)

    def _fetch(self, reference: str) -> bool:
        """Copy an image from another host of the lab; return False if none has it."""
        from labkit.base.dockerapi.image_reference import parse
        from labkit.host.image.store import lending

        local, shared = self._store, self._shelf.store
        try:
            name = parse(reference)
        except InvalidParameter:  # an image ID, which can only refer to a local image
            return local.find_id(reference) is not None
        if name.digest and local.find_id(reference) is not None:
            return True
        holder, image_id = find_newest(reference, (local, shared, *self._shelf.others()))
        if holder is None:
            return False
        if holder is local or local.find_id(reference) == image_id:
            return True
        if holder is not shared:
            lending.copy_image(shared, holder, image_id, name)
        if local is not shared:
            lending.borrow(local, image_id, name)
        return True


def find_newest(reference: str, stores: Iterable[ImageStore]) -> tuple[ImageStore | None, str]:
    """Return the store that most recently tagged an image with this name, and the image ID."""
    newest: tuple[int, ImageStore | None, str] = (-1, None, "")
    for store in dict.fromkeys(stores):
        try:
            image_id = store.find_id(reference)
            row = store.index.image(image_id) if image_id is not None else None
        except LabkitError:
            continue
        if row is not None and row.last_tag_ns > newest[0]:
            newest = row.last_tag_ns, store, row.id
    return newest[1], newest[2]
