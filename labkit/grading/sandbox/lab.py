"""The grader's handle on one submission's private lab."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shutil
import socket
import struct
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, cast

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.files.extraction import extracting_to
from labkit.base.kubeapi.programs import (
    DIRECTORY_VARIABLE,
    UPSTREAM_NEED,
    find_program,
    installed_programs,
)
from labkit.base.lab.package_index import RELAY_VARIABLE
from labkit.base.polling import wait_until
from labkit.client.kustomize import SANDBOX_KUBECTL, find_kubectl
from labkit.client.selection import Selection
from labkit.client.storage import hold_grader_store
from labkit.grading.sandbox.cgroups import CgroupHierarchies, SubmissionCgroup
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory, SandboxState
from labkit.grading.sandbox.launcher import Child, Zygote
from labkit.grading.sandbox.outer_index import OuterIndex, uses_index
from labkit.grading.sandbox.plan import LAB_HOME, LAB_RUN, STUDENT_HOME, Plan
from labkit.grading.sandbox.session import ShellSession
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.host.isolation.idmap import has_subordinate_ids
from labkit.host.isolation.probe import probe
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.records import grader_mode
from labkit.records.course.answers import parse_answers
from labkit.records.course.notebook_file import Attachment

ID_BASE = 1_700_000_000
"""The first ID of the range that sandboxes map when root grades. It owns no host files."""

SHARED_IMAGES = "/var/lib/labkit-images"
_DAEMON_START_S = 60.0
_LAB_DISK_BYTES = 512 << 20
_MANY_LABS = 3
"""A single replay takes two labs, of which the first prepares the images."""
_STAGING = ".files"
"""The suffix of the directory from which a student's files are copied into the sandbox."""
_DPKG = "/var/lib/dpkg"
"""The dpkg database, used to build stand-ins. Only the lab that prepares images sees it."""
_SERVER_SETTINGS = ("/etc/apache2", "/etc/nginx", "/etc/php")
"""The stand-in of an installed server takes its packages' files from here, such as mime.types."""
_KUBE_PROGRAMS = "/opt/kubernetes/bin"
_INDEX_SOCKET = "/opt/packages.sock"
_ETC = (
    "alternatives",
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "localtime",
    "mime.types",
    "nsswitch.conf",
    "os-release",
    "ssl/certs",
)


@dataclass
class Lab(BaseLab):
    """A sandbox in the kernel of this process."""

    session: ShellSession
    limits: Limits
    has_daemon: bool
    _child: Child
    _socket: socket.socket
    _group: SubmissionCgroup | None
    _mountpoint: Path
    _log: Path
    _pinned: list[int] = field(default_factory=list)
    directory: Path = Path(STUDENT_HOME)
    """The notebook's directory inside the sandbox."""

    def wait_ready(self, timeout_s: float = _DAEMON_START_S) -> None:
        """Wait for the daemon and the kernel. Raises Unavailable, with the end of their log."""
        if self.has_daemon:
            self._pin_sockets(timeout_s)
        try:
            self.session.wait_ready(timeout_s)
        except Unavailable as error:
            raise Unavailable(f"{error.message} {self.log_tail()}".strip()) from error

    def _pin_sockets(self, timeout_s: float) -> None:
        """Wait for the daemon's sockets and pin them with descriptors."""
        end = time.monotonic() + timeout_s
        while True:
            reply, descriptors = self._request("pin")
            if reply["ready"]:
                self._pinned = descriptors
                return
            if self.session.cancelled():
                raise Unavailable("interrupted before the lab was ready")
            if reply["daemon"] is not None or time.monotonic() > end:
                reason = self.log_tail() or "no reason given"
                raise Unavailable(f"the lab of this submission did not start: {reason}")
            time.sleep(0.01)

    @property
    def sockets(self) -> Sequence[str]:
        return [f"/proc/self/fd/{descriptor}" for descriptor in self._pinned]

    def daemon_pid(self) -> int:
        """Return the PID of a ready lab's daemon, outside the sandbox. Raises Unavailable."""
        ucred = struct.Struct("3i")
        with connect_unix(self.sockets[0]) as connection:
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, ucred.size)
        return int(ucred.unpack(credentials)[0])

    def shut_down(self, timeout_s: float = 15.0) -> None:
        """Shut the daemon down gracefully, so that its data on disk is consistent."""
        api = BoundedHttpClient(partial(connect_unix, self.sockets[1]))
        api.post("/v1/shutdown", {"stop_containers": True})

        def has_exited() -> bool:
            return self._request("state")[0]["daemon"] is not None

        if not wait_until(has_exited, timeout_s, every_s=0.02):
            raise SystemFailure("the lab's daemon did not exit when requested")

    def answers(self) -> dict[str, Any]:
        reply, _ = self._request("answers")
        return parse_answers(str(reply["text"]).encode(errors="replace"))

    def state(self) -> SandboxState:
        """Return which of the sandbox's processes have ended, and which limits were hit."""
        try:
            state, _ = self._request("state")
        except Unavailable:
            state = {"daemon": -9, "shell": -9, "disk_free": 1 << 30}
        events = self._group.events() if self._group else {"oom": 0, "pids": 0}
        return cast(SandboxState, {**state, **events})

    def log_tail(self, size: int = 2000) -> str:
        """Return the end of the lab's log."""
        with contextlib.suppress(OSError):
            return self._log.read_bytes()[-size:].decode("utf-8", "replace").strip()
        return ""

    def close(self) -> list[str]:
        """Kill the sandbox and clean up. Return the cgroups that could not be removed."""
        for descriptor in self._pinned:
            os.close(descriptor)
        self._pinned = []
        self._socket.close()
        self._child.kill()
        self.session.close()
        left = self._group.remove() if self._group else []
        with contextlib.suppress(OSError):
            self._log.unlink()
        with contextlib.suppress(OSError):
            self._mountpoint.rmdir()
        shutil.rmtree(self._mountpoint.with_suffix(_STAGING), ignore_errors=True)
        return left

    def _request(self, op: str) -> tuple[dict[str, Any], list[int]]:
        try:
            self._socket.send(json.dumps({"op": op}).encode())
            data, descriptors, _, _ = socket.recv_fds(self._socket, 1 << 20, 4)
        except OSError as error:
            raise Unavailable(f"the lab of this submission is gone: {self.log_tail()}") from error
        if not data:
            raise Unavailable(f"the lab of this submission is gone: {self.log_tail()}")
        return json.loads(data), descriptors


class LabFactory(BaseLabFactory):
    """A factory for labs that share a zygote, an image store and a set of cgroups.

    `images` is the directory of the persistent image store. It belongs to the sandboxes' IDs and is
    read-only to submissions. `index` is the socket of a package index that runs elsewhere.
    """

    def __init__(
        self, zygote: Zygote, user: Selection, *, images: Path, index: Path | None = None
    ) -> None:
        self.user = user
        self._zygote = zygote
        self._images = images
        self._groups = CgroupHierarchies.find(zygote.pid)
        self._work = WorkFolder()
        self._outer_index = OuterIndex(self._work.path)
        self._index = index
        self._numbers = itertools.count(1)
        self.id_base = ID_BASE if os.geteuid() == 0 and _may_map_ranges() else None
        images.mkdir(parents=True, exist_ok=True, mode=0o711)
        if self.id_base is not None:
            os.chown(images, self.id_base, self.id_base)
        self._store_lock = hold_grader_store(images)

    @property
    def has_user_ids(self) -> bool:
        """Return whether a sandbox has a range of IDs, so that containers can change their user."""
        return can_map_id_range()

    @property
    def controllers(self) -> frozenset[str]:
        """Return the cgroup controllers that can limit submissions on this host."""
        return self._groups.controllers

    def warm_up(self) -> None:
        """Prepare for many labs, which then import less."""
        self._zygote.warm_up()

    def open(
        self,
        exercise: Exercise,
        *,
        limits: Limits | None = None,
        prepare_images: bool = False,
        attachments: Sequence[Attachment] = (),
        cancelled: Callable[[], bool] = lambda: False,
    ) -> Lab:
        """Start a lab. With `prepare_images`, only for the grader's use, it can write the image
        store.
        """
        limits = limits or exercise.limits
        number = next(self._numbers)
        if number == _MANY_LABS:
            self.warm_up()
        group = self._groups.make(number, limits, self.id_base) if self._groups.tops else None
        mountpoint = self._work.path / f"{number}"
        mountpoint.mkdir()
        log = self._work.path / f"{number}.log"
        plan = self._plan(exercise, limits, mountpoint, group, prepare_images=prepare_images)
        if attachments:
            staging = mountpoint.with_suffix(_STAGING)
            write_attachments(staging, attachments)
            plan = replace(plan, work=str(staging))

        with open(log, "wb", buffering=0) as sink:
            child, control, session = self._zygote.sandbox(
                plan, log=sink.fileno(), cancelled=cancelled
            )
        control.settimeout(_DAEMON_START_S)
        lab = Lab(session, limits, exercise.lab, child, control, group, mountpoint, log)
        lab.directory = Path(plan.cwd)
        return lab

    def close(self) -> None:
        self._store_lock.close()
        self._outer_index.close()
        self._groups.close()
        self._work.close()

    def _plan(
        self,
        exercise: Exercise,
        limits: Limits,
        mountpoint: Path,
        group: SubmissionCgroup | None,
        *,
        prepare_images: bool,
    ) -> Plan:
        binds, links = _system_binds()
        if not prepare_images:
            binds.append([str(self._images), SHARED_IMAGES, True])
        elif os.path.isdir(_DPKG):
            binds += [
                [path, path, True] for path in filter(os.path.isdir, (_DPKG, *_SERVER_SETTINGS))
            ]
        cwd = f"{STUDENT_HOME}/{exercise.name}"
        lab_env, shell_env = _environments(exercise, shared=not prepare_images)
        if UPSTREAM_NEED in exercise.needs:
            for name, path in installed_programs().items():
                binds.append([path, f"{_KUBE_PROGRAMS}/{name}", True])
            shell_env[DIRECTORY_VARIABLE] = _KUBE_PROGRAMS
        if helm := find_program("helm"):
            binds.append([helm, f"{_KUBE_PROGRAMS}/helm", True])
            shell_env["PATH"] += f":{_KUBE_PROGRAMS}"
        if kubectl := find_kubectl():
            binds.append([kubectl, SANDBOX_KUBECTL, True])
        if uses_index(exercise, prepare_images=prepare_images):
            binds.append([str(self._index or self._outer_index.socket_path()), _INDEX_SOCKET, True])
            lab_env[RELAY_VARIABLE] = _INDEX_SOCKET
        shell_limits = {"core": 0, "fsize": limits.disk_bytes}
        if group is None:
            # Without cgroups, fall back to rlimits. Address space only approximates memory.
            shell_limits |= {"nproc": limits.pids, "as": limits.memory_bytes * 4}
        return Plan(
            mountpoint=str(mountpoint),
            binds=binds,
            copies=[
                [str(path), f"{cwd}/{path.relative_to(exercise.folder)}"] for path in exercise.files
            ],
            links=links,
            files=_files(),
            lab_env=lab_env,
            shell_env=shell_env,
            cwd=cwd,
            disk_bytes=limits.disk_bytes,
            lab_bytes=max(_LAB_DISK_BYTES, limits.disk_bytes),
            output_bytes=limits.output_bytes,
            id_base=self.id_base,
            join_lab=group.join_lab if group else [],
            join_shell=group.join_shell if group else [],
            join_outside=group.join_outside if group else [],
            cgroups=group.mounts if group else [],
            shell_limits=shell_limits,
            daemon=exercise.lab,
            writable_images=str(self._images) if prepare_images else "",
        )


def write_attachments(folder: Path, attachments: Sequence[Attachment]) -> None:
    """Write a submission's files into a directory, and never outside it."""
    with extracting_to(folder) as extractor:
        for attachment in attachments:
            if attachment.is_link:
                extractor.symlink(attachment.path, os.fsdecode(attachment.data))
            else:
                mode = 0o755 if attachment.is_executable else 0o644
                extractor.write(attachment.path, attachment.data, mode)


def _system_binds() -> tuple[list[list[Any]], list[list[str]]]:
    """Return the read-only binds and symlinks that expose the host's programs and Python."""
    binds: list[list[Any]] = [["/usr", "/usr", True]]
    links: list[list[str]] = []
    for name in ("/bin", "/sbin", "/lib", "/lib32", "/lib64"):
        if os.path.islink(name):
            links.append([os.readlink(name), name])
        elif os.path.isdir(name):
            binds.append([name, name, True])
    binds += [
        [f"/etc/{name}", f"/etc/{name}", True] for name in _ETC if os.path.exists(f"/etc/{name}")
    ]
    import labkit

    package = Path(labkit.__file__).resolve().parent
    prefixes = {Path(sys.base_prefix).resolve(), Path(sys.prefix).resolve(), package}
    prefixes.update(map(Path, _package_folders()))
    for path in sorted(prefixes):
        inside = any(path != other and path.is_relative_to(other) for other in prefixes)
        if not path.is_relative_to("/usr") and not inside:
            binds.append([str(path), str(path), True])
    for path in sorted(_python_paths()):
        if not any(path.is_relative_to(entry[1]) for entry in (*binds, *links)):
            links.append([str(path.resolve()), str(path)])
    return binds, links


def _python_paths() -> set[Path]:
    """Return the paths by which this Python is reached, such as /opt/labkit/current."""
    python = Path(sys.executable)
    paths = {Path(sys.prefix), Path(sys.base_prefix), python}
    while python.is_symlink():  # it may lead through a directory such as ~/.local/bin
        python = Path(os.path.normpath(python.parent / python.readlink()))
        paths.add(python)
    return paths


def _package_folders() -> list[str]:
    """Return package directories outside the prefixes, such as the user's site-packages.

    Other sys.path entries are excluded, because a project directory may contain solutions.
    """
    inside = (sys.prefix + os.sep, sys.base_prefix + os.sep)
    return [
        os.path.realpath(entry)
        for entry in sys.path
        if os.path.basename(entry) in ("site-packages", "dist-packages")
        and os.path.isdir(entry)
        and not entry.startswith(inside)
    ]


def _environments(exercise: Exercise, *, shared: bool) -> tuple[dict[str, str], dict[str, str]]:
    """Return the environments of the daemon and the shell, without the grader's variables."""
    import labkit

    both = {
        "PATH": f"{sys.prefix}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "LANG": "C.UTF-8",
        "LABKIT_HOME": LAB_HOME,
        "LABKIT_RUN": LAB_RUN,
        grader_mode.VARIABLE: "1",
        "PYTHONPATH": os.pathsep.join(
            [str(Path(labkit.__file__).resolve().parent.parent), *_package_folders()]
        ),
        "PYTHONDONTWRITEBYTECODE": "1",
        "TZ": os.getenv("TZ", ""),
    }
    lab = {**both, "HOME": "/tmp"}  # noqa: S108 - the sandbox's own
    if shared:
        lab["LABKIT_SHARED_IMAGES"] = SHARED_IMAGES
    shell = {
        **both,
        "HOME": STUDENT_HOME,
        "USER": "student",
        "LABKIT_EXERCISE": exercise.name,
        "LABKIT_ANSWERS": f"{STUDENT_HOME}/.labkit/answers.json",
        "OPENBLAS_NUM_THREADS": "1",
        "MPLBACKEND": "module://matplotlib_inline.backend_inline",
    }
    return lab, shell


def _files() -> list[list[str]]:
    users = (f"root:x:0:0:root:{STUDENT_HOME}:/bin/sh", "nobody:x:65534:65534:nobody:/:/bin/false")
    return [
        ["/etc/passwd", "".join(f"{line}\n" for line in users)],
        ["/etc/group", "root:x:0:\nnogroup:x:65534:\n"],
        ["/etc/hosts", "127.0.0.1\tlocalhost lab\n"],
        ["/etc/hostname", "lab\n"],
        ["/etc/resolv.conf", ""],
        [f"{STUDENT_HOME}/.labkit/README", "Answers recorded by the notebook are kept here.\n"],
    ]


def can_map_id_range() -> bool:
    """Return whether this user can give a sandbox a range of IDs."""
    return _may_map_ranges() if os.geteuid() == 0 else has_subordinate_ids()


def _may_map_ranges() -> bool:
    """Return whether this process is root on the host rather than in a user namespace."""
    try:
        fields = Path("/proc/self/uid_map").read_text().split()
    except OSError:
        return False
    return len(fields) == 3 and int(fields[2]) > ID_BASE + 65536


def refuse_without_namespaces() -> None:
    """Raise SystemFailure if user namespaces are unavailable to isolate submissions."""
    limit = Path("/proc/sys/user/max_user_namespaces")
    try:
        allowed = int(limit.read_text())
    except (OSError, ValueError):
        allowed = 0
    if allowed == 0:
        raise SystemFailure(
            "cannot grade here: this machine allows no user namespaces, so submissions could "
            "not be kept apart",
            hint="run labkit doctor for details",
        )
    if (features := probe()).mode == "hollow":
        cause = features.reasons[0]
        raise SystemFailure(
            f"cannot grade here: the sandbox needs {cause.name}: {cause.found}",
            hint="`labkit doctor` shows what this machine allows",
        )
