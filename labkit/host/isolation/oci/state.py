"""The container state that is stored between `labkit-oci` commands (runtime.md, state).

ROOT/ID contains state.json, the configuration from `create`, and, until the process is started, the
socket on which it waits. Whether the process is running is read from the kernel each time.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import time
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, NotFound, SystemFailure
from labkit.base.files.stored_file import lock_file, replace_file

CREATING, CREATED, RUNNING, PAUSED, STOPPED = "creating", "created", "running", "paused", "stopped"
_NAME = re.compile(r"[\w+.-]+\Z", re.ASCII)
_NAME_MAX = 120


def default_root() -> str:
    """Return the default state directory: /run/labkit-oci, or labkit-oci in XDG_RUNTIME_DIR."""
    if os.geteuid() == 0 and not os.getenv("XDG_RUNTIME_DIR", "").startswith("/run/user/"):
        return "/run/labkit-oci"
    runtime = os.getenv("XDG_RUNTIME_DIR")
    return f"{runtime}/labkit-oci" if runtime else "/run/labkit-oci"


def start_time(pid: int) -> int:
    """Return a process's start time in ticks since boot; 0 if it does not exist or is a zombie."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
    except OSError:
        return 0
    # The fields after the command name start at 3, the state; 22 is the start time
    # (proc_pid_stat(5)).
    return 0 if fields[0] in (b"Z", b"X") else int(fields[19])


def _check_name(name: str) -> None:
    if not _NAME.match(name) or name in (".", "..") or len(name) > _NAME_MAX:
        raise InvalidParameter(f"invalid container ID format: {name}")


class ContainerRecord:
    """The stored state of one container. `data` is the content of state.json."""

    def __init__(self, root: str, name: str, data: dict[str, Any]) -> None:
        self.root = root
        self.name = name
        self.data = data

    @property
    def folder(self) -> str:
        return f"{self.root}/{self.name}"

    @property
    def pid(self) -> int:
        """The PID of the container's init process; 0 if it has exited or was never started."""
        pid, started = int(self.data.get("pid") or 0), int(self.data.get("pid_start") or 0)
        return pid if pid and started and start_time(pid) == started else 0

    @property
    def awaits_start(self) -> bool:
        return os.path.exists(f"{self.folder}/start.sock")

    def status(self) -> str:
        """Return the container's status: one of the specification's states, or `paused`."""
        if not self.data.get("pid"):
            # `create` is still running, or died before it finished.
            return CREATING if start_time(int(self.data.get("maker") or 0)) else STOPPED
        if not self.pid:
            return STOPPED
        if self.awaits_start:
            return CREATED
        from labkit.host.isolation.oci.cgroups import is_frozen

        return PAUSED if is_frozen(self.data.get("groups") or {}) else RUNNING

    def config(self) -> dict[str, Any]:
        """Return the configuration that the container was created with."""
        with open(f"{self.folder}/config.json", "rb") as file:
            config: dict[str, Any] = json.loads(file.read())
            return config

    def save(self) -> None:
        """Write state.json atomically."""
        path = f"{self.folder}/state.json"
        replace_file(path, json.dumps(self.data), mode=0o644, durable=False, follow_symlinks=False)

    def state(self, status: str | None = None) -> dict[str, Any]:
        """Return the state document that hooks receive on stdin (runtime.md)."""
        current_status = status or self.status()
        state: dict[str, Any] = {
            "ociVersion": self.data["ociVersion"],
            "id": self.name,
            "status": current_status,
            "pid": 0 if current_status == STOPPED else int(self.data.get("pid") or 0),
            "bundle": self.data["bundle"],
        }
        if self.data.get("annotations"):
            state["annotations"] = self.data["annotations"]
        return state

    def remove(self) -> None:
        """Remove the container's state directory."""
        for directory in (f"{self.folder}/exec", self.folder):
            with contextlib.suppress(OSError):
                for name in os.listdir(directory):
                    os.unlink(f"{directory}/{name}")
            with contextlib.suppress(OSError):
                os.rmdir(directory)

    @contextlib.contextmanager
    def locked(self) -> Any:
        """Lock the container, so that only one command at a time operates on it."""
        handle = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            lock_file(handle)
            yield
        finally:
            os.close(handle)


def new_record(root: str, name: str, data: dict[str, Any]) -> ContainerRecord:
    """Create the record of a new container. Raises Conflict if the name is in use."""
    _check_name(name)
    try:
        os.makedirs(root, mode=0o711, exist_ok=True)
        os.mkdir(f"{root}/{name}", 0o700)
    except FileExistsError:
        raise Conflict("container with given ID already exists") from None
    except OSError as error:
        raise SystemFailure(
            f"cannot store state in {root}: {(error.strerror or '').lower()}",
            hint="choose another directory with --root",
        ) from error
    record = ContainerRecord(root, name, data)
    data["maker"] = os.getpid()
    data["created"] = _now()
    record.save()
    return record


def _now() -> str:
    seconds, nanoseconds = divmod(time.time_ns(), 1_000_000_000)
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{nanoseconds:09d}Z"


def open_record(root: str, name: str) -> ContainerRecord:
    """Load a container's record by name. Raises NotFound."""
    _check_name(name)
    for _ in range(50):
        try:
            with open(f"{root}/{name}/state.json", "rb") as file:
                return ContainerRecord(root, name, json.loads(file.read()))
        except FileNotFoundError:
            if not os.path.isdir(f"{root}/{name}"):
                break
            time.sleep(0.002)  # it is being created right now
        except ValueError as error:
            raise SystemFailure(f"state of container {name} cannot be read: {error}") from error
    raise NotFound("container does not exist")


def records(root: str) -> list[ContainerRecord]:
    """Return the records of all containers, sorted by name."""
    loaded = []
    with contextlib.suppress(FileNotFoundError):
        for name in sorted(os.listdir(root)):
            if _NAME.match(name) and os.path.exists(f"{root}/{name}/state.json"):
                with contextlib.suppress(NotFound):
                    loaded.append(open_record(root, name))
    return loaded
