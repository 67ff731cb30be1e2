"""The processes inside a submission's sandbox, from the fork to the first cell.

    zygote
      keeper            builds the root, enters the namespaces, waits
        lab             pid 1 of the lab: proc, cgroups, lo; answers the grader
          labkitd       the lab's own daemon, root of this lab only
          reaper        pid 1 of a second pid namespace, with the lab's state hidden
            shell       the Jupyter kernel with the student's cells: no capabilities, no way up

The keeper arranges the files first and then enters a user namespace, which locks its mounts.
Started by root, that namespace's ids are a range that owns nothing on the machine. Another user
first becomes root of an outer user namespace, as in a rootless lab, and the sandbox has the same
ids: the user's own, and the subordinate ones.
Everything ends when the keeper is killed, or when the grader closes its socket.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import runpy
import signal
import socket
import stat
import sys
from dataclasses import replace
from typing import Any

from labkit.base.lab.paths import WRITABLE_RUN
from labkit.base.linux import syscalls as sc
from labkit.base.variables import replace_environment  # noqa: TID251 - a forked child becomes another program
from labkit.client.kustomize import MISSING_RECORD
from labkit.grading.sandbox.plan import HOSTNAME, LAB_HOME, LAB_RUN, STUDENT_HOME, Plan
from labkit.grading.sandbox.rootfs import build_root, locked_flags
from labkit.host.isolation import idmap
from labkit.host.isolation.spec import IdMapping

_READ_LIMIT = 1 << 20
_CLIENT_STATE = f"{LAB_RUN}/{WRITABLE_RUN}"
_Maps = tuple[IdMapping, ...]


def run_sandbox(plan: Plan, descriptors: list[int]) -> None:
    """Run the keeper process in a fork of the zygote. Never returns."""
    keeper, control, out, err, log = descriptors
    null = os.open("/dev/null", os.O_RDWR)
    os.dup2(null, 0)
    os.dup2(log, 1)
    os.dup2(log, 2)
    # The log is a file of the machine, which the student's shell must not inherit.
    os.close(log)
    os.close(null)
    joins = _join(plan)
    outside = [os.open(path, os.O_WRONLY | os.O_CLOEXEC) for path in plan.join_outside]
    back = [os.open(path, os.O_WRONLY | os.O_CLOEXEC) for path in plan.join_lab if outside]
    _enter(plan)
    # The lab cannot see this process, so it cannot move it out of its cgroups.
    for group in outside:
        os.write(group, b"0")
    lab = os.fork()
    if lab == 0:
        try:
            for group in back:
                os.write(group, b"0")
            for group in (*outside, *back):
                os.close(group)
            sc.die_with_parent()
            _Lab(plan, keeper, (control, out, err), joins).run()
        except BaseException as error:  # noqa: BLE001 - a forked child must report and exit
            _log(f"lab: {type(error).__name__}: {error}")
        finally:
            os._exit(71)
    os.closerange(3, 4096)
    _, status = os.waitpid(lab, 0)
    os._exit(max(os.waitstatus_to_exitcode(status), 0))


def _log(text: str) -> None:
    os.write(2, (text + "\n").encode())


# -- the keeper ------------------------------------------------------------------------------
def _join(plan: Plan) -> list[int]:
    """Join the lab's cgroups, and open the shell's while their paths are still reachable.

    The kernel authorizes a migration by the file's opener, so the shell can use these descriptors.
    """
    for path in plan.join_lab:
        _write(path, "0")
    return [os.open(path, os.O_WRONLY | os.O_CLOEXEC) for path in plan.join_shell]


def _enter(plan: Plan) -> None:
    later = sc.CLONE_NEWPID | sc.CLONE_NEWNET | sc.CLONE_NEWIPC | sc.CLONE_NEWUTS
    if plan.cgroups:
        later |= sc.CLONE_NEWCGROUP
    uids: _Maps
    gids: _Maps
    if plan.id_base is not None:
        uids = gids = (IdMapping(0, plan.id_base, 65536),)
    else:
        uids, gids = _enter_outer_user_namespace()
    sc.unshare(sc.CLONE_NEWNS)
    build_root(plan)
    release = _map_ids_from_outside(uids, gids)
    sc.unshare(sc.CLONE_NEWUSER | sc.CLONE_NEWNS | later)
    release()
    with contextlib.suppress(PermissionError):  # denied with a single ID
        os.setgroups([])
    os.setresgid(0, 0, 0)
    os.setresuid(0, 0, 0)
    # Changing IDs clears the parent-death signal, which ends the sandbox with the zygote.
    sc.die_with_parent()


def _enter_outer_user_namespace() -> tuple[_Maps, _Maps]:
    """Become root of a new user namespace, and return the maps that pass on all its IDs."""
    uids: _Maps = (IdMapping(0, 0, 1),)  # root of a container has no IDs to spare
    gids = uids
    if os.geteuid() != 0:
        uids, gids = idmap.root_mapping("uid"), idmap.root_mapping("gid")
    idmap.become_root(uids, gids)
    return (
        tuple(replace(mapping, outside=mapping.inside) for mapping in uids),
        tuple(replace(mapping, outside=mapping.inside) for mapping in gids),
    )


def _map_ids_from_outside(uids: _Maps, gids: _Maps) -> Any:
    """Fork a helper that stays outside and writes our id maps once we have asked for them."""
    target = os.getpid()
    ask_read, ask_write = os.pipe()
    done_read, done_write = os.pipe()
    helper = os.fork()
    if helper == 0:
        code = 1
        try:
            os.close(ask_write)
            if os.read(ask_read, 1):
                _write(f"/proc/{target}/uid_map", idmap.map_lines(uids))
                _write(f"/proc/{target}/gid_map", idmap.map_lines(gids))
                os.write(done_write, b"1")
                code = 0
        except OSError as error:
            _log(f"id map: {error}")
        finally:
            os._exit(code)
    os.close(done_write)

    def release() -> None:
        os.write(ask_write, b"1")
        answered = os.read(done_read, 1)
        os.waitpid(helper, 0)
        for descriptor in (ask_read, ask_write, done_read):
            os.close(descriptor)
        if not answered:
            raise OSError("the ids of the sandbox could not be mapped")

    return release


def _write(path: str, text: str) -> None:
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


# -- the lab ---------------------------------------------------------------------------------
class _Lab:
    """PID 1 of the sandbox. It starts the daemon and the shell, then serves the grader."""

    def __init__(
        self,
        plan: Plan,
        keeper: int,
        shell_descriptors: tuple[int, int, int],
        joins: list[int],
    ) -> None:
        self._plan = plan
        self._grader = socket.socket(fileno=keeper)
        self._shell_descriptors = shell_descriptors
        self._joins = joins
        self._daemon = 0
        self._reaper = 0
        self._ended: dict[int, int] = {}

    def run(self) -> None:
        self._mount_kernel_views()
        socket.sethostname(HOSTNAME)
        sc.loopback_up()
        os.makedirs(LAB_RUN, mode=0o700, exist_ok=True)
        os.makedirs(f"{LAB_RUN}/bin", mode=0o700, exist_ok=True)
        os.mkdir(_CLIENT_STATE, mode=0o700)
        # The default socket of `!docker` and docker.from_env() leads to the lab's engine.
        os.symlink(f"{LAB_RUN}/docker.sock", "/run/docker.sock")
        signal.signal(signal.SIGCHLD, lambda *_: None)
        if self._plan.daemon:
            self._daemon = self._fork(self._become_daemon)
        self._reaper = self._fork(self._become_reaper)
        for descriptor in (*self._shell_descriptors, *self._joins):
            os.close(descriptor)
        self._grader.settimeout(0.5)
        while True:
            self._reap()
            try:
                data = self._grader.recv(1 << 16)
            except TimeoutError:
                continue
            if not data:
                os._exit(0)
            self._answer(json.loads(data))

    def _mount_kernel_views(self) -> None:
        flags = sc.MS_NOSUID | sc.MS_NODEV | sc.MS_NOEXEC
        sc.mount("proc", "/proc", "proc", flags)
        sc.mount("sysfs", "/sys", "sysfs", flags)
        sc.mount("devpts", "/dev/pts", "devpts", sc.MS_NOSUID, "newinstance,ptmxmode=0666,mode=620")
        if self._plan.cgroups and self._plan.cgroups[0][0] == "cgroup2":
            sc.mount("cgroup2", "/sys/fs/cgroup", "cgroup2", flags)
        elif self._plan.cgroups:
            sc.mount("labkit", "/sys/fs/cgroup", "tmpfs", flags, "size=64k,mode=755")
            for kind, options, name in self._plan.cgroups:
                os.mkdir(f"/sys/fs/cgroup/{name}")
                sc.mount("cgroup", f"/sys/fs/cgroup/{name}", kind, flags, options)

    def _fork(self, become: Any) -> int:
        pid = os.fork()
        if pid == 0:
            try:
                sc.die_with_parent()
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                become()
            except SystemExit as leaving:
                os._exit(leaving.code if isinstance(leaving.code, int) else 1)
            except BaseException as error:  # noqa: BLE001 - a forked child must report and exit
                _log(f"{become.__name__}: {type(error).__name__}: {error}")
            finally:
                os._exit(72)
        return pid

    def _become_daemon(self) -> None:
        """Run the lab's daemon like `python -m labkit.daemon`, with its modules preloaded."""
        self._grader.close()
        os.closerange(3, 4096)
        os.setsid()
        replace_environment(self._plan.lab_env)
        os.chdir("/")
        sys.argv = ["labkitd"]
        runpy.run_module("labkit.daemon", run_name="__main__", alter_sys=True)

    def _become_reaper(self) -> None:
        self._grader.close()
        for descriptor in self._joins:
            os.write(descriptor, b"0")
            os.close(descriptor)
        sc.unshare(sc.CLONE_NEWNS | sc.CLONE_NEWPID | sc.CLONE_NEWIPC)
        child = os.fork()
        if child:
            _, status = os.waitpid(child, 0)
            os._exit(max(os.waitstatus_to_exitcode(status), 0))
        sc.die_with_parent()
        sc.mount("none", "/", flags=sc.MS_REC | sc.MS_PRIVATE)
        sc.mount("proc", "/proc", "proc", sc.MS_NOSUID | sc.MS_NODEV | sc.MS_NOEXEC)
        # An assigned drill keeps its ownership record here, and refuses a disk that is nearly full.
        sc.mount("labkit", LAB_HOME, "tmpfs", sc.MS_NOSUID | sc.MS_NODEV, "size=8m,mode=700")
        sc.mount(LAB_RUN, LAB_RUN, flags=sc.MS_BIND)
        sc.mount(_CLIENT_STATE, _CLIENT_STATE, flags=sc.MS_BIND)  # this mount stays writable
        mount_flags = locked_flags(LAB_RUN)
        sc.mount("none", LAB_RUN, flags=sc.MS_REMOUNT | sc.MS_BIND | sc.MS_RDONLY | mount_flags)
        # The magics write a `docker` program here.
        sc.mount(
            "labkit", f"{LAB_RUN}/bin", "tmpfs", sc.MS_NOSUID | sc.MS_NODEV, "size=1m,mode=700"
        )
        # An installed labkit carries the course, with the exercises' checks and solutions.
        course = os.path.join(sys.modules["labkit"].__path__[0], "records", "course", "builtin")
        if os.path.isdir(course):
            sc.mount("labkit", course, "tmpfs", sc.MS_NOSUID | sc.MS_NODEV, "size=4k,mode=555")
        for name, value in self._plan.shell_limits.items():
            _lower_limit(name, value)
        sc.set_no_new_privs()
        sc.drop_all_capabilities()
        sc.set_dumpable(False)
        self._run_shell()

    def _run_shell(self) -> None:
        """Fork the shell and report its exit status. Runs as pid 1 of the inner namespace."""
        from labkit.grading.sandbox.kernel import serve

        control, out, err = self._shell_descriptors
        shell = os.fork()
        if shell == 0:
            sc.die_with_parent()
            sc.set_dumpable(True)
            os.dup2(out, 1)
            os.dup2(err, 2)
            os.close(out)
            os.close(err)
            replace_environment({**self._plan.shell_env, "PWD": self._plan.cwd})
            os.chdir(self._plan.cwd)
            serve(socket.socket(fileno=control), self._plan.output_bytes)
        os.closerange(3, 4096)
        while True:
            pid, status = os.waitpid(-1, 0)
            if pid == shell:
                code = os.waitstatus_to_exitcode(status)
                os._exit(128 - code if code < 0 else code)

    def _reap(self) -> None:
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            if pid in (self._daemon, self._reaper):
                self._ended[pid] = os.waitstatus_to_exitcode(status)

    def _answer(self, request: dict[str, Any]) -> None:
        handler = {"pin": self._pin, "answers": self._answers, "state": self._state}
        reply, descriptors = handler[request["op"]]()
        try:
            socket.send_fds(self._grader, [json.dumps(reply).encode()], descriptors)
        finally:
            for descriptor in descriptors:
                os.close(descriptor)

    def _pin(self) -> tuple[dict[str, Any], list[int]]:
        """Open the daemon's sockets, so that replacing their paths later has no effect."""
        pinned = []
        for name in ("docker.sock", "labkit.sock"):
            try:
                pinned.append(
                    os.open(f"{LAB_RUN}/{name}", os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
                )
            except OSError:
                break
        sockets = all(stat.S_ISSOCK(os.fstat(descriptor).st_mode) for descriptor in pinned)
        if len(pinned) < 2 or not sockets:
            for descriptor in pinned:
                os.close(descriptor)
            return {"ready": False, "daemon": self._ended.get(self._daemon)}, []
        # For commands that spell the usual path. A daemon that starts would refuse the link.
        with contextlib.suppress(FileExistsError):
            os.symlink(f"{_CLIENT_STATE}/kubeconfig", f"{LAB_RUN}/kubeconfig")
        return {"ready": True, "daemon": None}, pinned

    def _answers(self) -> tuple[dict[str, Any], list[int]]:
        """Read the student's answers file without following symlinks."""
        path = f"{STUDENT_HOME}/.labkit/answers.json"
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:
            return {"text": ""}, []
        with os.fdopen(descriptor, "rb") as file:
            usable = stat.S_ISREG(os.fstat(descriptor).st_mode)
            data = file.read(_READ_LIMIT // 8) if usable else b""
        return {"text": data.decode("utf-8", "replace")}, []

    def _state(self) -> tuple[dict[str, Any], list[int]]:
        home = os.statvfs(STUDENT_HOME)
        temporary = os.statvfs("/tmp")  # noqa: S108 - the sandbox's own
        return {
            "daemon": self._ended.get(self._daemon),
            "shell": self._ended.get(self._reaper),
            "disk_free": min(home.f_bavail * home.f_bsize, temporary.f_bavail * temporary.f_bsize),
            "lacked_kustomize": os.path.lexists(f"{_CLIENT_STATE}/{MISSING_RECORD}"),
        }, []


def _lower_limit(name: str, value: int) -> None:
    which = getattr(resource, f"RLIMIT_{name.upper()}")
    _, hard = resource.getrlimit(which)
    limit = value if hard == resource.RLIM_INFINITY else min(value, hard)
    resource.setrlimit(which, (limit, limit))
