"""A fast import of aiohttp that skips loading the system's CA certificates.

On import, aiohttp reads them twice for its two default SSL contexts, which takes a seventh of the
daemon's start-up time. No lab process uses those contexts: each caller passes its own. A caller
that did not would trust fewer servers than it should, never more.
"""

from __future__ import annotations

import os
from importlib import import_module

_CA_FILE_VARIABLE = "SSL_CERT_FILE"


def import_aiohttp() -> None:
    """Import aiohttp. Call this before any other import of it, and before any thread starts a
    program or creates an SSL context.
    """
    before = os.environ.get(_CA_FILE_VARIABLE)
    os.environ[_CA_FILE_VARIABLE] = os.devnull
    try:
        import_module("aiohttp")
    finally:
        if before is None:
            del os.environ[_CA_FILE_VARIABLE]
        else:
            os.environ[_CA_FILE_VARIABLE] = before
