"""Imports aiohttp without the seventh of a daemon's start that it spends on certificates.

When imported it reads all authorities of the machine, twice, for its two default contexts. No
process of the lab relies on those: each caller brings a context of its own. One that did not would
trust fewer servers than it should, never more.
"""

from __future__ import annotations

import os
from importlib import import_module

__all__ = ["import_aiohttp"]

_AUTHORITIES = "SSL_CERT_FILE"


def import_aiohttp() -> None:
    """Before anything else does, and before a thread starts programs or makes a context."""
    before = os.environ.get(_AUTHORITIES)
    os.environ[_AUTHORITIES] = os.devnull
    try:
        import_module("aiohttp")
    finally:
        if before is None:
            del os.environ[_AUTHORITIES]
        else:
            os.environ[_AUTHORITIES] = before
