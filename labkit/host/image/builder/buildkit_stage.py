"""Execution of one stage with BuildKit's steps, cache rules and history.

Only RUN, COPY, ADD and WORKDIR are steps. Each is cached as an unlisted image that adds one layer
to the previous one and keeps the base image's configuration. A change to LABEL or CMD therefore
repeats no step, and a change to ENV repeats no COPY. `export` makes the image itself from these
layers, the real configuration and the real history.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import JsonDict
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_state import Emit, in_thread
from labkit.host.image.builder.dockerfile import instructions as ins
from labkit.host.image.builder.dockerfile.parser import parse_trigger
from labkit.host.image.builder.plan import find_stage
from labkit.host.image.builder.stage import StageBuild
from labkit.host.image.model import Image, format_time
from labkit.host.image.platforms import architecture
from labkit.host.image.store.index import CACHED_STEP, LayerBlob

_INLINE_CACHE = "labkit.cache.v0"
"""The field of an image's configuration that maps cache keys to layers, for --cache-from."""
_COMMENT = "buildkit.dockerfile.v0"
_STEPS = (ins.Run, ins.Copy, ins.Workdir)
_VARIABLE = re.compile(r"'[^']*'|\\.|\$(\w+)|\$\{(\w+)\}")


@asynccontextmanager
async def vertex(emit: Emit, name: str) -> AsyncIterator[JsonDict]:
    """Report a step's start and end. The caller may add to the yielded message of its end."""
    await emit({"vertex": name})
    end: JsonDict = {"vertex": name, "state": "DONE"}
    try:
        yield end
    except LabkitError as error:
        await emit({"vertex": name, "state": "ERROR", "reason": error.message})
        raise
    await emit(end)


class BuildKitStage(StageBuild):
    """The executor of one stage, for labkit's client and for buildx."""

    step_origin = CACHED_STEP

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self.history: list[JsonDict] = []
        self.layer_keys: dict[str, str] = {}
        self.step_ids: list[str] = []
        self._base: Image | None = None
        self._pending_triggers: list[ins.Instruction] = []
        self._vertex = ""
        self._end: JsonDict = {}
        self._inputs: tuple[object, ...] = ()
        self._number = 0
        self._total = 0

    async def run(self, first_step: int = 1, steps: int = 0) -> Image | None:
        """Build the stage, and return the image that holds its layers."""
        del first_step, steps  # each stage numbers its own steps
        await self._with_line_hint(self.stage.base, self._from)
        name = self.work.base_name(self.stage)
        base_stage = find_stage(self.work.stages, name, before=self.stage.number)
        if base_stage is None:
            self._base = self.image
            if self.image is None:
                self.config["WorkingDir"] = "/"
        has_from = self._base is not None
        self._total = has_from + len(self._pending_triggers)
        self._total += sum(isinstance(step, _STEPS) for step in self.stage.steps)
        if base_stage is not None:
            parent = self.work.finished[base_stage.number]
            assert isinstance(parent, BuildKitStage)
            self.history, self.layer_keys = list(parent.history), dict(parent.layer_keys)
            self._base = parent._base
        elif has_from and not self.work.context_image(name):
            async with vertex(self.emit, self._title(f"FROM {self.work.display_name(name)}")):
                pass
        for step in self._pending_triggers:
            await self._execute(step, "ONBUILD ")
        for step in self.stage.steps:
            await self._execute(step, "")
        self.work.finished[self.stage.number] = self
        self.work.declared[self.stage.number] = self.arguments
        return self.image

    async def _triggers(self, triggers: list[str]) -> None:
        self._pending_triggers = [parse_trigger(text, self.stage.base.line) for text in triggers]

    # -- steps -----------------------------------------------------------------------------------

    def _title(self, text: str) -> str:
        self._number += 1
        stages = self.work.stages
        has_other_sources = any(
            (isinstance(step, ins.Copy) and step.flags.origin)
            or (isinstance(step, ins.Run) and step.mounts)
            for step in self.stage.steps
        )
        name = f"{self.stage.base.name or f'stage-{self.stage.number}'} "
        name = name if len(stages) > 1 or has_other_sources else ""
        return f"[{name}{self._number:{len(str(self._total))}}/{self._total}] {text}"

    def _display_text(self, step: ins.Instruction) -> str:
        """Return an instruction with the values of its variables."""
        keyword = step.source.split(None, 1)[0]
        text = step.source[len(keyword) :]
        if not isinstance(step, ins.Run):
            with suppress(InvalidParameter):  # the step itself reports it
                text = f" {self.expand(text.strip())}"
            return keyword.upper() + text
        # A secret's variable hides an ENV or ARG of that name, and its value is never shown.
        variables = self.variables() | {mount.env: "****" for mount in step.mounts if mount.env}
        text = _VARIABLE.sub(lambda match: variables.get(match[1] or match[2], match[0]), text)
        if len(step.heredocs) == 1 and step.command.words[0].startswith("<<"):
            first, *rest = step.heredocs[0].content.strip().split("\n")
            text += f" ({first}{'...' if rest else ''})"
        return f"RUN{text}"

    async def _execute(self, step: ins.Instruction, prefix: str) -> None:
        if not isinstance(step, _STEPS):
            await self.dispatch(step)
            return
        if isinstance(step, ins.Workdir) and step.path.strip("/") == "":
            self.config = {**self.config, "WorkingDir": "/"}
            self._add_history("WORKDIR /", None)
            return
        # A step starts when the stages that it reads are complete.
        for origin in ins.origins_of(step):
            source = find_stage(self.work.stages, origin, before=self.stage.number)
            if source is not None:
                # Shielded, so that cancelling this stage does not cancel one that others share.
                await asyncio.shield(self.work.result_of(source, self.emit))
        self._inputs = ()
        if isinstance(step, ins.Run):
            settings = (self.config.get(key) for key in ("Env", "User", "WorkingDir"))
            self._inputs = (*settings, step.network)
        elif isinstance(step, ins.Workdir):
            self._inputs = (self.config.get("User"),)
        else:
            self._inputs = (self.config.get("WorkingDir"),)
        self._vertex = self._title(prefix + self._display_text(step))
        async with vertex(self.emit, self._vertex) as self._end:
            await self.dispatch(step)

    async def _apply_metadata(self, step: ins.Instruction) -> None:
        text, self.config = self.change_of(step)
        if isinstance(step, ins.Arg):
            names = (self.expand(name) for name, _ in step.pairs)
            pairs = (f"{n}={self.arguments[n]}" if n in self.arguments else n for n in names)
            text = f"ARG {' '.join(pairs)}"
        elif isinstance(step, ins.Expose):
            text = (
                f"EXPOSE [{' '.join(sorted(image_config.parse_exposed_ports(text.split()[1:])))}]"
            )
        if not isinstance(step, ins.OnBuild):
            self._add_history(text, None)

    async def emit_stream(self, text: str) -> None:
        """Drop a line that only the classic builder prints."""

    async def warn(self, text: str) -> None:
        await self.emit({"vertex": self._vertex, "status": f"WARN: {text}"})

    async def emit_output(self, text: str, *, is_error: bool) -> None:
        del is_error
        await self.emit({"vertex": self._vertex, "log": text})

    # -- the cache -------------------------------------------------------------------------------

    def _cache_key(self, created_by: str) -> str:
        below = self.image.diff_ids if self.image is not None else self.platform
        inputs = (below, created_by, self._inputs, self.work.options.epoch_s)
        return hashlib.sha256(ascii(inputs).encode()).hexdigest()

    def _cache_entry(self, created_by: str) -> tuple[str, Mapping[str, Any]]:
        """Return the history text and the configuration of the image that caches a step."""
        defaults = self.image.defaults if self.image is not None else {}
        return f"{self.summary.split(None, 1)[0]} # cache {self._cache_key(created_by)}", defaults

    async def use_cache(self, created_by: str, config: Mapping[str, Any]) -> bool:
        key = self._cache_key(created_by)
        if await super().use_cache(*self._cache_entry(created_by)):
            self._advance(key, config)
        elif self._may_use_cache() and (layer := self._imported_layer(key)):
            entry = self._cache_entry(created_by)
            self.image = await in_thread(self._add, layer, *entry)
            self._advance(key, config)
            self._end["state"] = "CACHED"
        else:
            return False
        return True

    async def use_earlier_build(self, created_by: str, config: Mapping[str, Any]) -> bool:
        if not self._may_use_cache() or not await super().use_earlier_build(created_by, config):
            return False
        self._end["state"] = "CACHED"
        return True

    def _may_use_cache(self) -> bool:
        options = self.work.options
        return not options.no_cache and self.stage.base.name not in options.no_cache_stages

    def _imported_layer(self, key: str) -> LayerBlob | None:
        for image in self.work.cache_images:
            keys = image.config.get(_INLINE_CACHE)
            if isinstance(keys, dict) and keys.get(key) in image.diff_ids:
                return next(iter(self.work.store.index.layer_blobs(keys[key])), None)
        return None

    async def commit(
        self, layer: LayerBlob | None, created_by: str, config: Mapping[str, Any]
    ) -> None:
        key = self._cache_key(created_by)
        await super().commit(layer, *self._cache_entry(created_by))
        self._advance(key, config)

    def _advance(self, key: str, config: Mapping[str, Any]) -> None:
        assert self.image is not None
        self.config = dict(config)
        self.layer_keys[key] = self.image.diff_ids[-1]
        self.step_ids.append(self.image.id)
        self._end["image"] = self.image.id
        self._add_history(self.summary, self.image.config["created"])

    # -- the image -------------------------------------------------------------------------------

    def _add_history(self, text: str, layer_created: str | None) -> None:
        entry: JsonDict = {"created_by": text, "comment": _COMMENT}
        entry |= {"created": layer_created} if layer_created else {"empty_layer": True}
        self.history.append(entry)

    async def export(self) -> Image:
        """Register the stage's image. The same layers and configuration give the same ID."""
        labels = self.work.options.labels
        if labels:
            self.config = {**self.config, "Labels": {**(self.config.get("Labels") or {}), **labels}}
        if self._base is not None and not self.history and self.config == self._base.defaults:
            return self._base
        return await in_thread(self._register)

    def _register(self) -> Image:
        store, layers = self.work.store, self.image
        document: JsonDict = dict(layers.config) if layers is not None else {}
        if layers is None:
            platform = (self.platform or f"linux/{architecture()}").split("/")
            document |= zip(("os", "architecture", "variant"), platform, strict=False)
            document["rootfs"] = {"type": "layers", "diff_ids": []}
        created = document.get("created") or format_time(0)
        history = []
        for entry in reversed(self.history):  # an entry without a layer has the next layer's time
            created = entry.get("created", created)
            history.append({**entry, "created": created})
        inherited = (self._base.config.get("history") if self._base is not None else None) or []
        document |= {
            "author": self.author,
            "config": self.config,
            "history": [*inherited, *reversed(history)],
            _INLINE_CACHE: self.layer_keys,
        }
        # Add and lease under one lock, or a prune could remove the untagged image in between.
        with store.lock, store.index.transaction():
            now_ns = store.now_ns()
            for stage in self.work.finished.values():
                assert isinstance(stage, BuildKitStage)
                for step_id in stage.step_ids:
                    store.index.count_step_use(step_id, now_ns=now_ns)
            blobs = store.index.image_blobs(layers.id) if layers is not None else []
            image_id = store.add_image(
                canonical_json(document),
                blobs=[blob for blob in blobs if blob[1] == "layer"],
                origin="build",
            )
            self.work.lease_image(image_id)
            return store.get(image_id)
