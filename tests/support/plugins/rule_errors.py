"""A pytest plugin that fails a test in which a rule of advice or of `explain` has raised.

The user sees no such error: the rule gives no advice, and writes to client-errors.log. An error in
this process fails its own test. The logs of kernels and other programs are read from a temporary
directory before it is removed, and from pytest's directories after the last test of each file.
A test that makes a rule raise on purpose has the mark `rule_raises`.
"""

from __future__ import annotations

import functools
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from labkit.commands import unexpected

_HOMES = (".", "*", "*/*")
"""Where in a test's directory a lab's home may be."""
_TEMPORARY = {"/tmp", "/var/tmp", tempfile.gettempdir()}


class RuleErrors:
    def __init__(self) -> None:
        self._unreported: list[str] = []
        self._known: set[tuple[Path, str]] = set()
        self._searched: set[Path] = set()

    def watch(self, patch: pytest.MonkeyPatch) -> None:
        append, rmtree = unexpected._append, shutil.rmtree

        def record_and_append(path: Path, text: str) -> None:
            self._record(_errors_in(text), path)
            append(path, text)

        @functools.wraps(rmtree)
        def search_and_remove(path: Any, *args: Any, **options: Any) -> None:
            if os.path.dirname(path) in _TEMPORARY:
                self._search(Path(path))
            rmtree(path, *args, **options)

        patch.setattr(unexpected, "_append", record_and_append)
        patch.setattr(tempfile, "_rmtree", search_and_remove, raising=False)  # Debian's own name
        patch.setattr(shutil, "rmtree", search_and_remove)

    def _record(self, errors: list[str], log: Path) -> None:
        self._known.update((log, error) for error in errors)
        self._unreported += [f"{log}: {error}" for error in errors]

    def _search(self, directory: Path) -> None:
        for home in _HOMES:
            with suppress(OSError):
                for log in directory.glob(f"{home}/client-errors.log"):
                    errors = _errors_in(log.read_text(errors="replace")) if log.is_file() else []
                    self._record(
                        [error for error in errors if (log, error) not in self._known], log
                    )

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> Iterator[None]:
        yield
        if nextitem is None or nextitem.path != item.path:
            directories = set(item.config._tmp_path_factory.getbasetemp().iterdir())
            for directory in directories - self._searched:
                self._search(directory.resolve())  # pytest links to each test's newest
            self._searched = directories
        errors, self._unreported = self._unreported, []
        if errors and not item.get_closest_marker("rule_raises"):
            pytest.fail("a rule has raised:\n" + "\n\n".join(errors[:3]), pytrace=False)


def _errors_in(log: str) -> list[str]:
    return [entry for entry in log.split("\n\n") if ", in a rule\n" in entry]


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "rule_raises: makes a rule of advice raise on purpose")
    plugin, patch = RuleErrors(), pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    plugin.watch(patch)
    config.pluginmanager.register(plugin)
