"""The options of a build, and the interfaces through which it runs commands and downloads."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.host.image.builder.source_trees import SpooledTree
from labkit.host.image.model import Image
from labkit.host.isolation.spec import RootSpec

Output = Callable[[bytes, bool], Awaitable[None]]
"""A callback that receives a chunk of output, and whether it came from stderr."""


@dataclass(frozen=True, slots=True)
class SecretFile:
    """The file of a secret mount, which the Runner keeps off the disk."""

    content: bytes = field(repr=False)
    uid: int
    gid: int
    mode: int


@dataclass(frozen=True, slots=True)
class BuildMount:
    """A mount for one RUN: a `bind` of the file or directory `source`, a `tmpfs` or a `secret`."""

    kind: str
    target: str
    source: Path | None = None
    readonly: bool = False
    options: str = ""
    secret: SecretFile | None = None


@dataclass(frozen=True, slots=True)
class RunRequest:
    """Everything needed for one RUN; the writable layer of container `id` already exists."""

    id: str
    image: Image
    config: Mapping[str, Any]
    args: tuple[str, ...]
    env: tuple[str, ...]
    root: RootSpec
    mounts: tuple[BuildMount, ...] = ()
    network: str = "default"
    host_config: Mapping[str, Any] = field(default_factory=dict)


class Runner(Protocol):
    """The interface for running a RUN command in a container."""

    async def run(self, request: RunRequest, output: Output) -> int:
        """Run the command and return its exit code.

        No process is left when it returns, raises or is cancelled. Raises StartFailure if the
        command cannot be started.
        """

    async def keep(self, request: RunRequest, code: int, labels: Mapping[str, str]) -> None:
        """Keep a command's container and writable layer for inspection.

        The container also gets the build's labels, so that the user can find it.
        """


@dataclass(frozen=True, slots=True)
class Fetched:
    """A downloaded file in the scratch directory, with its Last-Modified time (0 if unknown)."""

    path: Path
    modified_ns: int = 0


Fetcher = Callable[[str, Path], Fetched]
"""A blocking function that downloads a URL into a directory. Raises InvalidParameter."""

Puller = Callable[..., AsyncIterator[dict[str, Any]]]
"""A function like labkit.host.offline.pull: `pull(store, reference, options=PullOptions(…))`."""


class ClientSession(Protocol):
    """A client that stays connected during the build, and answers when a step needs something."""

    async def secret(self, name: str) -> bytes | None: ...
    async def credentials(self, domain: str) -> dict[str, str]: ...
    async def has_ssh_agent(self, name: str) -> bool: ...


@dataclass(frozen=True, slots=True)
class ClientDirectory:
    """A build context that is still on the client's machine."""

    ignore_rules: IgnoreRules
    load: Callable[[SpooledTree, Sequence[str]], Awaitable[int]]
    """Adds the files that match some patterns, or else all, to a tree. Returns the bytes sent."""


@dataclass(frozen=True, slots=True)
class BuildOptions:
    """The query of `POST /build`, or the attributes of BuildKit's Solve."""

    dockerfile: str = "Dockerfile"
    dockerfile_content: bytes | None = None
    """The Dockerfile itself, if it was sent apart from the context."""
    remote: str = ""
    """A URL or git repository that provides the context instead of the request body."""
    tags: Sequence[str] = ()
    arguments: Mapping[str, str | None] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)
    target: str = ""
    no_cache: bool = False
    pull: bool = False
    quiet: bool = False
    platform: str = ""
    cache_from: Sequence[str] = ()
    network: str = "default"
    host_config: Mapping[str, Any] = field(default_factory=dict)
    """The resource limits and extra hosts for RUN, in the format of a HostConfig."""
    secrets: Mapping[str, bytes] = field(default_factory=dict)
    registries: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """Credentials by registry, from the X-Registry-Config header."""
    session: ClientSession | None = None
    """The source of secrets and credentials, in the place of `secrets` and `registries`."""
    force_rm: bool = False
    """True if the container of a failed RUN is removed too (`--force-rm`)."""
    is_tidy: bool = True
    """True if the container of a successful RUN is removed (`--rm`)."""
    epoch_s: int | None = None
    """SOURCE_DATE_EPOCH: the upper limit for all timestamps in the image."""
    buildkit: bool = False
    """True for BuildKit's steps, checks, cache rules and history, instead of the classic ones."""
    check_only: bool = False
    shows_checks: bool = False
    """True if the classic stream includes the warnings of the build checks."""
    contexts: Mapping[str, str] = field(default_factory=dict)
    """The images that replace stages and images of these names (`--build-context`)."""
    no_cache_stages: Sequence[str] = ()
    directory: str = ""
    """The context's path on the client's machine, if the client names it."""
    offer: str = ""
    """The name of the ContextCache's offer that completes the archive, if the client took one."""
