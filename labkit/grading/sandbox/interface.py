"""The interface of the grader's sandboxes, on the machine's kernel or in User-Mode Linux."""

from __future__ import annotations

import contextlib
import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Protocol, TypedDict

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client import Client
from labkit.client.engine_api import EngineApi
from labkit.client.packages import cache_packages
from labkit.client.selection import Selection
from labkit.grading.sandbox.session import CellOutcome
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.controller_proxy import remote_controller
from labkit.lessons.checks.state.world import World
from labkit.records.course.notebook_file import Attachment
from labkit.records.labs.incident_records import VariantRecord


class SandboxState(TypedDict, total=False):
    """The health of a sandbox after a replay."""

    daemon: int | None
    """The exit code of the lab's daemon, or None while it runs."""
    shell: int | None
    """The same for the process that runs the cells."""
    disk_free: int
    """The free bytes of the fullest file system."""
    oom: int
    """How often the memory limit was hit."""
    pids: int
    """How often the limit on processes was hit."""
    lacked_kustomize: bool
    """Whether a command failed because the machine has no Kustomize."""


class Shell(Protocol):
    """The shell of a sandbox. `ShellSession` describes the methods."""

    @property
    def trips(self) -> list[tuple[str, str]]: ...

    def run(
        self, source: str, timeout_s: float | None, on_check: Callable[[], None] = ...
    ) -> CellOutcome: ...

    def decide(self, request: dict[str, Any], timeout_s: float) -> dict[str, Any]: ...


class BaseLab(ABC):
    """A running sandbox. `session` runs cells, `world` inspects it and `close` destroys it.

    `Lab` describes the abstract methods.
    """

    session: Shell
    limits: Limits
    has_daemon: bool
    directory: Path
    time_factor: ClassVar[float] = 1.0
    """The factor by which waits must be longer than on the machine's kernel."""

    @property
    @abstractmethod
    def sockets(self) -> Sequence[str]:
        """The paths of a ready lab's Docker socket and lab socket, which it cannot redirect."""

    @abstractmethod
    def wait_ready(self, timeout_s: float = ...) -> None: ...

    @abstractmethod
    def daemon_pid(self) -> int: ...

    @abstractmethod
    def shut_down(self, timeout_s: float = ...) -> None: ...

    @abstractmethod
    def answers(self) -> dict[str, Any]: ...

    @abstractmethod
    def state(self) -> SandboxState: ...

    @abstractmethod
    def close(self) -> list[str]: ...

    def clients(self, timeout_s: float = 20.0) -> tuple[BoundedHttpClient, BoundedHttpClient]:
        """Return clients of the lab host's Docker API and of the lab's own API."""
        if self.has_daemon and not self.sockets:
            raise Unavailable("the lab of this submission is not running")
        # Without a daemon, an invalid path makes a check's request fail.
        docker, lab = self.sockets or ("/proc/self/fd/-1",) * 2
        timeout_s *= self.time_factor
        return (
            BoundedHttpClient(partial(connect_unix, docker), timeout_s=timeout_s),
            BoundedHttpClient(partial(connect_unix, lab), timeout_s=timeout_s),
        )

    def world(
        self,
        *,
        seed: int = 0,
        variants: Mapping[str, VariantRecord] | None = None,
        exercise: Path | None = None,
    ) -> World:
        """Return the lab as checks see it, with the student's recorded answers."""
        return World(
            *self.clients(),
            answers=self.answers(),
            seed=seed,
            controller=lambda name: remote_controller(
                name, self.session.decide, self.limits.cell_s
            ),
            directory=self.directory,
            variants=variants or {},
            exercise=exercise,
        )

    def pull(self, reference: str, *, deadline_s: float) -> str:
        """Pull an image into this lab. Return the error message, or "" on success."""
        parsed = parse(reference).with_default_tag()
        name, tag = parsed.familiar_name, parsed.digest or parsed.tag
        api = BoundedHttpClient(
            partial(connect_unix, self.sockets[0]),
            timeout_s=deadline_s,
            deadline_s=deadline_s,
        )
        try:
            raw = api.read("POST", "/images/create", query={"fromImage": name, "tag": tag})
        except LabkitError as error:
            return error.message
        for line in raw.decode("utf-8", "replace").splitlines():
            try:
                message = json.loads(line)
            except ValueError:
                continue
            if isinstance(message, dict) and message.get("error"):
                return str(message["error"])
        return ""

    def take(self, reference: str, own: Client) -> bool:
        """Copy an image from the instructor's own lab. Raises LabkitError."""
        with own.open("GET", f"/images/{reference}/get") as saved:
            return self.load(saved.chunks(), own.selection.paths)

    def load(self, archive: Iterator[bytes], own: LabPaths) -> bool:
        """Load the output of `docker save` and return whether that worked. Raises LabkitError."""
        here = Client(Selection(own), f"unix://{self.sockets[0]}")
        try:
            messages = list(here.stream("POST", "/images/load", body=archive))
        finally:
            here.close()
        return not any(message.get("error") for message in messages)

    def unpack(self, references: Sequence[str], *, deadline_s: float) -> None:
        """Unpack images of which the store has kept only the archives. Raises LabkitError."""
        connect = partial(connect_unix, self.sockets[1])
        api = BoundedHttpClient(connect, timeout_s=deadline_s, deadline_s=deadline_s)
        api.post("/v1/images/unpack", {"images": references})

    def install(self, image: str, command: str, own: LabPaths) -> None:
        """Run a command that installs packages, to have them cached. Raises LabkitError."""
        with contextlib.closing(EngineApi(Selection(own), f"unix://{self.sockets[0]}")) as engine:
            cache_packages(engine, image, command)


class BaseLabFactory(ABC):
    """A factory for labs that share an image store. `LabFactory` describes the abstract methods."""

    user: Selection
    """The lab from which images and packages are copied, and the logins that fetch them."""
    id_base: int | None
    in_own_kernel = False
    _images: Path

    @property
    def taken(self) -> Path:
        """Return the file that records the IDs of images copied from the instructor's lab."""
        return self._images / "taken.json"

    @property
    @abstractmethod
    def has_user_ids(self) -> bool: ...

    @property
    @abstractmethod
    def controllers(self) -> frozenset[str]: ...

    @abstractmethod
    def warm_up(self) -> None: ...

    @abstractmethod
    def open(
        self,
        exercise: Exercise,
        *,
        limits: Limits | None = None,
        prepare_images: bool = False,
        attachments: Sequence[Attachment] = (),
        cancelled: Callable[[], bool] = lambda: False,
    ) -> BaseLab: ...
