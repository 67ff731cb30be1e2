"""A published port, in the forms in which people name it."""

from __future__ import annotations

import re

_PORT = re.compile(r"(?:(?:https?://)?[\w.-]*:)?(\d{1,5})(?:/(?:tcp|udp)?)?")


def port_in(text: str) -> int:
    """Return the port of `8080`, `:8080/tcp` or `http://localhost:8080/`, or 0."""
    match = _PORT.fullmatch(text)
    return int(match[1]) if match else 0
