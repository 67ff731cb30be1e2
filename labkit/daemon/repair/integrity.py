"""Checks of single stored files. Each returns what is wrong, such as "is empty", or ""."""

from __future__ import annotations

import json
import sqlite3
import struct
from contextlib import closing
from pathlib import Path
from typing import Any

MISSING = "is missing"

_KEY_SIZES = (32, 60)  # an AES-256 key, and one that autolock has sealed with a nonce and a tag
# The page size, the last frame and the last checkpointed frame (sqlite.org/walformat.html).
_WAL_INDEX = struct.Struct("=14xHI76xI")
_WAL_HEADER_BYTES, _FRAME_HEADER_BYTES = 32, 24


def _size_problem(path: Path) -> str:
    try:
        return "" if path.stat().st_size else "is empty"
    except FileNotFoundError:
        return MISSING


def read_object(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file, or an empty one if the file is missing or damaged."""
    try:
        value = json.loads(path.read_bytes())
    except (FileNotFoundError, ValueError):
        return {}
    return value if isinstance(value, dict) else {}


def json_problem(path: Path, field: str, *, required: bool = False) -> str:
    """Check that a file holds a JSON object with `field`."""
    if field in read_object(path) or not (required or path.exists()):
        return ""
    return _size_problem(path) or "is truncated or corrupt"


def key_problem(path: Path) -> str:
    """Check the encryption key of a cluster's store."""
    problem = _size_problem(path)
    if not problem and path.stat().st_size not in _KEY_SIZES:
        return "is truncated"
    return problem


def pem_problem(path: Path) -> str:
    """Check that a certificate or private key is complete."""
    problem = _size_problem(path)
    if not problem and not path.read_bytes().rstrip().endswith(b"-----"):
        return "is truncated"
    return problem


def open_read_only(path: Path) -> sqlite3.Connection:
    """Open a database so that neither it nor its write-ahead log changes."""
    # Without a log, read-only mode would create one, which fails on a full disk.
    option = "mode=ro" if Path(f"{path}-wal").exists() else "immutable=1"
    return sqlite3.connect(f"{path.absolute().as_uri()}?{option}", uri=True, timeout=0)


def database_problem(path: Path, *, required: bool) -> str:
    """Check an SQLite database. Unless it is `required`, it need not have been created yet."""
    problem = _size_problem(path)
    if problem:
        return problem if required else ""
    if _has_short_log(path):
        return f"has lost changes, because {path.name}-wal is truncated or missing"
    try:
        with closing(open_read_only(path)) as database:
            if database.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
                return "is truncated or corrupt"
            has_tables = database.execute("SELECT 1 FROM sqlite_master").fetchone()
    except sqlite3.OperationalError:
        return ""  # a full disk or a lock is no damage, and the database's user reports it
    except sqlite3.DatabaseError:
        return "is truncated or corrupt"
    return "is empty" if required and not has_tables else ""


def _has_short_log(path: Path) -> bool:
    """Return whether the write-ahead log lacks commits. SQLite would drop them silently."""
    try:
        page_bytes, frames, checkpointed = _WAL_INDEX.unpack_from(Path(f"{path}-shm").read_bytes())
    except (FileNotFoundError, struct.error):
        return False
    log = Path(f"{path}-wal")
    size = log.stat().st_size if log.exists() else 0
    needed = _WAL_HEADER_BYTES + frames * (_FRAME_HEADER_BYTES + page_bytes)
    return bool(frames > checkpointed and size < needed)
