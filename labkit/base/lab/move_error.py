"""Passing the error of a failed `labkit move` from a child process to its parent, on stderr."""

from __future__ import annotations

import json
import sys

from labkit.base.errors import LabkitError, SystemFailure


def write_move_error(error: LabkitError | OSError) -> None:
    """Write an error and its hint to stderr as one line of JSON."""
    hint = error.hint if isinstance(error, LabkitError) else None
    print(json.dumps([str(error), hint or ""]), file=sys.stderr)


def parse_move_error(stderr: bytes) -> SystemFailure:
    """Return the error that `write_move_error` wrote, or else the last line of `stderr`."""
    last_line = stderr.decode(errors="replace").strip().rpartition("\n")[2]
    try:
        message, hint = json.loads(last_line)
    except (ValueError, TypeError):
        message, hint = last_line or "it was interrupted", ""
    return SystemFailure(str(message), hint=str(hint) or None)
