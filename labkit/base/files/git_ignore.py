"""Keeping a directory of personal data out of the Git repository around it."""

from __future__ import annotations

from pathlib import Path

from labkit.base.files.stored_file import replace_file


def hide_from_git(directory: Path) -> bool:
    """Give a directory a .gitignore for all that it holds. Return whether it now has such a file.

    An existing .gitignore is the user's, and the top of a repository holds their other work.
    """
    path = directory / ".gitignore"
    if path.is_file():
        return b"*" in path.read_bytes().split()
    if path.is_symlink() or (directory / ".git").exists():
        return False
    replace_file(path, "# labkit wrote this file, because this is students' data.\n*\n")
    return True
