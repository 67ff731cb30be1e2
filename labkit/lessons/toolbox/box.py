"""A container built by hand, one kernel primitive at a time.

A `Box` is one small process on the lab host that performs one primitive per call. It exists
because the notebook's own process cannot play this part: it has threads, so unshare(2) refuses it
a user namespace, and pivot_root(2) would remove its own files from it. The daemon owns the
process; views and checks see it like any container.

    box = Box("mine")
    box.unshare("uts")
    box.sethostname("box")
    box.run("hostname")
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.client.selection import Selection
from labkit.lessons.cells.statuses import report_status

if TYPE_CHECKING:
    from labkit.client import LabClient


DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_MIN_MEMORY_BYTES = 1 << 20
_SETUP_OPS = ("unshare", "rootfs", "mount", "chroot", "pivot_root")
_GUARDED_OPS = ("run", "spawn", "mkdir", "write_file")


class BoxError(SystemFailure):
    """A system call failed in a box. `errno` is the error number; the hint suggests a fix."""

    def __init__(self, message: str, *, errno: int, hint: str | None = None) -> None:
        super().__init__(message, hint=hint)
        self.errno = errno

    def _render_traceback_(self) -> list[str]:
        """Return the lines that IPython shows instead of a traceback."""
        lines = [f"the kernel refused: {self.message}"]
        if self.hint:
            lines.append(f"try next: {self.hint}")
        return lines


class BoxSetupError(Conflict):
    """A step that confines the box has failed, so the box still works on the machine's files."""

    def _render_traceback_(self) -> list[str]:
        """Return the lines that IPython shows instead of a traceback."""
        return [self.message, f"try next: {self.hint}"]


class Output(str):
    """The output of a command in a box (stdout, then stderr), with its exit code.

    It is a string, so it can be searched, split and compared. As with a shell's `$(…)`, the final
    newline is stripped; `stdout` and `stderr` keep it.
    """

    __slots__ = ("exit_code", "stderr", "stdout")

    exit_code: int
    stdout: str
    stderr: str

    def __new__(cls, stdout: str, stderr: str, exit_code: int) -> Self:
        text = super().__new__(cls, (stdout + stderr).rstrip("\n"))
        text.stdout, text.stderr, text.exit_code = stdout, stderr, exit_code
        return text

    def __repr__(self) -> str:
        note = f"[exit code {self.exit_code}]" if self.exit_code else ""
        body = str(self)
        return f"{body}\n{note}" if body and note else body or note or "[no output]"


class Box:
    """One hand-built container. Use it as a context manager, or `close()` it when done."""

    def __init__(self, name: str = "box", *, client: LabClient | None = None) -> None:
        """Start the box's process: an ordinary process of the lab host, isolated in nothing yet.

        A box of the same name is closed first, so that a cell can be run again.
        """
        self._first_client = client if client is not None else connect()
        self.name = name
        self._rootfs_paths: list[str] = []
        self._failed_ops: set[str] = set()
        self._has_own_root = False
        labels = {}
        if (actor := self._client.selection.actor) and actor.chapter:
            labels["labkit.chapter"] = actor.chapter
        for other in self._client.json("GET", "/v1/boxes"):
            if other["name"] == name:
                self._client.json("DELETE", f"/v1/boxes/{other['id']}")
        created = self._client.json("POST", "/v1/boxes", body={"name": name, "labels": labels})
        self.id: str = created["id"]

    # -- the primitives ------------------------------------------------------------------------

    @property
    def _client(self) -> LabClient:
        """A client of the box's lab, for the owner and the cell that use the box now."""
        paths = self._first_client.selection.paths
        return self._first_client.with_selection(replace(Selection.from_environment(), paths=paths))  # noqa: TID251 - an entrance

    def unshare(self, *kinds: str) -> None:
        """Leave the namespaces of these kinds for new ones (unshare(2)).

        Kinds: mnt, pid, ipc, uts, net, cgroup, user. A new pid namespace is entered by the next
        child only, which is why the box forks here: its child is PID 1 and carries on as the box.
        """
        self._call("unshare", kinds=list(kinds))

    def sethostname(self, name: str) -> None:
        """Set the host name (sethostname(2)): of the machine, unless `uts` is unshared."""
        self._call("sethostname", name=name)

    def chroot(self, path: str) -> None:
        """Change the root directory to `path` (chroot(2)). This only hides files."""
        self._call("chroot", path=path)

    def chdir(self, path: str) -> None:
        """Change the working directory (chdir(2))."""
        self._call("chdir", path=path)

    def mkdir(self, path: str, mode: int = 0o755) -> None:
        """Create a directory and its parents."""
        self._call("mkdir", path=path, mode=mode)

    def write_file(self, path: str, text: str) -> None:
        """Write a small file, as the box sees the path."""
        self._call("write_file", path=path, text=text)

    def mount(
        self,
        source: str,
        target: str,
        fstype: str = "",
        *,
        flags: Sequence[str] = (),
        data: str = "",
    ) -> None:
        """Attach a file system (mount(2)). Flags: bind, rec, ro, nosuid, nodev, noexec, private."""
        self._call(
            "mount", source=source, target=target, fstype=fstype, flags=list(flags), data=data
        )

    def umount(self, target: str, *, detach: bool = False) -> None:
        """Unmount a file system (umount2(2)); `detach` unmounts lazily (MNT_DETACH)."""
        self._call("umount", target=target, detach=detach)

    def pivot_root(self, new_root: str, put_old: str = "") -> None:
        """Exchange the root file system itself (pivot_root(2)).

        The old one is detached, so that unlike after chroot nothing is left to climb back to;
        with `put_old`, a directory under `new_root`, it stays mounted there instead.
        """
        self._call("pivot_root", new_root=new_root, put_old=put_old)

    def lo_up(self) -> None:
        """Switch the loopback interface on; a new network namespace has it off."""
        self._call("lo_up")

    def map_ids(self, *, uid: int = 0, gid: int = 0) -> None:
        """Map `uid` and `gid` in the new user namespace to your own IDs (user_namespaces(7))."""
        self._call("map_ids", uid=uid, gid=gid)

    def cgroup(
        self, *, memory: str | int | None = None, pids: int | None = None, cpus: float | None = None
    ) -> None:
        """Put the box into a cgroup of its own with these limits (cgroups(7)).

        Prints a warning for each limit that this machine cannot enforce.
        """
        limits: dict[str, Any] = {}
        if memory is not None:
            size = limits["memory_bytes"] = parse_bytes(str(memory))
            if 0 < size < _MIN_MEMORY_BYTES:
                raise InvalidParameter(
                    f"a memory limit of {size} bytes would kill box {self.name}: the minimum is 1m",
                    hint="a number without a unit means bytes; the units are k, m and g",
                )
        if pids is not None:
            limits["pids"] = pids
        if cpus is not None:
            limits["nano_cpus"] = round(cpus * 1_000_000_000)
        for warning in self._call("cgroup", limits=limits).get("warnings", ()):
            print(f"WARNING: {warning}")

    # -- running something in it ---------------------------------------------------------------

    def run(
        self,
        command: str | Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        stdin: str = "",
        timeout_s: float = 20.0,
    ) -> Output:
        """Run a command in the box and wait for it. A string is split like a shell line.

        At most `timeout_s` seconds and a megabyte of output; a command that cannot be found ends
        with exit code 127, one killed by signal N with 128 + N, as in a shell. A line on stderr
        reports either limit.
        """
        argv = shlex.split(command) if isinstance(command, str) else list(command)
        environment = {"PATH": DEFAULT_PATH, "TERM": "dumb", **(env or {})}
        result = self._call("run", argv=argv, env=environment, stdin=stdin, timeout_s=timeout_s)
        report_status(command if isinstance(command, str) else " ".join(argv), result["exit_code"])
        return Output(result["stdout"], result["stderr"], result["exit_code"])

    def spawn(self, command: str | Sequence[str]) -> int:
        """Start a command in the background and return its PID on the host."""
        argv = shlex.split(command) if isinstance(command, str) else list(command)
        pid: int = self._call("spawn", argv=argv, env={"PATH": DEFAULT_PATH})["pid"]
        return pid

    def ps(self) -> Output:
        """List the processes in the box's own /proc, one per line.

        Host processes that the lab did not start are only counted: their command lines are private,
        and this output may be submitted for grading.
        """
        # `exec`, not a subshell: the list should show as little of the listing itself as it can.
        # Only `pid (command) state ppid` is printed: whole lines would fill the output limit.
        script = (
            'for f in /proc/[0-9]*/stat; do read -r line < "$f" || continue; '
            'set -- ${line##*) }; echo "${line%) *}) $1 $2"; done'
        )
        listing = self.run(["sh", "-c", f"exec 2>/dev/null; {script}"])
        if listing.stderr:
            raise SystemFailure(
                f"cannot list the processes of box {self.name}: {listing.stderr.strip()}",
                hint="the box needs a shell; on a busy machine, try again",
            )
        # The host's /proc lists processes by their PID in the outermost namespace.
        lab_pids = {entry["pids"][0] for entry in self._lab_processes()}
        whole_machine = not self.isolated()["pid"] or " (labkit-anchor" in listing
        lines, others = ["  PID  PPID COMMAND"], 0
        for line in listing.stdout.splitlines():
            pid, _, rest = line.partition(" (")
            command, _, fields = rest.rpartition(") ")
            if whole_machine and int(pid) not in lab_pids and pid != "1":
                others += 1
                continue
            lines.append(f"{int(pid):>5} {int(fields.split()[1]):>5} {command}")
        if others:
            lines.append(f"… and {others} other processes of this machine")
        if len(lines) == 1:
            lines.append("(nothing: no /proc is mounted here)")
        return Output("\n".join(lines) + "\n", "", 0)

    def _lab_processes(self) -> list[dict[str, Any]]:
        processes: list[dict[str, Any]] = self._client.json("GET", "/v1/views/namespaces")[
            "processes"
        ]
        return processes

    # -- looking at it from outside ------------------------------------------------------------

    def inspect(self) -> dict[str, Any]:
        """Return the box's namespaces, root and limits, as seen from the host."""
        details: dict[str, Any] = self._client.json("GET", f"/v1/boxes/{self.id}")
        return details

    @property
    def pid(self) -> int:
        """The box's PID on the host. It changes when the `pid` namespace is unshared."""
        return int(self.inspect()["pid"])

    def namespaces(self) -> dict[str, int]:
        """Return the inode numbers of /proc/PID/ns/*, by namespace kind."""
        inodes: dict[str, int] = self.inspect()["namespaces"]
        return inodes

    def isolated(self) -> dict[str, bool]:
        """Return, for each namespace kind, whether the box has its own instead of the host's."""
        details = self.inspect()
        host = details["host_namespaces"]
        return {kind: inode != host.get(kind) for kind, inode in details["namespaces"].items()}

    def limits(self) -> dict[str, Any]:
        """Return the box's cgroup limits and how often each was reached."""
        cgroup: dict[str, Any] = self.inspect()["cgroup"]
        return cgroup

    def rootfs(self, image: str = "busybox") -> str:
        """Create a private copy of an image's file tree and return its path on the lab host."""
        path: str = self._call("rootfs", image=image)["path"]
        self._rootfs_paths.append(path)
        return path

    def close(self) -> None:
        """Stop the box and all its processes."""
        try:
            self._client.json("DELETE", f"/v1/boxes/{self.id}")
        except NotFound:
            return

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        try:
            unshared = [kind for kind, isolated in self.isolated().items() if isolated]
        except LabkitError:
            return f"<Box {self.name!r}: closed>"
        return (
            f"<Box {self.name!r} pid {self.pid}: own "
            f"{', '.join(unshared) if unshared else 'nothing yet'}>"
        )

    def _repr_html_(self) -> str:
        from labkit.lessons.toolbox.tiles import tiles

        try:
            return tiles(self.name, self.namespaces(), self.isolated())
        except LabkitError:
            return f"<p>Box {self.name!r} is closed.</p>"

    def _is_in_rootfs(self, path: str) -> bool:
        normalized = PurePosixPath(os.path.normpath(path))
        return any(normalized.is_relative_to(rootfs) for rootfs in self._rootfs_paths)

    def _call(self, op: str, **args: Any) -> dict[str, Any]:
        """Run one operation, such as mount or chroot, in the hand-built container.

        Raises BoxError, or BoxSetupError after a failed setup step.

        A notebook goes on after a failed cell, and its later cells assume a confined box. Until the
        step is repeated successfully, only the box's copies of images may be changed.
        """
        is_in_rootfs = self._is_in_rootfs(str(args.get("path") or args.get("new_root") or ""))
        if self._failed_ops and op in _GUARDED_OPS and not is_in_rootfs:
            raise BoxSetupError(
                f"cannot {op} in box {self.name}: its {' and '.join(sorted(self._failed_ops))} "
                "failed, so it would work on this machine's own files",
                hint="correct that step and run it again, or start with a new box",
            )
        if op in _SETUP_OPS and not self._has_own_root:
            self._failed_ops.add(op)  # before the request, so that an interrupt counts as well
        reply = self._client.json("POST", f"/v1/boxes/{self.id}/ops", body={"op": op, "args": args})
        if not reply["ok"]:
            raise BoxError(
                reply["error"], errno=int(reply.get("errno") or 0), hint=reply.get("hint") or None
            )
        self._failed_ops.discard(op)
        if op in ("chroot", "pivot_root") and is_in_rootfs:
            self._has_own_root = True
            self._failed_ops.clear()
        result: dict[str, Any] = reply["result"]
        return result


def connect() -> LabClient:
    """Return a client of the lab API, starting the daemon if it is not running."""
    from labkit.client import LabClient, ensure_daemon

    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    ensure_daemon(selection.paths)
    return LabClient(selection)
