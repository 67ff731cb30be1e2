"""Dispatch of the subcommands of `labkit course`, `labkit exercise` and `labkit gradebook`."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import SystemFailure
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch
from labkit.commands.grammar.tree import Tree
from labkit.commands.surface import Surface
from labkit.commands.terminal import TerminalSurface


def run_subcommand(
    table: Tree,
    argv: Sequence[str],
    package: str = "labkit.instructor.gradebook",
    surface: Surface | None = None,
    *,
    selection: Selection,
) -> int:
    """Run a subcommand and return its exit code. Raises LabkitError, also for file errors."""
    try:
        return dispatch(
            table,
            argv,
            LabClient(selection),
            surface or TerminalSurface(),
            package=package,
            misuse=2,
        )
    except BrokenPipeError:
        raise
    except OSError as error:
        path = f"{error.filename}: " if error.filename else ""
        raise SystemFailure(
            f"{argv[0]} failed: {path}{error.strerror or error}",
            hint="check the path, its permissions and the free space, then repeat the command",
        ) from error
