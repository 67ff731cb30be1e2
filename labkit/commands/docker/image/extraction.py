"""Safe extraction of an engine's tar stream, for `docker cp` and `docker build --output`."""

from __future__ import annotations

import os
import posixpath
import tarfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call

__all__ = ["ONLY_CONTENT", "extract_archive"]

ONLY_CONTENT = (".", "/")
"""The names of an archive's root that stand for a directory's content."""


def _clean_member(member: tarfile.TarInfo, root: str, renamed: str) -> tarfile.TarInfo | None:
    """Move a member to another root name; return None if it would escape its directory."""
    name = _replace_root(member.name, root, renamed)
    if name.startswith("/") or ".." in name.split("/"):
        return None
    member.name = name
    if member.islnk():
        member.linkname = _replace_root(member.linkname, root, renamed)
    return member


def _replace_root(name: str, root: str, renamed: str) -> str:
    """Return `name` with `renamed` in place of `root`, the archive's name for the copied path.

    `root` is `.` for the content of a directory and `/` for the whole file system.
    """
    if root == "/":
        name = f"./{name.lstrip('/')}"
    name = posixpath.normpath(name)
    if root in ONLY_CONTENT:
        return name if name.startswith("..") else posixpath.normpath(f"{renamed}/{name}")
    if name == root or name.startswith(f"{root}/"):
        return posixpath.normpath(renamed + name[len(root) :])
    return name


def extract_archive(call: Call, response: Any, directory: Path, root: str, renamed: str) -> int:
    """Extract a tar stream below `directory`, with `root` renamed, and return its size."""
    size = 0
    with tarfile.open(fileobj=response, mode="r|") as tar:
        for member in tar:
            size += 512 + (member.size + 511) // 512 * 512
            cleaned = _clean_member(member, root, renamed)
            if cleaned is None:
                raise CommandError(f"refusing {member.name}: its path is outside {directory}")
            keep_owner = call.flags.get("archive") and os.geteuid() == 0
            _extract_member(tar, cleaned, directory, keep_owner)
    return size + 1024


def _extract_member(
    tar: tarfile.TarFile, member: tarfile.TarInfo, directory: Path, keep_owner: bool
) -> None:
    """Extract one member, never through a symbolic link below `directory`."""
    parent = directory
    for component in posixpath.dirname(member.name).split("/"):
        parent = parent / component if component else parent
        if parent != directory and parent.is_symlink():
            raise CommandError(f"refusing {member.name}: {parent} is a symbolic link")
    if member.isdev():
        return
    if member.islnk() and not (directory / member.linkname).resolve().is_relative_to(
        directory.resolve()
    ):
        raise CommandError(f"refusing {member.name}: it is a link to {member.linkname}")
    if member.issym():
        # Like `docker cp`, allow any link target: nothing is extracted through the link.
        _link(directory / member.name, member, keep_owner)
        return
    try:
        if hasattr(tarfile, "data_filter"):
            tar.extract(
                member, directory, numeric_owner=keep_owner, filter="tar" if keep_owner else "data"
            )
        else:
            tar.extract(_sanitize_member(member, keep_owner), directory, numeric_owner=True)
    except tarfile.TarError as error:
        raise CommandError(f"cannot copy {member.name}: {error}") from error
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise CommandError(f"open {directory / member.name}: {reason}") from error


def _sanitize_member(member: tarfile.TarInfo, owner: bool) -> tarfile.TarInfo:
    """Emulate tarfile's extraction filters, which Python lacks before 3.11.4 (Debian 12)."""
    member.mode &= 0o755
    if not owner:
        member.uid, member.gid = os.geteuid(), os.getegid()
        member.mode |= 0o700 if member.isdir() else 0o600
    return member


def _link(path: Path, member: tarfile.TarInfo, keep_owner: bool) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.is_symlink() or path.is_file():
        path.unlink()
    try:
        path.symlink_to(member.linkname)
        if keep_owner:
            os.lchown(path, member.uid, member.gid)
    except OSError as error:
        raise CommandError(f"cannot copy {member.name}: {error.strerror}") from error
