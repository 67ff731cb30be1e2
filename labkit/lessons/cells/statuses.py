"""The exit statuses of a cell's commands, their advice, and the cell's interrupts.

If `%docker run` fails, the magic prints the error and returns, so IPython counts the cell as
successful. Each command therefore reports its exit status here, where the tutor and the recorders
collect it.
"""

from __future__ import annotations

import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

_collections: list[list[tuple[str, int]]] = []
_held_advice: list[list[str] | None] = []


@contextmanager
def collect_statuses() -> Iterator[list[tuple[str, int]]]:
    """Yield a list that receives each (command, status). An inner block hides its commands."""
    _collections.append([])
    try:
        yield _collections[-1]
    finally:
        _collections.pop()


@contextmanager
def noting_interrupts() -> Iterator[list[float]]:
    """Yield a list that gets the time of each SIGINT, which a command may handle silently."""
    times: list[float] = []
    handler = signal.getsignal(signal.SIGINT)
    if not callable(handler) or threading.current_thread() is not threading.main_thread():
        yield times
        return

    def note(number: int, frame: FrameType | None) -> None:
        times.append(time.time())
        handler(number, frame)

    signal.signal(signal.SIGINT, note)
    try:
        yield times
    finally:
        if signal.getsignal(signal.SIGINT) is note:
            signal.signal(signal.SIGINT, handler)


def report_status(command: str, status: int) -> None:
    """Report that a command has ended."""
    if _collections:
        _collections[-1].append((command, status))


@contextmanager
def collect_advice(advice: list[str] | None) -> Iterator[None]:
    """Put the block's advice into a list instead of showing it. With None, it is shown."""
    _held_advice.append(advice)
    try:
        yield
    finally:
        _held_advice.pop()


def hold_advice(text: str) -> bool:
    """Return whether the tutor takes this advice, because a task may have a better hint."""
    advice = _held_advice[-1] if _held_advice else None
    if advice is not None and text not in advice:
        advice.append(text)
    return advice is not None


def running_magic() -> str:
    """Return the innermost magic's line as it is written in the cell, without the `%`."""
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        is_call = frame.f_code.co_name in ("run_line_magic", "run_cell_magic")
        if is_call and "magic_name" in frame.f_locals:
            return f"{frame.f_locals['magic_name']} {frame.f_locals['line']}"
        frame = frame.f_back
    return ""
