"""A fast import of aiohttp that skips loading the system's CA certificates.

On import, aiohttp reads them twice for its two default SSL contexts, which takes a seventh of the
daemon's start-up time. No lab process uses those contexts: each caller passes its own. A caller
that did not would trust fewer servers than it should, never more.
"""

from __future__ import annotations

import os
from importlib import import_module

from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - aiohttp reads a variable on import


def import_aiohttp() -> None:
    """Import aiohttp. Call this before any other import of it, and before any thread starts a
    program or creates an SSL context.
    """
    before = dict(ENVIRONMENT)
    replace_environment({**before, "SSL_CERT_FILE": os.devnull})
    try:
        import_module("aiohttp")
    finally:
        replace_environment(before)
