"""The state of a stage being built, which advances by a cache hit or by a commit."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import AsyncExitStack
from typing import Any

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.dockerapi.ids import short_id
from labkit.base.errors import Conflict
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_record import StepRecord
from labkit.host.image.builder.build_state import BuildState, Emit, StepKey, in_thread
from labkit.host.image.builder.dockerfile.expand import expand
from labkit.host.image.builder.dockerfile.instructions import Stage
from labkit.host.image.model import Image
from labkit.host.image.store.alike_layers import prefer_alike
from labkit.host.image.store.commit import add_layer
from labkit.host.image.store.index import LayerBlob

# Docker passes these to RUN without an ARG, and keeps their values out of the history.
_PREDEFINED = frozenset(
    {"HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY"}
    | {"http_proxy", "https_proxy", "ftp_proxy", "no_proxy", "all_proxy"}
)


class StageState:
    """A stage's current image, and the configuration for its next one."""

    step_origin = "build"
    """The origin of the image that each step adds to the store."""

    def __init__(self, work: BuildState, stage: Stage, emit: Emit) -> None:
        self.work = work
        self.stage = stage
        self.emit = emit
        self.image: Image | None = None
        self.config: dict[str, Any] = {}
        self.author = ""
        self.arguments: dict[str, str] = {}
        self.argument_names: dict[str, None] = {}
        """The declared arguments in order, including those without a value."""
        self.shadowing: dict[str, str] = {}
        """The arguments declared after an ENV of the same name, which they hide in this stage."""
        self.summary = ""
        """The current step as BuildKit's history shows it."""
        self.has_cmd = False
        self.waiting: list[str] = []
        """Steps that only changed the configuration and have no image of their own yet."""
        self.platform = ""
        self.base_id = ""
        """The ID of the image that FROM names; "" for `scratch` or a stage."""
        self.record = StepRecord()
        """The inputs of the current instruction."""
        self.step_lock = AsyncExitStack()
        """The scope of one step. `use_cache` takes the step's lock until this scope ends."""

    async def emit_stream(self, text: str) -> None:
        await self.emit({"stream": text})

    async def emit_output(self, text: str, *, is_error: bool) -> None:
        """Report the output of a RUN. Docker colours stderr, on terminals and in pipes alike."""
        await self.emit_stream(f"\x1b[91m{text}\x1b[0m" if is_error else text)

    async def warn(self, text: str) -> None:
        """Report something that BuildKit accepts silently but that is probably a mistake."""
        await self.emit_stream(f" ---> [Warning] {text}\n")

    def variables(self) -> dict[str, str]:
        """Return the variables for expansion; of an ARG and an ENV, the later one counts."""
        return {**self.arguments, **image_config.environment_of(self.config), **self.shadowing}

    def expand(self, text: str) -> str:
        return expand(text, self.variables(), self.work.escape)

    def run_arguments(self) -> tuple[dict[str, str], dict[str, str]]:
        """Return RUN's build arguments: the declared ones, listed in the history, and the
        proxies.
        """
        environment = image_config.environment_of(self.config)
        declared = {
            name: value for name, value in self.arguments.items() if name not in environment
        } | self.shadowing
        proxies = {
            name: value
            for name, value in self.work.options.arguments.items()
            if name in _PREDEFINED
            and name not in declared
            and name not in environment
            and value is not None
        }
        return declared, proxies

    async def use_cache(self, created_by: str, config: Mapping[str, Any]) -> bool:
        """Advance to the step's existing image, and return whether there was one.

        A step runs only once for all stages and builds that reach it together. With two results,
        the next build would find only one, and repeat all that was built on the other.
        """
        key = self._step_key(created_by, config)
        # A build without the cache has no use for another build's result, so it does not wait.
        lock_key = (*key, id(self.work)) if self.work.options.no_cache else key
        lock = self.work.ports.step_locks.setdefault(lock_key, asyncio.Lock())
        await self.step_lock.enter_async_context(lock)
        if key in self.work.built_steps:
            self._advance_to(self.work.built_steps[key], config)
            if not self.work.options.no_cache:
                await self.emit_stream(" ---> Using cache\n")
            return True
        return await self.use_earlier_build(created_by, config)

    async def use_earlier_build(self, created_by: str, config: Mapping[str, Any]) -> bool:
        """Advance to the image that another build made for the step, if there is one."""
        epoch = self.work.options.epoch_s
        query = (self.image, created_by, config, epoch, self.platform, tuple(self.waiting))
        if self.image is None or self.work.cache_images:
            hit = await in_thread(self.work.cache.find, *query)
        else:  # one short query is faster than a thread switch
            hit = self.work.cache.find(*query)
        if hit is None or not self.work.lease_image(hit.id):
            return False
        await self.emit_stream(" ---> Using cache\n")
        self._advance_to(hit, config)
        return True

    def _step_key(self, created_by: str, config: Mapping[str, Any]) -> StepKey:
        parent = self.image.id if self.image is not None else self.platform
        return (parent, *self.waiting, created_by, canonical_json(config))

    def _advance_to(self, image: Image, config: Mapping[str, Any]) -> None:
        self.image, self.config = image, dict(config)
        self.waiting.clear()

    def shared_layer(self, layer: LayerBlob, since_ns: int = 0) -> LayerBlob:
        """Return a step's new layer, or the same from another lesson. Runs in a thread."""
        options = self.work.options
        if options.no_cache or options.no_cache_stages or options.epoch_s is not None:
            return layer
        below = self.image.diff_ids if self.image else ()
        return prefer_alike(self.work.store, layer, below, since_ns)

    async def commit(
        self, layer: LayerBlob | None, created_by: str, config: Mapping[str, Any]
    ) -> None:
        """Create the next image from `config` and `layer` (None for no content)."""
        image = await in_thread(self._add, layer, created_by, config)
        self.work.built_steps[self._step_key(created_by, config)] = image
        self.record.was_built = True
        self._advance_to(image, config)

    async def flush_pending_steps(self) -> None:
        """Create one image for the metadata steps that do not have one yet."""
        if self.waiting:
            created_by = self.waiting.pop()
            async with self.step_lock:
                if not await self.use_cache(created_by, self.config):
                    await self.commit(None, created_by, self.config)

    def _add(self, layer: LayerBlob | None, created_by: str, config: Mapping[str, Any]) -> Image:
        store, base = self.work.store, self.image
        # Add and lease under one lock, or a prune could remove the untagged image in between.
        with store.lock:
            if base is not None and store.index.image(base.id) is None:
                raise Conflict(
                    f"image {short_id(base.id)} was removed while it was being built on",
                    hint="build again",
                )
            image_id = add_layer(
                store,
                base,
                layer,
                defaults=config,
                created_by=created_by,
                author=self.author,
                parent=base.id if base is not None else "",
                created_ns=self.work.time_ns(),
                origin=self.step_origin,
                platform=self.platform,
                before=self.waiting,
            )
            self.work.lease_image(image_id)
            return store.get(image_id)
