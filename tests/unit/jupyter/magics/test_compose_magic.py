"""`%compose` and `%%compose`: what the command line gets, and what later cells remember."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from labkit.commands.compose.invocation import CELL_VARIABLE

FILE = "services: {web: {image: busybox}}\n"


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch, docker: Any) -> list[tuple[list[str], bytes | None]]:
    """Words and stdin of each command; the cell counts as a good file."""
    actual_calls: list[tuple[list[str], bytes | None]] = []

    def main(argv: Sequence[str], *, client: Any, surface: Any, cwd: Path) -> int:
        assert (client, cwd) == (docker.client, Path.cwd())
        given = None if surface.stdin is None else surface.stdin.read()
        actual_calls.append((list(argv), given))
        if given is not None:
            surface.remember_compose_file(given.decode())
        return 0

    monkeypatch.setattr("labkit.commands.compose.main", main)
    monkeypatch.setenv(CELL_VARIABLE, "")
    return actual_calls


def test_the_line_magic_passes_its_arguments_to_compose(shell: Any, calls: Any) -> None:
    shell.run_cell("%compose up -d --scale web=2").raise_error()
    assert calls == [(["up", "-d", "--scale", "web=2"], None)]


def test_the_cell_body_is_used_and_remembered_as_the_compose_file(shell: Any, calls: Any) -> None:
    shell.run_cell(f"%%compose -p shop up -d\n{FILE}").raise_error()
    assert calls == [(["-p", "shop", "-f", "-", "up", "-d"], FILE.encode())]
    assert os.environ[CELL_VARIABLE] == FILE


def test_a_cell_without_a_command_is_only_validated(shell: Any, calls: Any) -> None:
    shell.run_cell(f"%%compose\n{FILE}").raise_error()
    assert calls == [(["-f", "-", "config", "--quiet"], FILE.encode())]
