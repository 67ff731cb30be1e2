"""The client of a testbed, the throwaway host on which a learner's container runtime runs.

Its other end is `daemon/testbed/`, which reports what the kernel shows and judges nothing.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Literal

from labkit.base.dockerapi.digests import digest_of
from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.lessons.checks.state.errors import CannotJudge, Missing, NotGradableHere
from labkit.lessons.checks.state.program import Program, ProgramTimeout
from labkit.lessons.checks.state.world import World
from labkit.lessons.checks.testbed_images import LayeredImage

FILE = "mydocker.py"
_BASE_IMAGE = "busybox:1.38"
_LIMIT_S = 5.0
_RESPONSE_TIMEOUT_S = 90.0


@dataclass(frozen=True)
class JobState:
    """A command on the testbed after a wait. `status` is negative if a signal has killed it."""

    pid: int
    state: Literal["exited", "started", "sleeping", "computing"]
    status: int | None
    output: str
    command_pid: int
    """The process that the wait was for, or 0."""


@dataclass(frozen=True)
class ProcessInfo:
    """What the kernel shows about a process."""

    namespaces: dict[str, int]
    inner_pid: int
    hostname: str
    mounts: list[list[str]]
    """The target, type and options of each mount."""
    is_namespace_root: bool
    """Whether its root directory is that of its mount namespace, unlike after a chroot."""
    is_in_root: bool
    """Whether its working directory is below its root directory."""
    has_own_proc: bool
    has_devices: bool
    files: dict[str, str]
    """The digests of the files below the requested directory, and "" for other entries."""
    links: dict[str, JsonDict]
    gateway: str
    limits: dict[str, int | None]
    shared_mounts: Sequence[str] = ()
    """The targets of the mounts that pass mounts and unmounts on to their copies."""
    subnets: Sequence[str] = ()
    """The networks that it reaches without a gateway, such as 10.77.0.0/24."""


@contextmanager
def open_testbed(world: World) -> Iterator[Testbed]:
    """Yield a new testbed with the learner's file. All that runs there ends with the block."""
    with world.start(FILE, "-P", "-m", "labkit.daemon.testbed", FILE, privileged=True) as program:
        try:
            base = LayeredImage.from_archive(world.saved_image(_BASE_IMAGE))
        except Missing:
            raise CannotJudge(
                f"the lab lacks the image {_BASE_IMAGE}",
                hint=f"docker pull {shlex.quote(_BASE_IMAGE)}",
            ) from None
        yield Testbed(program, base)


class Testbed:
    """A running testbed. `base` is an image with a shell, on which to build others."""

    def __init__(self, program: Program, base: LayeredImage) -> None:
        self._program = program
        self.base = base
        try:
            setup = program.receive(_RESPONSE_TIMEOUT_S)
        except Missing as error:  # none of the learner's code has run yet
            raise CannotJudge(f"the testbed did not start: {error.found}") from None
        self.host_pid: int = setup["host_pid"]
        """An ordinary process of the testbed, with which to compare a container."""
        self._problems: dict[str, str] = setup["problems"]

    def require(self, *features: str) -> None:
        """Raise NotGradableHere if the machine lacks one of `overlay`, `cgroups` and `network`."""
        for feature in features:
            if feature not in self._problems:
                known = ", ".join(self._problems)
                raise InvalidParameter(f"unknown need {feature!r}", hint=f"a list of: {known}")
            if problem := self._problems[feature]:
                raise NotGradableHere(problem)

    def push(self, reference: str, image: LayeredImage, *, damaged: bytes = b"") -> None:
        """Put an image into the registry, with one bit changed in its blob `damaged`."""
        blobs = {}
        for blob in (image.config, *image.layers):
            content = bytearray(blob)
            if blob == damaged:
                content[4] ^= 1  # in gzip's time or a JSON key, so that only the digest shows it
            blobs[digest_of(blob)] = base64.b64encode(content).decode()
        self._request("push", reference, image.manifest, blobs)

    def start(self, argv: Sequence[str]) -> int:
        """Start a command, and return its PID."""
        return int(self._request("start", argv))

    def wait(
        self, pid: int, *, command: str = "", limit_s: float = _LIMIT_S, idle_s: float = 2.5
    ) -> JobState:
        """Wait until a command exits, a process runs `command`, or all have slept for `idle_s`."""
        return JobState(**self._request("wait", pid, limit_s, idle_s, command))

    def kill(self, pid: int, signal_number: int) -> None:
        self._request("kill", pid, signal_number)

    def inspect(self, pid: int, directory: str = "/app") -> ProcessInfo:
        return ProcessInfo(**self._request("inspect", pid, directory))

    def cgroups(self) -> set[str]:
        return set(self._request("cgroups"))

    def is_reachable(self, address: str) -> bool:
        return bool(self._request("is_reachable", address))

    def _request(self, *request: object) -> Any:
        self._program.send(request)
        try:
            response = self._program.receive(_RESPONSE_TIMEOUT_S)
        except ProgramTimeout:
            raise CannotJudge("the testbed did not respond; the machine may be too busy") from None
        if "error" in response:
            raise Missing(
                f"{FILE} leaves the testbed's own files and processes alone",
                found=response["error"],
            )
        return response["result"]
