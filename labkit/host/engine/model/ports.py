"""The interfaces of the engine's dependencies ("ports" as in ports and adapters).

The isolation package's Runtime and Shim implement them; images use the image package's classes
directly. Tests supply fakes.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.snapshots import Snapshotter
from labkit.host.isolation.cgroups.stats import CgroupStats
from labkit.host.isolation.spec import (
    ContainerSpec,
    HostNamespaces,
    IoSpec,
    ProcessSpec,
    ResourceLimits,
    Step,
)
from labkit.host.offline.pull import pull


@runtime_checkable
class ExitLike(Protocol):
    """The exit status of a process."""

    @property
    def code(self) -> int: ...
    @property
    def finished_at_ns(self) -> int: ...
    @property
    def oom_killed(self) -> bool: ...
    @property
    def error(self) -> str: ...
    @property
    def is_shared_oom(self) -> bool: ...


class ShimPort(Protocol):
    """A running process and the shim that owns it, like a containerd task."""

    @property
    def pid(self) -> int: ...
    @property
    def init_pid(self) -> int: ...
    @property
    def steps(self) -> tuple[Step, ...]: ...
    def lazy_steps(self) -> Callable[[], tuple[Step, ...]]: ...
    @property
    def started_at_ns(self) -> int: ...
    async def wait(self) -> ExitLike: ...
    def poll_exit(self) -> ExitLike | None: ...
    async def attach(
        self, *, stdin: bool, stdout: bool, stderr: bool
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]: ...
    async def release(self) -> None: ...
    async def signal(self, number: int) -> None: ...
    async def resize(self, rows: int, columns: int) -> None: ...
    async def pause(self) -> None: ...
    async def resume(self) -> None: ...
    def pids(self) -> list[int]: ...
    def stats(self) -> CgroupStats: ...
    def oom_kills(self) -> int: ...
    async def update(self, limits: ResourceLimits) -> list[str]: ...
    async def cleanup(self) -> None: ...
    async def clear(self) -> None: ...
    async def wait_unmounted(self) -> None: ...
    def detach(self) -> None: ...


class GroupPort(Protocol):
    """One control group."""

    def remove(self) -> bool: ...


class GroupsPort(Protocol):
    """The control groups of a lab, its boxes' included."""

    def names(self) -> list[str]: ...
    def open(self, name: str) -> GroupPort: ...
    def warnings_for(self, limits: ResourceLimits) -> list[str]: ...
    def ensure_parent(self, name: str, limits: ResourceLimits) -> None: ...


class RuntimePort(Protocol):
    """A container runtime, which starts processes and recovers those started earlier."""

    @property
    def cgroups(self) -> GroupsPort: ...

    async def start(
        self,
        spec: ContainerSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
        connect: Callable[[int], Awaitable[None]] | None = None,
    ) -> ShimPort: ...
    async def exec(
        self,
        container: ShimPort,
        process: ProcessSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
    ) -> ShimPort: ...
    def warnings_for(self, limits: ResourceLimits) -> list[str]: ...
    async def recover(self, directory: Path) -> ShimPort | ExitLike: ...


class AdditionalRuntimes(Protocol):
    """The OCI runtimes that are installed in addition to the default one."""

    def check(self, name: str) -> None: ...
    def names(self) -> dict[str, dict[str, Any]]: ...
    def get(self, name: str) -> RuntimePort: ...


class ProbeLike(Protocol):
    """The capabilities of this machine, as detected by the isolation probe."""

    @property
    def mode(self) -> str: ...
    @property
    def cgroup(self) -> str: ...
    @property
    def controllers(self) -> Iterable[str]: ...
    @property
    def overlay(self) -> bool: ...


class PullFunction(Protocol):
    """A function that pulls an image into `store` and yields progress messages."""

    def __call__(
        self, store: ImageStore, reference: str, *, options: PullOptions
    ) -> AsyncIterator[dict[str, Any]]: ...


@dataclass(frozen=True, slots=True)
class Ports:
    """The dependencies of one host's engine."""

    runtime: RuntimePort
    images: ImageStore
    snapshots: Snapshotter
    host: HostNamespaces | None
    """The lab host's namespaces; None in hollow mode and in unit tests of the engine."""
    probe: ProbeLike
    pull: PullFunction = pull
    runtimes: AdditionalRuntimes | None = None
    """The additional runtimes, or None to offer only the default one."""
    publish_on: tuple[str, ...] = ("127.0.0.1", "::1")
    """The machine's addresses on which published ports listen; empty on a simulated node."""
    index_certificate: Callable[[], bytes] | None = None
    """Returns the CA certificate of the lab's package index; None on a host without an index."""
