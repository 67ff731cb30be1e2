"""What Git ignores: reading its rules, and keeping personal data out of a repository."""

from __future__ import annotations

import json
import os
import re
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from labkit.base.files.stored_file import replace_file
from labkit.base.files.text_files import SETTINGS_BYTES_MAX

if TYPE_CHECKING:
    from pathspec import GitIgnoreSpec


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


class IgnoreRules:
    """Git's rules for the paths below `root`. They need no repository, and no Git."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._rules: dict[Path, GitIgnoreSpec] = {}
        self._directories: dict[str, bool] = {}
        repository = next((p for p in (root, *root.parents) if os.path.lexists(p / ".git")), root)
        self._top = repository
        # A repository of dotfiles ignores the whole directory, and so singles out nothing.
        if any(self._matches(p, "/") for p in (root, *root.parents) if repository in p.parents):
            self._top = root

    def ignored_as(self, path: str) -> str:
        """Return `path` if Git ignores it, DIRECTORY/ if Git ignores that above it, or else ""."""
        for directory in map(str, reversed(PurePosixPath(path).parents[:-1])):
            if directory not in self._directories:
                self._directories[directory] = self._matches(self._root / directory, "/")
            if self._directories[directory]:
                return f"{directory}/"
        return path if self._matches(self._root / path, "") else ""

    def _matches(self, path: Path, suffix: str) -> bool:
        """Return the verdict of the nearest file of rules that has one."""
        for directory in path.parents:
            if directory not in self._rules:
                self._rules[directory] = _read_rules(directory)
            if rules := self._rules[directory]:
                verdict = rules.check_file(path.relative_to(directory).as_posix() + suffix).include
                if verdict is not None:
                    return verdict
            if directory == self._top:
                break
        return False


def _read_rules(directory: Path) -> GitIgnoreSpec:
    from pathspec import GitIgnoreSpec

    valid = []
    for path in filter(os.path.isfile, (directory / ".git/info/exclude", directory / ".gitignore")):
        with suppress(OSError), open(path, "rb") as file:
            data = file.read(SETTINGS_BYTES_MAX)
            for line in data.decode(json.detect_encoding(data), "replace").splitlines():
                with suppress(ValueError, re.error):  # as in Git, an invalid one matches nothing
                    GitIgnoreSpec.from_lines([line])
                    valid.append(line)
    return GitIgnoreSpec.from_lines(valid)
