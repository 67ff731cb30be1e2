"""Locking and atomic replacement of small files that several processes update.

Read, change and write such a file inside `locked`, or one of two concurrent updates is lost.
Readers need no lock, because `replace_file` never exposes a partial file.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any


@contextlib.contextmanager
def locked(path: Path) -> Iterator[None]:
    """Exclude other threads and processes that lock `path`. Not reentrant. Raises OSError.

    The lock is on a separate file, because `path` itself is replaced and NFS cannot lock a
    directory. The kernel releases it if the process dies.
    """
    path = Path(os.path.realpath(path))
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    lock_path = path.with_name(f".{path.name}.flock")
    while True:
        descriptor = os.open(lock_path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            if _is_same_file(descriptor, lock_path):  # else the previous holder has removed it
                try:
                    yield
                finally:
                    lock_path.unlink(missing_ok=True)
                return
        finally:
            os.close(descriptor)


def _is_same_file(descriptor: int, path: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(descriptor), path.lstat())
    except FileNotFoundError:
        return False


def replace_file(path: Path, content: str | bytes, *, mode: int = 0o600) -> None:
    """Write a whole file or nothing. Raises OSError.

    A symbolic link stays, and its target is replaced. An existing file keeps its permissions, and a
    new one gets `mode`. A pipe or a device is written to, never replaced.
    """
    data = content.encode(errors="replace") if isinstance(content, str) else content
    with contextlib.suppress(FileNotFoundError):
        existing = path.stat().st_mode
        if not stat.S_ISREG(existing):
            path.write_bytes(data)
            return
        mode = stat.S_IMODE(existing)
    target = Path(os.path.realpath(path))
    temporary = target.with_name(f".writing-{os.urandom(6).hex()}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            with contextlib.suppress(PermissionError):  # a shared folder may have no modes
                os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        temporary.replace(target)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


def append_json_line(path: Path, value: object) -> None:
    """Add a line to a file that only grows, and wait until it is on the disk. Raises OSError."""
    with open(path, "ab") as file:
        # The newline comes first, to end a line that a power failure has cut off.
        file.write(b"\n" + json.dumps(value).encode())
        file.flush()
        os.fsync(file.fileno())


def read_json_lines(path: Path) -> list[Any]:
    """Return the complete lines that `append_json_line` has written. Raises OSError."""
    values = []
    with contextlib.suppress(FileNotFoundError):
        for line in path.read_bytes().splitlines():
            with contextlib.suppress(ValueError):
                values.append(json.loads(line.rstrip(b"\0")))
    return values
