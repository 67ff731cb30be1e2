"""The file system of a sandbox: read-only binds of programs, bounded tmpfs, and a pivot."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from labkit.base.files.trees import copy_tree, is_executable
from labkit.base.linux import syscalls as sc
from labkit.grading.sandbox.plan import LAB_HOME, LAB_IMAGES, STUDENT_HOME, Plan

_NODES = ("null", "zero", "full", "random", "urandom", "tty")


def build_root(plan: Plan) -> None:
    """Build a root of read-only binds and size-limited tmpfs mounts, and pivot into it."""
    root = plan.mountpoint
    _to_the_true_root("/")
    sc.mount("none", "/", flags=sc.MS_REC | sc.MS_PRIVATE)
    os.chroot(".")  # back, should there be a chroot
    sc.mount("labkit", root, "tmpfs", sc.MS_NOSUID, "size=16m,mode=755")
    for folder in ("proc", "sys", "dev/shm", "dev/pts", "etc", "tmp", "run", "var/lib", "var/tmp"):
        os.makedirs(f"{root}/{folder}", exist_ok=True)
    for name in _NODES:
        Path(f"{root}/dev/{name}").touch()
        sc.mount(f"/dev/{name}", f"{root}/dev/{name}", flags=sc.MS_BIND)
    for name, target in (("fd", "/proc/self/fd"), ("ptmx", "pts/ptmx"), ("stdin", "fd/0")):
        os.symlink(target, f"{root}/dev/{name}")
    os.symlink("fd/1", f"{root}/dev/stdout")
    os.symlink("fd/2", f"{root}/dev/stderr")
    os.symlink("/run", f"{root}/var/run")
    _private_folders(plan, root)
    for target, name in plan.links:
        os.makedirs(os.path.dirname(root + name), exist_ok=True)
        os.symlink(target, root + name)
    for source, target, readonly in plan.binds:
        _bind(source, root + target, readonly=readonly)
    os.makedirs(root + plan.cwd, exist_ok=True)
    for source, target in plan.copies:
        os.makedirs(os.path.dirname(root + target), exist_ok=True)
        _copy_given(Path(source), Path(root + target))
    if plan.work:
        _copy_work(plan.work, root + plan.cwd)
    if plan.writable_images:
        _bind(plan.writable_images, root + LAB_IMAGES, readonly=False)
    for path, text in plan.files:
        Path(root + path).parent.mkdir(parents=True, exist_ok=True)
        Path(root + path).write_text(text, encoding="utf-8")
    if plan.id_base is not None:
        _chown_tree(root + STUDENT_HOME, plan.id_base)
        _chown_tree(root + LAB_HOME, plan.id_base, below=LAB_IMAGES)
    # The old proc and sys stay below the new ones: the kernel lets a user namespace mount
    # either only where a whole one can already be seen (mount_namespaces(7)).
    for name in ("proc", "sys"):
        sc.mount(f"/{name}", f"{root}/{name}", flags=sc.MS_BIND | sc.MS_REC)
    # An ordinary user owns cgroups in the machine's tree, among them those with the limits.
    sc.mount("labkit", f"{root}/sys/fs/cgroup", "tmpfs", sc.MS_RDONLY, "size=4k")
    os.mkdir(f"{root}/.old")
    _to_the_true_root(root)
    sc.pivot_root(".", ".old")
    os.chdir("/")
    sc.umount("/.old", sc.MNT_DETACH)
    os.rmdir("/.old")
    sc.mount("none", "/", flags=sc.MS_REMOUNT | sc.MS_BIND | sc.MS_RDONLY | sc.MS_NOSUID)


def _to_the_true_root(folder: str) -> None:
    """Change the root to the mount namespace's root, and the working directory to `folder`.

    They differ only in a chroot, where pivot_root would leave the whole machine above the new
    root, and the kernel then refuses user namespaces (unshare(2)).
    """
    here = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    own = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    # Re-entering the current mount namespace resets the root directory to its root.
    sc.setns(own, sc.CLONE_NEWNS)
    os.fchdir(here)
    os.close(own)
    os.close(here)


def _private_folders(plan: Plan, root: str) -> None:
    """Mount the writable directories, each with a size limit.

    This precedes the binds, because an installation may be below one of these paths.
    """
    owner = plan.id_base if plan.id_base is not None else -1
    open_to_all = "1777"
    for name, size, mode in (
        ("/tmp", plan.disk_bytes, open_to_all),  # noqa: S108 - the sandbox's own
        ("/dev/shm", 64 << 20, open_to_all),  # noqa: S108
        ("/run", 16 << 20, "755"),
        (LAB_HOME, plan.lab_bytes, "700"),
        (STUDENT_HOME, plan.disk_bytes, "755"),
    ):
        _tmpfs(root + name, size, mode, owner)


def _bind(source: str, target: str, *, readonly: bool) -> None:
    if os.path.isdir(source):
        os.makedirs(target, exist_ok=True)
    else:
        os.makedirs(os.path.dirname(target), exist_ok=True)
        Path(target).touch()
    sc.mount(source, target, flags=sc.MS_BIND | sc.MS_REC)
    if readonly:
        mount_flags = locked_flags(target)
        sc.mount("none", target, flags=sc.MS_REMOUNT | sc.MS_BIND | sc.MS_RDONLY | mount_flags)


def locked_flags(path: str) -> int:
    """Return the mount flags that a remount in a user namespace must repeat."""
    current_flags = os.statvfs(path).f_flag
    pairs = (
        (os.ST_NOSUID, sc.MS_NOSUID),
        (os.ST_NODEV, sc.MS_NODEV),
        (os.ST_NOEXEC, sc.MS_NOEXEC),
        (os.ST_NOATIME, 0x400),
        (os.ST_NODIRATIME, 0x800),
        (os.ST_RELATIME, 0x200000),
    )
    return sum(flag for seen, flag in pairs if current_flags & seen)


def _tmpfs(target: str, size: int, mode: str, owner: int) -> None:
    os.makedirs(target, exist_ok=True)
    data = f"size={size},mode={mode},nr_inodes={max(size // 4096, 1024)}"
    sc.mount("labkit", target, "tmpfs", sc.MS_NOSUID | sc.MS_NODEV, data)
    if owner >= 0:
        os.chown(target, owner, owner)


def _copy_given(source: Path, target: Path) -> None:
    """Copy one of the exercise's files. A link that leaves it becomes a copy, as in a release."""
    if source.is_dir():
        for link in copy_tree(source, target):
            _copy_given(source / link, target / link)
    elif source.is_file():
        shutil.copyfile(source, target)
        target.chmod(0o755 if is_executable(source) else 0o644)


def _copy_work(source: str, target: str) -> None:
    """Copy the student's files and links. One that has a given file's name replaces it."""

    def make_room(parent: str, names: list[str]) -> list[str]:
        relative = os.path.relpath(parent, source)
        directory = Path(target, relative)
        # Below a given link such as `here -> .`, a link's `..` could lead out of the tree.
        is_aliased = directory.resolve() != Path(os.path.realpath(target), relative)
        skipped = [name for name in names if is_aliased and Path(parent, name).is_symlink()]
        for name in set(names) - set(skipped):
            if (directory / name).is_file():
                (directory / name).unlink()
        return skipped

    shutil.copytree(source, target, symlinks=True, ignore=make_room, dirs_exist_ok=True)


def _chown_tree(top: str, owner: int, *, below: str = "") -> None:
    """Change the owner of everything in `top`, except the subtree `below`."""
    for folder, folders, files in os.walk(top):
        if below and folder.endswith(below):
            folders.clear()
            continue
        for name in (*folders, *files):
            os.chown(os.path.join(folder, name), owner, owner, follow_symlinks=False)
