"""Docker-style IDs: 64 lower-case hexadecimal digits, of which 12 are displayed."""

from __future__ import annotations

import os
import re

SHORT_ID_LENGTH = 12
_HEX = re.compile(r"[0-9a-f]{1,64}\Z")


def new_id() -> str:
    """Return a random 256-bit ID as 64 hexadecimal digits.

    The first twelve digits are never all decimal, because some resolvers treat a host name of
    digits as a number. Docker rejects such IDs for the same reason.
    """
    while True:
        identifier = os.urandom(32).hex()
        if not identifier[:SHORT_ID_LENGTH].isdecimal():
            return identifier


def short_id(identifier: str) -> str:
    """Return the first twelve digits of an ID, without any `sha256:` prefix."""
    return identifier.removeprefix("sha256:")[:SHORT_ID_LENGTH]


def is_id_prefix(text: str) -> bool:
    """Return whether `text` could be a prefix of an ID."""
    return _HEX.match(text) is not None
