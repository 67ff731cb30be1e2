"""The mounts inside the UML kernel: system file systems and the lab's directories."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.package_index import KINDS
from labkit.base.lab.paths import LESSON_RECORD, LabPaths
from labkit.base.linux.hostfs import mount_hostfs
from labkit.base.linux.syscalls import (
    MS_BIND,
    MS_NODEV,
    MS_NOSUID,
    MS_RDONLY,
    MS_REC,
    MS_REMOUNT,
    MS_SHARED,
    mount,
    umount,
)
from labkit.base.packages import uml_modules
from labkit.base.packages.unpacked_packages import find_system_program
from labkit.daemon.uml.kernel_selection import MACHINE, OWN_HOME
from labkit.daemon.uml.upgrade import upgrade_disk

_DISK_OPTIONS = "discard,commit=1,nodelalloc,dioread_lock,noinit_itable,errors=remount-ro"
"""The ext4 mount options. Killing this kernel is like a power failure.

Without delayed allocation a file's content reaches the disk before its name does, so no layer or
record is empty after a crash (ext4(5)).
"""
_HOST_DIRECTORIES = ("etc",)
"""The subdirectories of the home that users edit, which therefore stay on the host."""


def mount_system() -> None:
    """Mount /proc, /sys, /dev and the cgroup file system."""
    # Make later mounts propagate to the lab host, as they do under systemd.
    mount("", "/", flags=MS_REC | MS_SHARED)
    restricted = MS_NOSUID | MS_NODEV
    mount("proc", "/proc", "proc", restricted)
    mount("sysfs", "/sys", "sysfs", restricted)
    with contextlib.suppress(OSError):  # some kernels have mounted it themselves
        mount("dev", "/dev", "devtmpfs", MS_NOSUID)
    for name in ("pts", "shm"):
        os.mkdir(f"/dev/{name}")
    mount("devpts", "/dev/pts", "devpts", MS_NOSUID, "ptmxmode=666,mode=620,gid=5")
    mount("shm", "/dev/shm", "tmpfs", restricted)  # noqa: S108 - not a temporary file
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        os.symlink(f"/proc/self/fd/{number}", f"/dev/{name}")
    os.symlink("/proc/self/fd", "/dev/fd")
    mount("cgroup2", "/sys/fs/cgroup", "cgroup2", restricted)


def mount_lab(home: Path, run: Path) -> Path:
    """Mount the kernel's disk over the home directory and a tmpfs over the run directory.

    Returns the mount point of the host's run directory.
    """
    mount("run", str(run), "tmpfs", MS_NOSUID | MS_NODEV, "mode=700")
    mount("/dev/ubda", str(home), "ext4", 0, _DISK_OPTIONS)
    home.chmod(0o700)
    upgrade_disk(home)
    for directory in (home, run):
        (directory / MACHINE).mkdir(exist_ok=True)
        # Separate mounts, because / is read-only if root started the lab.
        mount_hostfs(str(directory), str(directory / MACHINE))
    for name in _HOST_DIRECTORIES:
        (home / MACHINE / name).mkdir(mode=0o700, exist_ok=True)
        (home / name).mkdir(exist_ok=True)
        mount(str(home / MACHINE / name), str(home / name), flags=MS_BIND)
    return run / MACHINE


def mount_caches(paths: LabPaths) -> None:
    """Give a mounted lab the caches in the learner's home on the host."""
    own_home, record = paths.home / MACHINE, paths.home / MACHINE / LESSON_RECORD
    if record.exists():
        with contextlib.suppress(FileExistsError):
            (paths.home / LESSON_RECORD).symlink_to(record)
        own_home = paths.home / OWN_HOME
        own_home.mkdir(exist_ok=True)
        mount_hostfs(str(paths.own.home), str(own_home))
        _share_directory(own_home / "bytecode", paths.own.home / "bytecode")
    for kind in KINDS:
        shared = own_home / paths.image_cache.name / "packages" / kind
        private = paths.home / "catalog" / kind
        with contextlib.suppress(OSError):  # on a full disk, the lab keeps its packages to itself
            _move_files(private, shared)
            _share_directory(shared, private)


def _share_directory(source: Path, target: Path) -> None:
    for directory in (source, target):
        directory.mkdir(parents=True, exist_ok=True)
    mount(str(source), str(target), flags=MS_BIND)


def _move_files(source: Path, target: Path) -> None:
    for path in list(source.rglob("*")):
        if path.is_file() and not path.is_symlink():
            moved = target / path.relative_to(source)
            moved.parent.mkdir(parents=True, exist_ok=True)
            replace_file(moved, path.read_bytes())
            path.unlink()


def allow_writable_binds() -> None:
    """If the host's files are read-only, move that flag from the file system to the mount.

    A bind mount of a directory can then be made writable (`machinefiles.let_write`).
    """
    if os.statvfs("/").f_flag & os.ST_RDONLY:
        mount("", "/", flags=MS_REMOUNT)
        mount("", "/", flags=MS_REMOUNT | MS_BIND | MS_RDONLY)


def sees_changes(run: Path) -> bool:
    """Return whether this kernel detects the host's changes to an open file.

    A kernel built without native/kernel/files.patch does not. A second mount simulates the host.
    """
    second, name = run / "second", "changes.probe"
    second.mkdir()
    mount_hostfs(str(run), str(second))
    try:
        with open(run / MACHINE / name, "wb") as file:
            (second / name).write_bytes(b"!")
            return os.fstat(file.fileno()).st_size == 1
    except OSError:  # the host's disk is full, so the test is inconclusive
        return True
    finally:
        (run / MACHINE / name).unlink(missing_ok=True)
        umount(str(second))
        second.rmdir()


def make_temporary(home: Path) -> str:
    """Create and return a temporary directory on the kernel's disk; the host's may be read-only."""
    directory = home / "tmp"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    directory.chmod(0o1777)
    return str(directory)


def find_modules(run: Path) -> None:
    """Point modprobe at Debian's modules, and at their completed tree as soon as that is built."""
    modules = uml_modules.packaged_modules()
    modprobe = find_system_program("modprobe")
    if modprobe is None or not (modules / os.uname().release).is_dir():
        return
    packaged = run / "modules"
    (packaged / "lib").mkdir(parents=True)
    (packaged / "lib" / "modules").symlink_to(modules)
    settings = packaged / "modprobe.conf"
    # The incomplete module is of no use to the lab, and would be in its replacement's way.
    settings.write_text("blacklist nf_tables\n" if uml_modules.are_missing() else "")
    built = str(uml_modules.module_tree())
    with_built = shlex.join((modprobe, "-d", built))
    with_packaged = shlex.join((modprobe, "-d", str(packaged), "-C", str(settings)))
    wrapper = packaged / "modprobe"
    wrapper.write_text(
        "#!/bin/sh\n"
        f'[ -d {shlex.quote(built)} ] && exec {with_built} "$@"\n'
        f'exec {with_packaged} "$@"\n'
    )
    wrapper.chmod(0o700)
    Path("/proc/sys/kernel/modprobe").write_text(str(wrapper))


def use_resolver(address: str, run: Path) -> None:
    """Use the name server at `address` instead of the host's, which may listen on loopback."""
    resolv_conf = run / "resolv.conf"
    resolv_conf.write_text(f"nameserver {address}\n")
    with contextlib.suppress(OSError):  # there is no /etc/resolv.conf to replace
        mount(str(resolv_conf), "/etc/resolv.conf", flags=MS_BIND)
