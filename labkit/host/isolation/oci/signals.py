"""Signals by name or number, as `kill` takes them."""

from __future__ import annotations

import signal

from labkit.base.errors import InvalidParameter


def signal_number(text: str) -> int:
    """Parse a signal such as `9`, `KILL`, `SIGKILL` or `SIGRTMIN+3`; 0 tests whether a process
    exists.

    Raises InvalidParameter with runc's message.
    """
    if text.isdecimal():
        if int(text) <= signal.SIGRTMAX:
            return int(text)
        raise InvalidParameter(f'unknown signal "{text}"')
    name, plus, offset = text.upper().removeprefix("SIG").partition("+")
    try:
        number = int(signal.Signals[f"SIG{name}"]) + (int(offset) if plus else 0)
    except (KeyError, ValueError):
        raise InvalidParameter(f'unknown signal "{text}"') from None
    return number
