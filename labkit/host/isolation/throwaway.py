"""The launcher that runs a learner's Python file on a throwaway host.

    labkitd
      launcher      builds a root in memory, enters new namespaces of every kind, and waits
        python      PID 1 there, so all that it starts ends with it

The root has the machine's programs and Python, read-only, and a copy of the file. The user
namespace comes after those mounts, which locks them (mount_namespaces(7)). So a privileged program
can mount, unshare and create interfaces, but has no capability on the machine, even if root started
the lab. That contains mistakes; hostile code needs the grader's sandbox around it.

The first line of the output is JSON: `{}`, `{"file": PROBLEM}` or `{"machine": PROBLEM}`.
"""

from __future__ import annotations

import json
import os
import resource
import socket
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import NoReturn

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.linux import syscalls as sc
from labkit.host.isolation import idmap

CONTROLLERS = ("memory", "pids")
_HOSTNAME = "testbed"
_DIRECTORY = "/program"
_STAGING = "/sys"
"""Where the root is built: a directory that every machine has, and that holds no Python."""
_ROOT_BYTES = 256 << 20
_FILE_BYTES_MAX = 1 << 20
_SYSTEM = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache")
_DEVICES = ("/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty")
_FILES = {
    "etc/hosts": f"127.0.0.1\tlocalhost {_HOSTNAME}\n",
    "etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
    "etc/group": "root:x:0:\n",
}
# For machines without cgroups. Address space only approximates memory.
_ADDRESS_SPACE_BYTES, _PROCESSES = 2 << 30, 256


def main() -> None:
    """Run the plan in the first argument, which `daemon/labkitd/api/programs.py` writes."""
    sc.die_with_parent()
    plan = json.loads(sys.argv[1])
    file = Path(plan["file"])
    try:
        source = _read_source(file)
    except InvalidParameter as error:
        _fail("file", error.message)
    try:
        if plan["has_namespaces"]:
            _enter_host(plan["cgroups"])
            if child := os.fork():
                code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
                sys.exit(code if code >= 0 else 128 - code)
            _set_up_host(is_privileged=plan["privileged"])
        Path(file.name).write_text(source, encoding="utf-8")
        _lower_limit(resource.RLIMIT_AS, _ADDRESS_SPACE_BYTES)
        _lower_limit(resource.RLIMIT_CORE, 0)
    except (OSError, LabkitError) as error:
        _fail("machine", str(error))
    print("{}", flush=True)
    os.execv(sys.executable, [sys.executable, *plan["args"]])


def _fail(cause: str, problem: str) -> NoReturn:
    print(json.dumps({cause: problem}))
    sys.exit(1)


def _read_source(file: Path) -> str:
    try:
        if not file.is_file():
            raise InvalidParameter(f"there is no such file in {file.parent}")
        if file.stat().st_size > _FILE_BYTES_MAX:
            raise InvalidParameter("it is larger than 1 MB")
        return read_text(file, file.name)
    except OSError as error:
        raise InvalidParameter(f"it cannot be read: {error.strerror}") from error


def _enter_host(cgroups: dict[str, str]) -> None:
    """Enter the new root and namespaces. `cgroups` has a directory by v1 controller, or by ""."""
    user_namespace = idmap.user_namespace(_identity_map("uid"), _identity_map("gid"))
    os.umask(0o022)
    writable = {"/proc": "/proc"}  # a new proc can be mounted only where a whole one is visible
    for controller, directory in cgroups.items():
        # One level down, the limits are out of the program's reach.
        writable[f"/sys/fs/cgroup/{controller}"] = _join_child(Path(directory), "host")
    sc.unshare(sc.CLONE_NEWNS)
    sc.mount("none", "/", flags=sc.MS_REC | sc.MS_PRIVATE)
    _replace_root(writable)
    sc.setns(user_namespace, sc.CLONE_NEWUSER)
    sc.die_with_parent()
    sc.unshare(sc.CLONE_NEWNS | sc.CLONE_NEWPID | sc.CLONE_NEWNET)
    sc.unshare(sc.CLONE_NEWUTS | sc.CLONE_NEWIPC | sc.CLONE_NEWCGROUP)
    if "" in cgroups:  # only a cgroup without processes can give controllers to its children
        _join_child(Path("/sys/fs/cgroup"), "init.scope")


def _identity_map(kind: str) -> str:
    """Return the ID map that passes on all IDs of the present user namespace."""
    ranges = map(str.split, Path(f"/proc/self/{kind}_map").read_text().splitlines())
    return "".join(f"{first} {first} {count}\n" for first, _, count in ranges)


def _join_child(parent: Path, name: str) -> str:
    """Move into a new child of a cgroup, with the parent's controllers, and return its path."""
    child = parent / name
    child.mkdir()
    (child / "cgroup.procs").write_text("0")
    if (parent / "cgroup.controllers").exists():
        for controller in (parent / "cgroup.controllers").read_text().split():
            if controller in CONTROLLERS:
                (parent / "cgroup.subtree_control").write_text(f"+{controller}")
    return str(child)


def _read_only_paths() -> list[str]:
    """Return what programs and this Python need. A project's directory may hold solutions."""
    paths = {sys.prefix, sys.base_prefix, *sys.modules["labkit"].__path__}
    paths.update(path for path in sys.path if path.endswith(("site-packages", "dist-packages")))
    paths |= {os.path.realpath(path) for path in paths}
    outermost: list[str] = []
    for path in sorted({*paths, *_SYSTEM, *_DEVICES}):
        if os.path.exists(path) and not any(map(Path(path).is_relative_to, outermost)):
            outermost.append(path)
    return outermost


def _replace_root(writable: dict[str, str]) -> None:
    """Pivot into a tmpfs. `writable` has the sources of its writable mounts, by target."""
    links = {"/dev/fd": "/proc/self/fd", "/dev/stdout": "fd/1", "/dev/stderr": "fd/2"}
    python = Path(sys.executable)
    while python.is_symlink():  # it may lead through a directory such as ~/.local/bin
        links[str(python)] = str(python.resolve())
        python = Path(os.path.normpath(python.parent / python.readlink()))
    with ExitStack() as stack:
        trees = {}
        for path in _read_only_paths():
            trees[path] = stack.enter_context(sc.clone_mounts(path, read_only=True))
        for target, source in writable.items():
            trees[target] = stack.enter_context(sc.clone_mounts(source))
        sc.mount(_HOSTNAME, _STAGING, "tmpfs", sc.MS_NOSUID, f"size={_ROOT_BYTES},mode=755")
        os.chdir(_STAGING)
        for name in ("dev", "etc", "root", "run", "tmp", "var/lib", f".{_DIRECTORY}"):
            os.makedirs(name)
        for name, text in _FILES.items():
            Path(name).write_text(text)
        for target, tree in trees.items():
            if os.path.isdir(f"/proc/self/fd/{tree}"):
                os.makedirs(f".{target}", exist_ok=True)
            else:
                Path(f".{target}").touch()
            sc.attach_mounts(tree, f".{target}")
    sc.pivot_root(".", ".")
    sc.umount(".", sc.MNT_DETACH)
    os.chdir(_DIRECTORY)
    for name, target in links.items():
        if not os.path.lexists(name):
            os.makedirs(os.path.dirname(name), exist_ok=True)
            os.symlink(target, name)


def _set_up_host(*, is_privileged: bool) -> None:
    sc.die_with_parent()
    sc.mount("proc", "/proc", "proc", sc.MS_NOSUID | sc.MS_NODEV | sc.MS_NOEXEC)
    socket.sethostname(_HOSTNAME)
    sc.loopback_up()
    _lower_limit(resource.RLIMIT_NPROC, _PROCESSES)  # counted in this user namespace
    if not is_privileged:
        sc.set_no_new_privs()
        sc.drop_all_capabilities()


def _lower_limit(kind: int, value: int) -> None:
    hard = resource.getrlimit(kind)[1]
    limit = value if hard == resource.RLIM_INFINITY else min(value, hard)
    resource.setrlimit(kind, (limit, limit))


if __name__ == "__main__":
    main()
