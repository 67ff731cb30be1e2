"""Parsing of signal names and numbers for `kill`, `stop` and STOPSIGNAL."""

from __future__ import annotations

import signal

from labkit.base.errors import InvalidParameter

_MAX_SIGNAL = 64


def parse_signal(text: str) -> int:
    """Return the number of a signal such as `TERM`, `SIGTERM`, `15` or `RTMIN+3`.

    Raises InvalidParameter with Docker's message.
    """
    stripped = text.strip()
    if stripped.removeprefix("-").isdecimal():
        number = int(stripped[:20])
        if 0 < number <= _MAX_SIGNAL:
            return number
        if number == 0:
            raise InvalidParameter(f"invalid signal: {text}")
        raise InvalidParameter(f"the linux daemon does not support signal {number}")
    name = stripped.upper().removeprefix("SIG")
    base, sign, offset = name, 0, ""
    for operator, direction in (("+", 1), ("-", -1)):
        if operator in name:
            base, _, offset = name.partition(operator)
            sign = direction
    if base in ("RTMIN", "RTMAX") and (not sign or offset.isdecimal()):
        number = int(getattr(signal, f"SIG{base}")) + sign * int(offset or 0)
        if signal.SIGRTMIN <= number <= signal.SIGRTMAX:
            return number
    elif name.isalnum() and isinstance(getattr(signal, f"SIG{name}", None), signal.Signals):
        return int(getattr(signal, f"SIG{name}"))
    raise InvalidParameter(
        f"invalid signal: {text}", hint="use a name such as TERM or KILL, or a number from 1 to 64"
    )
