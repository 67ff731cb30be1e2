"""The directories and the lock file of a cluster's control process.

LABKIT_HOME/NAME/control.json: the entry point and options, while the cluster exists
LABKIT_HOME/NAME/control.lock: locked by the control process, and holds its PID
LABKIT_HOME/NAME/control.log: its log
LABKIT_RUN/NAME/NODE.sock: one for each manager, mode 0600
LABKIT_RUN/NAME/.presence: labkitd's heartbeat socket
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import Conflict, SystemFailure
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.paths import LabPaths
from labkit.base.source_identity import lab_identity
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.upgrade import CONTROL_VERSION, upgrade_control_record

CONTROL = ".control"
"""The pseudo manager name for the control process's own socket."""

_LOCK_WAIT_S = 15.0
_PAUSE_S = 0.02


class Holder(NamedTuple):
    """The process that has the lock. `version` is the identity of the source that it runs."""

    pid: int
    version: str


@dataclass(frozen=True, slots=True)
class ClusterDirectory:
    """The directories of the cluster `name`, such as swarm or kube."""

    paths: LabPaths
    name: str

    @property
    def home(self) -> Path:
        """The state directory."""
        return self.paths.home / self.name

    @property
    def run(self) -> Path:
        """The socket directory."""
        return self.paths.run / self.name

    @property
    def log(self) -> Path:
        """The control process's log file."""
        return self.home / "control.log"

    @property
    def presence(self) -> Path:
        """The socket for labkitd's heartbeats."""
        return self.run / ".presence"

    def socket(self, manager: str) -> Path:
        """Return the path of a manager's API socket."""
        return self.run / f"{manager}.sock"

    def prepare(self) -> None:
        """Create both directories with mode 0700."""
        for folder in (self.home, self.run):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)

    # -- record --------------------------------------------------

    @staticmethod
    def known(paths: LabPaths) -> list[str]:
        """Return the names of the lab's clusters."""
        return sorted(path.parent.name for path in paths.home.glob("*/control.json"))

    def record(self) -> JsonDict:
        """Return the stored entry point and options. Raises Conflict if they are unreadable."""
        path = self.home / "control.json"
        try:
            stored = upgrade_control_record(json.loads(path.read_text()), path)
            return {"serve": str(stored["serve"]), "options": dict(stored["options"])}
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Conflict(f"cannot read {path}: {error}") from None

    def remember(self, serve: str, options: JsonDict) -> None:
        """Store the entry point and options, so that the cluster restarts with the lab."""
        from labkit.daemon.controlplane.json_file import write_json

        record = {"version": CONTROL_VERSION, "serve": serve, "options": options}
        write_json(self.home / "control.json", record)

    def forget(self) -> None:
        """Disable automatic restarts and keep the cluster's state."""
        (self.home / "control.json").unlink(missing_ok=True)

    # -- lock --------------------------------------------------

    def take_lock(self) -> int:
        """Acquire the lock, waiting for an exiting holder, and return its descriptor.

        Raises Conflict if another control process keeps it.
        """
        lock = self._open_lock()
        if not lock_file(lock, timeout_s=_LOCK_WAIT_S):
            os.close(lock)
            raise Conflict(f"another process controls the {self.name} cluster already")
        os.ftruncate(lock, 0)
        os.pwrite(lock, json.dumps([os.getpid(), lab_identity()]).encode(), 0)
        return lock

    def has_lock_file(self, lock: int) -> bool:
        """Return whether the open file `lock` is still this cluster's lock file.

        It is not once the home has been removed, moved or replaced.
        """
        try:
            return os.path.samestat(os.fstat(lock), (self.home / "control.lock").stat())
        except (FileNotFoundError, NotADirectoryError):
            return False
        except OSError:
            return True  # an I/O error is no proof that the state is gone

    def holder(self) -> Holder | None:
        """Return the process that holds the lock, if any."""
        try:
            lock = self._open_lock()
        except SystemFailure:
            return None
        try:
            for _ in range(50):
                if lock_file(lock, timeout_s=0):
                    os.ftruncate(lock, 0)  # the previous holder has exited
                    return None
                with contextlib.suppress(ValueError, TypeError):
                    pid, version = json.loads(os.pread(lock, 200, 0))
                    return Holder(int(pid), str(version))
                time.sleep(_PAUSE_S)  # the holder has not written its PID yet
            return None
        finally:
            os.close(lock)

    def _open_lock(self) -> int:
        path = self.home / "control.lock"
        try:
            return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        except OSError as error:
            raise SystemFailure(f"cannot lock {path}: {error.strerror}") from error
