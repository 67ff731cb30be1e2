"""The directories of a lab's state and sockets: `LABKIT_HOME` and `LABKIT_RUN`.

Only `prepare` creates them. It checks owner and mode, because another user who owned the run
directory would control the Docker socket.
"""

from __future__ import annotations

import json
import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.variables import ENVIRONMENT

MAX_SOCKET_PATH = 107  # sun_path holds 108 bytes with its final NUL (unix(7))
WRITABLE_RUN = ".clients"
"""The directory that a sandbox adds to `run`, the rest of which is read-only for its clients."""
LESSON_RECORD = "lesson.json"
"""The file that makes a home the lab of a lesson (`lesson_labs.py`)."""


@dataclass(frozen=True, slots=True)
class LabPaths:
    """The directories of one lab: `home` holds all state, `run` the sockets and PID files."""

    home: Path
    run: Path

    @classmethod
    def from_environment(cls, variables: Mapping[str, str] = ENVIRONMENT) -> LabPaths:
        """Read LABKIT_HOME and LABKIT_RUN, falling back to the documented defaults."""
        home = variables.get("LABKIT_HOME")
        run = variables.get("LABKIT_RUN")
        if os.geteuid() == 0:
            default_home, default_run = Path("/var/lib/labkit"), Path("/run/labkit")
        else:
            data = variables.get("XDG_DATA_HOME") or os.path.expanduser("~/.local/share")
            runtime = variables.get("XDG_RUNTIME_DIR")
            default_home = Path(data) / "labkit"
            default_run = (
                Path(runtime) / "labkit" if runtime else Path(f"/tmp/labkit-{os.geteuid()}")  # noqa: S108 - owner and mode are checked by prepare()
            )
        paths = cls(
            Path(os.path.abspath(home)) if home else default_home,
            Path(os.path.abspath(run)) if run else default_run,
        )
        # A second lab (LABKIT_HOME elsewhere) must not share the first one's sockets.
        if home and not run and paths.home != default_home:
            return cls(paths.home, default_run.with_name(f"{default_run.name}-{paths.instance}"))
        return paths

    @property
    def instance(self) -> str:
        """Eight hexadecimal digits that distinguish this lab's cgroups and links from others."""
        import hashlib  # loads OpenSSL, which most commands do not need

        return hashlib.sha256(os.fsencode(self.home)).hexdigest()[:8]

    @property
    def own(self) -> LabPaths:
        """The learner's lab, which holds what belongs to the person: this, unless a lesson's."""
        if self.home.parent.name != "lessons":
            return self
        if self.run.name == self.instance:  # also after a reset under an open notebook
            return LabPaths(self.home.parents[1], self.run.parent)
        record = self.home / LESSON_RECORD
        if not os.path.exists(record):
            return self
        try:
            run = Path(json.loads(record.read_bytes())["own_run"])
        except (OSError, ValueError, KeyError, TypeError):
            run = self.run.parent
        return LabPaths(self.home.parents[1], run)

    @property
    def lessons(self) -> Path:
        """The directory with the homes of the lessons' labs."""
        return self.home / "lessons"

    @property
    def image_cache(self) -> Path:
        """The directory with the images that all of the learner's labs share."""
        return self.own.home / "image-cache"

    def lesson(self, name: str) -> LabPaths:
        """Return the directories of a lesson's lab below this one."""
        home = self.lessons / name
        instance = LabPaths(home, self.run).instance
        run = self.run / instance
        if not _has_room_for_sockets(run):
            run = Path(f"/tmp/labkit-{os.geteuid()}-{instance}")  # noqa: S108 - see prepare()
        return LabPaths(home, run)

    @property
    def separate(self) -> LabPaths:
        """The second lab that `%lab separate` creates beside this one."""
        return LabPaths(Path(f"{self.home}-separate"), Path(f"{self.run}-2"))

    @property
    def docker_socket(self) -> Path:
        """The socket of the default host's Docker Engine API."""
        return self.run / "docker.sock"

    @property
    def lab_socket(self) -> Path:
        """The socket of labkit's own API (views, boxes, status); never mounted in a container."""
        return self.run / "labkit.sock"

    @property
    def pid_file(self) -> Path:
        """The JSON file with the daemon's PID and start time."""
        return self.run / "labkitd.pid"

    @property
    def starting_lock(self) -> Path:
        """The lock that a client holds while it starts the daemon, so that only one starts."""
        return self.run / "starting.lock"

    @property
    def daemon_log(self) -> Path:
        return self.home / "labkitd.log"

    @property
    def client_state(self) -> Path:
        """The directory with what clients change while the lab runs, such as their context."""
        writable = self.run / WRITABLE_RUN
        return writable if os.path.isdir(writable) else self.run

    @property
    def kubeconfig(self) -> Path:
        return self.client_state / "kubeconfig"

    def host_data(self, node: str = "default") -> Path:
        """Return the directory that a lab host sees as /var/lib/docker."""
        return self.home / "hosts" / node / "docker"

    def prepare(self) -> None:
        """Create both directories with mode 0700, and claim them for the lab.

        Raises SystemFailure if a directory cannot be created or belongs to another user, or if
        socket paths beneath `run` would not fit into a socket address. Raises Conflict if the lab
        would overwrite a file that is there.
        """
        from labkit.base.lab.lab_files import HOME, RUN  # most commands find the lab running
        from labkit.base.network.host_socket import HOST_SOCKET_ENV

        if not _has_room_for_sockets(self.run):
            raise SystemFailure(
                f"cannot use {self.run} for sockets: the path is too long for a unix socket",
                hint="set LABKIT_RUN to a shorter path, for example /tmp/lab",
            )
        own = self.own
        # In the lab's own kernel this process has ID 0, and the host's side has checked the owner.
        if own != self and HOST_SOCKET_ENV not in ENVIRONMENT:
            own.prepare_for_lessons()
        for directory, layout in ((self.home, HOME), (self.run, RUN)):
            try:
                directory.mkdir(mode=0o700, parents=True, exist_ok=True)
                status = directory.lstat()
            except OSError as error:
                raise SystemFailure(
                    f"cannot create {directory}: {error.strerror}",
                    hint="set LABKIT_HOME and LABKIT_RUN to directories that you can write to",
                ) from error
            if not stat.S_ISDIR(status.st_mode) or status.st_uid != os.geteuid():
                raise SystemFailure(
                    f"refusing {directory}: it is not a directory owned by you",
                    hint="remove it, or set LABKIT_HOME and LABKIT_RUN elsewhere",
                )
            with suppress(OSError):  # a lab on a full disk must still start and stop
                layout.claim(directory)
            if stat.S_IMODE(status.st_mode) & 0o077:
                directory.chmod(0o700)
        if own != self:
            with suppress(OSError):  # `down` finds a lesson's lab by this file
                (self.home / LESSON_RECORD).touch(mode=0o600, exist_ok=False)

    def prepare_for_lessons(self) -> None:
        """Do what `prepare` does, unless the daemon has: it may share `run` with a group."""
        with suppress(OSError):
            if self.run.lstat().st_uid == os.geteuid() and self.pid_file.exists():
                return
        self.prepare()


def _has_room_for_sockets(run: Path) -> bool:
    return len(os.fsencode(run / "nodes" / ("n" * 32) / "docker.sock")) <= MAX_SOCKET_PATH
