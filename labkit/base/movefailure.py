"""Why a move between kernels failed, on its way from the process that knows to one that waits."""

from __future__ import annotations

import json
import sys

from labkit.base.errors import LabkitError, SystemFailure

__all__ = ["heard", "tell"]


def tell(error: LabkitError | OSError) -> None:
    """Write it to stderr, as one line."""
    hint = error.hint if isinstance(error, LabkitError) else None
    print(json.dumps([str(error), hint or ""]), file=sys.stderr)


def heard(stderr: bytes) -> SystemFailure:
    """What was told; or else the last words of a process that did not get so far."""
    last = stderr.decode(errors="replace").strip().rpartition("\n")[2]
    try:
        message, hint = json.loads(last)
    except (ValueError, TypeError):
        message, hint = last or "it was interrupted", ""
    return SystemFailure(str(message), hint=str(hint) or None)
