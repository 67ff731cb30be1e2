"""The progress of one replay, which `labkit handin` reports to the notebook that waits for it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

PREFIX = "progress: "
_IS_SHOWN = ContextVar("is_shown", default=False)


@contextmanager
def showing_progress() -> Iterator[None]:
    """Print the block's progress to stderr."""
    token = _IS_SHOWN.set(True)
    try:
        yield
    finally:
        _IS_SHOWN.reset(token)


def report_progress(text: str) -> None:
    """Report what the replay does next, if it runs within `showing_progress`."""
    if _IS_SHOWN.get():
        print(PREFIX + text, file=sys.stderr, flush=True)
