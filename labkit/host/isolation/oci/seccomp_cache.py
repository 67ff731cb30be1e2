"""A cache of compiled seccomp filters, reused between container starts.

An engine sends the same profile of some hundred lines with every container; compiling it takes
longer than everything else that a start does.
"""

from __future__ import annotations

import contextlib
import json
import os
from binascii import crc32
from collections.abc import Iterable, Mapping
from typing import Any

from labkit.base.files.stored_file import replace_file

_FORMAT = "2"
_cache_directory = ""


def set_cache_directory(folder: str) -> None:
    """Set the cache directory for compiled filters. No other user may be able to write to it."""
    global _cache_directory
    _cache_directory = folder


def compile_cached(profile: Mapping[str, Any], capabilities: Iterable[str]) -> bytes | None:
    """Return the compiled filter for linux.seccomp. Raises InvalidParameter for an invalid
    profile.
    """
    text = json.dumps(profile, sort_keys=True)
    # The result depends on the kernel and this program as well as the profile. The full key is
    # stored before the filter and compared, so the file name need not be a cryptographic hash.
    key_parts = (_FORMAT, os.uname().release, os.uname().machine, *sorted(capabilities), text, "")
    key = "\0".join(key_parts).encode()
    name = f"filter-{len(key)}-{crc32(key):08x}"
    if _cache_directory:
        with contextlib.suppress(OSError), open(f"{_cache_directory}/{name}", "rb") as file:
            cached = file.read()
            if cached.startswith(key):
                return cached[len(key) :] or None
    from labkit.host.isolation.seccomp.profile import compile_profile, parse_profile

    program = compile_profile(parse_profile(text), capabilities)
    if _cache_directory and program:
        path = f"{_cache_directory}/{name}"
        with contextlib.suppress(OSError):
            replace_file(path, key + program, mode=0o644, durable=False, follow_symlinks=False)
    return program
