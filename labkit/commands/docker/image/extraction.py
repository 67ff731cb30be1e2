"""Safe extraction of an engine's tar stream, for `docker cp` and `docker build --output`."""

from __future__ import annotations

import os
import posixpath
import tarfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.files.extraction import extracting_to

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


ONLY_CONTENT = (".", "/")
"""The names of an archive's root that stand for a directory's content."""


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
    raise CommandError(f"refusing {name}: the engine was asked for {root}")


def extract_archive(call: Call, response: Any, directory: Path, root: str, renamed: str) -> int:
    """Extract a tar stream below `directory`, with `root` renamed, and return its size."""
    keep_owner = bool(call.flags.get("archive")) and os.geteuid() == 0
    size, name = 0, ""
    try:
        with (
            tarfile.open(fileobj=response, mode="r|") as tar,
            extracting_to(directory) as extractor,
        ):
            for member in tar:
                size += 512 + (member.size + 511) // 512 * 512
                member.name = _replace_root(member.name, root, renamed)
                if member.islnk():
                    member.linkname = _replace_root(member.linkname, root, renamed)
                name = member.name
                extractor.add_member(tar, member, keep_owner=keep_owner)
    except (tarfile.TarError, ValueError) as error:
        raise CommandError(f"cannot copy to {directory / name}: {error}") from error
    except OSError as error:
        reason = error.strerror or str(error)
        raise CommandError(f"open {directory / name}: {reason[:1].lower()}{reason[1:]}") from error
    return size + 1024
