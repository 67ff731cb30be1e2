"""A terminal's line with the steps that are running and their seconds, so that no wait is silent.

It needs only the standard library, because `make lab` uses it before anything is installed.
"""

from __future__ import annotations

import os
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_REDRAW_S = 1.0
_REPEAT_S = 3.0
"""How often a log, which cannot redraw a line, gets a new one."""
_ERASE = "\x1b[K"

_lock = threading.Lock()
_started_at: dict[str, float] = {}
"""The running steps of all threads. The first of them draws the line."""


def _write(text: str) -> None:
    with suppress(OSError):  # the step matters more than its progress
        print(text, end="", file=sys.stderr, flush=True)


def _report(title: str, ended: threading.Event, is_terminal: bool) -> None:
    while not ended.wait(_REDRAW_S if is_terminal else _REPEAT_S):
        with _lock:
            if next(iter(_started_at), None) != title:
                continue
            now = time.monotonic()
            steps = [f"{step} ({now - start:.0f} s)" for step, start in _started_at.items()]
            line = f"labkit: {', '.join(steps)}"
            if is_terminal:
                # The cursor returns to the margin, so that another program's message replaces this.
                _write(f"{line[: shutil.get_terminal_size().columns - 1]}{_ERASE}\r")
            else:
                _write(f"{line}\n")


@contextmanager
def running_step(title: str) -> Iterator[None]:
    """Show a step, such as "starting the lab", on stderr while the block lasts."""
    is_terminal = sys.stderr.isatty() and os.getenv("TERM") != "dumb"
    ended = threading.Event()
    reporter = threading.Thread(target=_report, args=(title, ended, is_terminal), daemon=True)
    with _lock:
        _started_at[title] = time.monotonic()
    reporter.start()
    try:
        yield
    finally:
        ended.set()
        reporter.join()
        with _lock:
            del _started_at[title]
            if is_terminal:
                _write(_ERASE)
