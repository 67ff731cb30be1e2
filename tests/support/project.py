"""The project's files, and which of them load which."""

from __future__ import annotations

import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path, PurePosixPath
from typing import NamedTuple

PATTERN_FROM = 20
"""So many files of one kind in a directory, if a test used them all, are stored as a pattern."""


def project_files(root: Path) -> list[str]:
    """Return the files that Git has, or would add."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.check_output(listing, cwd=root, text=True).split("\0")
    return sorted(name for name in names if (root / name).is_file())


def closure(start: Iterable[str], neighbours: Callable[[str], Iterable[str]]) -> set[str]:
    reached, pending = set(), list(start)
    while pending:
        file = pending.pop()
        if file not in reached:
            reached.add(file)
            pending += neighbours(file)
    return reached


class Import(NamedTuple):
    importer: str
    imported: str
    is_at_top: bool


def find_imports(root: Path) -> list[Import]:
    """Return the imports among the files of labkit and of the tests."""
    import grimp  # the tools that only list files also run without the test dependencies

    graph = grimp.build_graph("labkit", "tests", exclude_type_checking_imports=True, cache_dir=None)
    paths = {}
    for module in graph.modules:
        stem = module.replace(".", "/")
        for path in (f"{stem}.py", f"{stem}/__init__.py"):
            if (root / path).is_file():
                paths[module] = path
    imports = []
    for module, path in paths.items():
        lines = (root / path).read_bytes().splitlines()
        for imported in graph.find_modules_directly_imported_by(module) & paths.keys():
            for detail in graph.get_import_details(importer=module, imported=imported):
                is_indented = lines[detail["line_number"] - 1].startswith(b" ")
                imports.append(Import(path, paths[imported], not is_indented))
    return imports


class Project:
    """Only imports at the top of a module count as loading.

    labkit imports much of itself inside functions, or by name. Counting that would make nearly
    every test load everything; the record has what a test really reached in those ways.
    """

    def __init__(self, root: Path, imports: Iterable[Import]) -> None:
        self.root = root
        self.files = project_files(root)
        self.loads: dict[str, set[str]] = {}
        """For each module of labkit and of the tests, the modules that are loaded with it."""
        self.importers: dict[str, set[str]] = defaultdict(set)
        """The modules that import a module anywhere, also in a function."""
        known = set(self.files)
        for file in self.files:
            path = PurePosixPath(file)
            is_in_package = str(path.with_name("__init__.py")) in known
            if path.suffix == ".py" and is_in_package:
                self.loads[file] = self._loaded_before(file) & known
        for importer, imported, is_at_top in imports:
            self.importers[imported].add(importer)
            if is_at_top:
                self.loads.setdefault(importer, set()).add(imported)
        self.covered_by = cache(self._covered_by)
        self._by_pattern = defaultdict(set)
        for file in self.files:
            for pattern in _patterns_of(file):
                self._by_pattern[pattern].add(file)

    @staticmethod
    def _loaded_before(path: str) -> set[str]:
        """Python loads a module's packages, and pytest a test's conftest.py files."""
        names = ["__init__.py"]
        if PurePosixPath(path).name.startswith("test_"):
            names.append("conftest.py")
        return {str(parent / name) for parent in PurePosixPath(path).parents for name in names}

    def _covered_by(self, entry: str) -> frozenset[str]:
        """Return the files that an entry of the record stands for, with all that they load."""
        files = self._by_pattern.get(entry, [entry])
        return frozenset(closure(files, lambda file: self.loads.get(file, ())))

    def shorten(self, test: str, used: set[str]) -> list[str]:
        """Return few entries that cover the used files, beyond what the test itself loads."""
        patterns = set()
        for pattern in {pattern for file in used for pattern in _patterns_of(file)}:
            files = self._by_pattern.get(pattern, set())
            if len(files) >= PATTERN_FROM and files <= used:
                patterns.add(pattern)
        entries, covered = [], set(self.covered_by(test))
        for entry in sorted(used | patterns, key=lambda name: (-len(self.covered_by(name)), name)):
            if not self.covered_by(entry) <= covered:
                entries.append(entry)
                covered |= self.covered_by(entry)
        return sorted(entries)


def _patterns_of(file: str) -> list[str]:
    """Return `a/*.py` and `a/b/*.py` for `a/b/c.py`. The star matches slashes too."""
    path = PurePosixPath(file)
    return [f"{parent}/*{path.suffix}" for parent in path.parents[:-1]]
