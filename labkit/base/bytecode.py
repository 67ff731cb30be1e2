"""A bytecode cache in the lab's home, for when Python cannot write one beside the source.

Compiling labkit takes longer than starting it. But the source may belong to another user or be on a
read-only file system, or PYTHONDONTWRITEBYTECODE may be set, as in many container images. With
`sys.pycache_prefix` alone, Python would ignore existing caches and recompile the standard library.
"""

from __future__ import annotations

import contextlib
import os
import sys
from importlib.machinery import SourceFileLoader
from pathlib import Path

_SOURCE = Path(__file__).parent


def enable_bytecode_cache(home: Path) -> None:
    """Cache this process's bytecode under `home`. Current bytecode beside the source is
    still used.
    """
    if not sys.dont_write_bytecode and os.access(_SOURCE, os.W_OK):
        return
    cache_dir = str(home / "bytecode")
    read, write = SourceFileLoader.get_data, SourceFileLoader.set_data

    def get_data(loader: SourceFileLoader, path: str) -> bytes:
        if path.endswith(".pyc"):
            with contextlib.suppress(OSError):
                return read(loader, cache_dir + path)
        return read(loader, path)

    def set_data(loader: SourceFileLoader, path: str, data: bytes, **_: int) -> None:
        write(loader, cache_dir + path, data, _mode=0o600)

    # This class loads every source module; an editable install wraps it in its own loader.
    setattr(SourceFileLoader, "get_data", get_data)  # noqa: B010
    setattr(SourceFileLoader, "set_data", set_data)  # noqa: B010
    sys.dont_write_bytecode = False
