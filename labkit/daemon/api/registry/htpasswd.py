"""Basic authentication against an htpasswd file (bcrypt entries, as `htpasswd -B` writes them)."""

from __future__ import annotations

import asyncio
import base64
import binascii
import hashlib
import hmac
import secrets
from pathlib import Path

import bcrypt

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode

_BCRYPT_PREFIXES = ("$2a$", "$2b$", "$2y$")
_PASSWORD_BYTES_MAX = 72
"""The longest password that bcrypt uses; the library rejects longer ones instead of truncating."""
_CACHE_SIZE_MAX = 256


class Accounts:
    """The registry's users, from an htpasswd file that is reloaded when it changes."""

    def __init__(self, path: Path, realm: str = "Registry Realm") -> None:
        self._path = path
        self.challenge = f'Basic realm="{realm}"'
        self._hashes: dict[str, bytes] = {}
        self._stamp: tuple[int, int] = (0, 0)
        # bcrypt is slow by design and a pull sends many requests, so valid credentials are cached
        # as HMACs under a per-process key, never as plain text.
        self._key = secrets.token_bytes(32)
        self._verified: set[bytes] = set()
        self._dummy_hash = bcrypt.hashpw(secrets.token_hex(8).encode(), bcrypt.gensalt(10))
        self._load()

    def _load(self) -> None:
        """Reload the file if it changed. Raises InvalidParameter for a line that is not a bcrypt
        entry.
        """
        try:
            stat = self._path.stat()
            stamp = (stat.st_mtime_ns, stat.st_size)
            if stamp == self._stamp:
                return
            lines = decode(self._path.read_bytes(), self._path.name).splitlines()
        except (OSError, InvalidParameter) as error:
            raise InvalidParameter(
                f"cannot read the password file {self._path}: {error}",
                hint="htpasswd -Bbn USER PASSWORD writes one",
            ) from error
        hashes: dict[str, bytes] = {}
        for number, line in enumerate(lines, 1):
            if not line.strip() or line.startswith("#"):
                continue
            user, _, hashed = line.strip().partition(":")
            if not user or not hashed.startswith(_BCRYPT_PREFIXES):
                raise InvalidParameter(
                    f"{self._path}, line {number}: only bcrypt entries are supported",
                    hint="htpasswd needs -B",
                )
            hashes[user] = hashed.encode()
        self._hashes, self._stamp = hashes, stamp
        self._verified.clear()

    async def is_allowed(self, header: str) -> bool:
        """Return whether an Authorization header has a valid user name and password."""
        scheme, _, encoded = header.partition(" ")
        if scheme.lower() != "basic":
            return False
        try:
            text = base64.b64decode(encoded.strip(), validate=True).decode()
        except (binascii.Error, UnicodeDecodeError):
            return False
        user, _, password = text.partition(":")
        await asyncio.to_thread(self._load)
        hashed = self._hashes.get(user, self._dummy_hash)
        key = hmac.digest(self._key, hashed + b"\0" + text.encode(), hashlib.sha256)
        if key in self._verified:
            return True
        # An unknown user costs the same time as a wrong password.
        is_valid = await asyncio.to_thread(_password_matches, password.encode(), hashed)
        if not is_valid or user not in self._hashes:
            return False
        if len(self._verified) >= _CACHE_SIZE_MAX:
            self._verified.clear()
        self._verified.add(key)
        return True


def _password_matches(password: bytes, hashed: bytes) -> bool:
    if len(password) > _PASSWORD_BYTES_MAX:
        return False
    try:
        return bcrypt.checkpw(password, hashed)
    except ValueError:
        return False
