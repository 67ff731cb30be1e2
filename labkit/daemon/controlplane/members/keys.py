"""The data encryption key for a store's logs and snapshots, kept in a file beside them.

With autolock, the file is encrypted with an unlock key that the user keeps. Rotating that key
rewrites only this file, not the logs.
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.environment.interfaces import Cipher
from labkit.base.environment.real.cipher import KEY_BYTES, AesGcm
from labkit.base.errors import SystemFailure, Unavailable


class Locked(Unavailable):
    """The store cannot be opened without the unlock key."""

    def __init__(self) -> None:
        super().__init__(
            "Swarm is encrypted and needs to be unlocked before it can be used. "
            'Please use "docker swarm unlock" to unlock it.'
        )


def read_key(path: Path, lock: Cipher | None) -> bytes | None:
    """Return the key, or None without a file. Raises Locked, or InvalidParameter for a
    wrong lock.
    """
    try:
        content = path.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise SystemFailure(f"cannot read {path}: {error.strerror}") from error
    # An encrypted key is longer, by its nonce and tag.
    if len(content) == KEY_BYTES:
        return content
    if lock is None:
        raise Locked
    return lock.open(content)


def read_or_create_key(path: Path, lock: Cipher | None) -> bytes:
    """Return the key, after writing a new one if there is no file. Raises as `read_key` does."""
    key = read_key(path, lock)
    if key is None:
        key = AesGcm.new_key()
        write_key(path, key, lock)
    return key


def write_key(path: Path, key: bytes, lock: Cipher | None) -> None:
    """Write the key atomically and durably, encrypted with `lock` if given."""
    # Not `replace_file`: with one name, sealing the key overwrites a clear copy left by a kill.
    fresh = path.with_name(".key.new")
    try:
        with open(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            file.write(lock.seal(key) if lock is not None else key)
            file.flush()
            os.fsync(file.fileno())
        fresh.replace(path)
    except OSError as error:
        raise SystemFailure(f"cannot write {path}: {error.strerror}") from error
