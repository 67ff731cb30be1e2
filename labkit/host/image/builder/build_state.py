"""The state that all stages of a build share: store, options, context and stage results."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar
from weakref import WeakValueDictionary

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, Reference, parse
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.host.image.builder.build_record import StepRecord, cache_misses
from labkit.host.image.builder.cache import BuildCache
from labkit.host.image.builder.cache_mounts import CacheMounts
from labkit.host.image.builder.dockerfile.expand import expand
from labkit.host.image.builder.ports import BuildOptions, ClientDirectory, Fetcher, Puller, Runner
from labkit.host.image.builder.source_trees import SpooledTree, UnionTree
from labkit.host.image.model import Image
from labkit.host.image.platforms import require_platform
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.snapshots import Snapshotter

if TYPE_CHECKING:
    from labkit.host.image.builder.dockerfile.instructions import Stage


T = TypeVar("T")
_SMALL_TREE_NAMES = 200
_DOCKER_HUB = "https://index.docker.io/v1/"
Emit = Callable[[dict[str, Any]], Awaitable[None]]
StepKey = tuple[object, ...]
"""Everything by which the cache looks up a step."""


class StepFailed(LabkitError):
    """A RUN exited with a non-zero `code`, which becomes the client's exit code."""

    http_status = 500

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True, slots=True)
class BuildPorts:
    """The services that a build uses. `caches` outlives builds; there is one per store."""

    store: ImageStore
    snapshots: Snapshotter
    runner: Runner
    pull: Puller
    fetch: Fetcher
    caches: CacheMounts
    step_locks: WeakValueDictionary[StepKey, asyncio.Lock] = field(
        default_factory=WeakValueDictionary
    )
    """A lock for each step that some stage of some build is looking up or running."""


async def in_thread(work: Callable[..., T], *args: Any) -> T:
    """Run `work` in a thread, and wait for it to finish even if the caller is cancelled."""
    future = asyncio.ensure_future(asyncio.to_thread(work, *args))
    try:
        return await asyncio.shield(future)
    except asyncio.CancelledError:
        await asyncio.wait([future])
        if not future.cancelled():
            # Retrieve it, or asyncio logs that it was never retrieved.
            future.exception()
        raise


async def in_thread_if_large(trees: Iterable[object], work: Callable[..., T], *args: Any) -> T:
    """Run `work` on the file trees `trees`, in a thread unless all are small build contexts.

    The names and hashes of those are in memory, so walking them is faster than a thread switch.
    """
    if all(
        isinstance(tree, SpooledTree) and tree.name_count <= _SMALL_TREE_NAMES for tree in trees
    ):
        return work(*args)
    return await in_thread(work, *args)


@dataclass(slots=True)
class BuildState:
    """The shared state of one running build."""

    ports: BuildPorts
    options: BuildOptions
    scratch: Path
    context: SpooledTree
    stages: tuple[Stage, ...]
    escape: str
    global_arguments: dict[str, str]
    cache: BuildCache
    consumed: set[str] = field(default_factory=set)
    """Build arguments that some ARG declared."""
    results: dict[int, asyncio.Task[Image | None]] = field(default_factory=dict)
    begin: Callable[[Stage, Emit], asyncio.Task[Image | None]] | None = None
    """A callback that starts an unplanned stage, which a base image's ONBUILD may name."""
    declared: dict[int, dict[str, str]] = field(default_factory=dict)
    """The build arguments of each finished stage, which the stages built on it inherit."""
    pulling: dict[str, asyncio.Lock] = field(default_factory=dict)
    held: ExitStack = field(default_factory=ExitStack)
    """The leases on the build's images, which protect them from pruning until it ends."""
    _numbers: int = 0
    finished: dict[int, Any] = field(default_factory=dict)
    """The final StageState of each finished stage."""
    resolved: dict[tuple[str, str], Image] = field(default_factory=dict)
    """The images found or pulled so far, by name and platform."""
    cache_images: list[Image] = field(default_factory=list)
    """The images of --cache-from."""
    client_directory: ClientDirectory | None = None
    """The source of `context`, if that is still empty when the build begins."""
    failed_line: int = 0
    """The Dockerfile line of the first instruction that failed."""
    steps: list[StepRecord] = field(default_factory=list)
    built_steps: dict[StepKey, Image] = field(default_factory=dict)
    """The results of the steps that this build has run, which its other stages share."""
    started_ns: int = field(default_factory=time.time_ns)

    @property
    def store(self) -> ImageStore:
        return self.ports.store

    def base_name(self, stage: Stage) -> str:
        """Return the image or stage that a stage's FROM names."""
        return expand(stage.base.image, self.global_arguments, self.escape)

    def platform_of(self, stage: Stage) -> str:
        """Return the platform that a stage asks for; "" means the host's."""
        platform = expand(stage.base.platform, self.global_arguments, self.escape)
        return platform or self.options.platform

    def display_name(self, name: str) -> str:
        """Return an image's full name, or the name of the context that replaces it."""
        if self.context_image(name):
            return name
        try:
            return str(parse(name).with_default_tag())
        except InvalidParameter:
            return name

    def context_image(self, name: str) -> str | None:
        """Return the image that `--build-context` puts in the place of `name`, if any."""
        short = name.removeprefix("docker.io/").removeprefix("library/").removesuffix(":latest")
        return self.options.contexts.get(name) or self.options.contexts.get(short)

    def lease_image(self, image_id: str) -> bool:
        """Protect an image from pruning until the build ends; return False if it is
        already gone.
        """
        self.held.enter_context(self.store.lease(image_id))  # waits for a prune under way
        return self.store.index.image(image_id) is not None

    def save_record(self, image: Image, tags: list[Reference]) -> None:
        """Store what the build read, and why it missed the cache, under each tag. Blocks."""
        index, options = self.store.index, self.options
        names = [(tag.name, tag.tag) for tag in tags] or [("", "")]
        previous = json.loads(index.previous_build(*names[0], options.directory) or "{}")
        uses_cache = not (options.no_cache or options.no_cache_stages or options.cache_from)
        earlier = [StepRecord(**step) for step in previous.get("steps", ())]
        dockerfile = self.context.find(options.dockerfile)
        record = {
            "image": image.id,
            "directory": options.directory,
            "dockerfile": options.dockerfile,
            "dockerfile_digest": self.context.digest(dockerfile) if dockerfile else "",
            "started_ns": self.started_ns,
            "steps": [vars(step) for step in self.steps],
            "cache_misses": cache_misses(self.steps, earlier) if uses_cache else [],
        }
        for name, tag in names:
            index.record_build(name, tag, image.id, options.directory, json.dumps(record))

    def result_of(self, stage: Stage, emit: Emit) -> asyncio.Task[Image | None]:
        """Return the task that builds a stage; if it starts only now, `emit` gets its output."""
        if stage.number not in self.results:
            assert self.begin is not None
            self.results[stage.number] = self.begin(stage, emit)
        return self.results[stage.number]

    def time_ns(self) -> int:
        """Return the timestamp for the current step: SOURCE_DATE_EPOCH, or now."""
        epoch = self.options.epoch_s
        return self.store.now_ns() if epoch is None else epoch * 1_000_000_000

    @property
    def clamp_ns(self) -> int | None:
        epoch = self.options.epoch_s
        return None if epoch is None else epoch * 1_000_000_000

    def make_step_dir(self) -> Path:
        """Create a directory that is removed when the build ends."""
        self._numbers += 1
        path = self.scratch / f"step-{self._numbers}"
        path.mkdir(mode=0o700)
        return path

    def tree(self, image: Image | None) -> UnionTree:
        """Open the tree of an image; None means `scratch`."""
        paths = self.store.layer_paths(image)[::-1] if image is not None else []
        if not paths:
            empty = self.scratch / "empty"
            empty.mkdir(exist_ok=True)
            paths = [empty]
        return UnionTree(paths)

    async def image(self, reference: str, platform: str, emit: Emit) -> Image:
        """Return a leased image by name, pulling it if it is missing or --pull is set."""
        if (reference, platform) not in self.resolved:
            name = self.context_image(reference) or reference
            image = await self._find_or_pull(name, platform, emit)
            if not self.lease_image(image.id):  # pruned in the meantime
                image = await self._find_or_pull(name, platform, emit)
                self.lease_image(image.id)
            self.resolved[reference, platform] = image
        return self.resolved[reference, platform]

    async def _find_or_pull(self, reference: str, platform: str, emit: Emit) -> Image:
        from labkit.host.image.registry.pull_options import PullOptions

        # Stages run concurrently; those with the same base share one pull.
        async with self.pulling.setdefault(reference, asyncio.Lock()):
            try:
                image = self.store.get(reference)
                # An ID is not a name under which --pull could find a newer image.
                if not self.options.pull or not image.repo_tags or reference == image.id:
                    return require_platform(image, reference, platform)
            except NotFound:
                pass
            options = PullOptions(platform=platform)
            auth = await self._credentials(reference)
            if auth:
                from labkit.host.image.registry.credentials import options_from_auth

                options = replace(options, registry=options_from_auth(auth))
            async for line in self.ports.pull(self.store, reference, options=options):
                await emit(line)
            image = await in_thread(self.store.get, reference)
            return require_platform(image, reference, platform)

    async def secret(self, name: str) -> bytes | None:
        """Return a secret of `--secret`, or None if the build has none of that name."""
        session = self.options.session
        return await session.secret(name) if session else self.options.secrets.get(name)

    async def _credentials(self, reference: str) -> dict[str, Any]:
        domain = parse(reference).domain
        if self.options.session:
            return await self.options.session.credentials(domain)
        keys = (_DOCKER_HUB,) if domain == DEFAULT_DOMAIN else (domain, f"https://{domain}")
        return next((dict(auth) for key in keys if (auth := self.options.registries.get(key))), {})


def owner_ids(tree: UnionTree, text: str, unknown: list[str] | None = None) -> tuple[int, int]:
    """Resolve `user[:group]` in the image; the default group is the user's primary one.

    As in BuildKit, an unknown user is root and an unknown group is left out. Such names are
    appended to `unknown`.
    """
    user, _, group = text.partition(":")
    uid = _lookup_id(tree, "etc/passwd", user)
    gid = _lookup_id(tree, "etc/group", group) if group else None
    if unknown is not None:
        unknown += [name for name, found in ((user, uid), (group, gid)) if name and found is None]
    if gid is None:
        gid = _lookup_id(tree, "etc/passwd", user, field=3)
    return uid or 0, gid or 0


def _lookup_id(tree: UnionTree, path: str, name: str, *, field: int = 2) -> int | None:
    if name.isdecimal() and len(name) < 11 and int(name) < 1 << 32:
        return int(name)
    if name == "root":
        return 0
    try:
        text = tree.union.read(path, 4 << 20).decode("utf-8", "replace")
    except OSError:
        raise InvalidParameter(
            f"cannot look up {name}: the image has no /{path}", hint="use a number instead"
        ) from None
    for line in text.splitlines():
        fields = line.split(":")
        if len(fields) > field and fields[0] == name and fields[field].isdecimal():
            return int(fields[field])
    return None


def download(url: str, folder: Path) -> Any:
    """Download an HTTP(S) URL through the environment's proxies; the default Fetcher."""
    import email.utils
    import urllib.error
    import urllib.request

    from labkit.base.network.http_body import iter_body
    from labkit.base.network.trust import open_url
    from labkit.host.image.builder.ports import Fetched

    target = folder / "download"
    try:
        request = urllib.request.Request(url, headers={"User-Agent": "labkit"})  # noqa: S310
        with open_url(request, timeout_s=60) as response, open(target, "wb") as file:
            file.writelines(iter_body(response))
            last_modified = response.headers.get("Last-Modified")
    except urllib.error.HTTPError as error:
        error.close()  # the error is also the open response
        raise InvalidParameter(
            f"failed to GET {url} with status {error.code} {error.reason}"
        ) from None
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", error)
        raise InvalidParameter(f"failed to GET {url}: {reason}") from None
    modified = 0
    if last_modified:
        try:
            modified = (
                int(email.utils.parsedate_to_datetime(last_modified).timestamp()) * 1_000_000_000
            )
        except (TypeError, ValueError, OverflowError):
            modified = 0
    os.chmod(target, 0o600)
    return Fetched(target, modified)
