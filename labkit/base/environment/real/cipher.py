"""Record encryption with AES-256-GCM, from the `cryptography` package."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter

KEY_BYTES = 32
_NONCE_BYTES = 12


class AesGcm:
    """A Cipher that uses AES-256-GCM, and so detects tampering and wrong keys."""

    __slots__ = ("_cipher",)

    def __init__(self, key: bytes) -> None:
        """Create a cipher. Raises InvalidParameter if the key has the wrong length."""
        if len(key) != KEY_BYTES:
            raise InvalidParameter(f"a key has {KEY_BYTES} bytes, not {len(key)}")
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._cipher = AESGCM(key)

    def seal(self, plain: bytes) -> bytes:
        """Encrypt bytes; return a random nonce followed by the ciphertext."""
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._cipher.encrypt(nonce, plain, None)

    def open(self, sealed: bytes) -> bytes:
        """Decrypt bytes. Raises InvalidParameter for a wrong key or modified data."""
        from cryptography.exceptions import InvalidTag

        try:
            return self._cipher.decrypt(sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:], None)
        except (InvalidTag, ValueError):
            raise InvalidParameter(
                "cannot open a sealed record: the key does not fit, or the record was changed",
                hint="unlock with the key that `swarm unlock-key` printed",
            ) from None

    @staticmethod
    def new_key() -> bytes:
        """Return a new random key."""
        return os.urandom(KEY_BYTES)


def stored_key(path: Path) -> bytes:
    """Return the key in a file, which is created on first use. Raises OSError."""
    if path.exists() and path.stat().st_size != KEY_BYTES:
        path.unlink()  # truncated by a power failure
    if not path.exists():
        temporary = path.with_name(f".writing-{os.urandom(6).hex()}")
        try:
            temporary.touch(0o600, exist_ok=False)
            temporary.write_bytes(AesGcm.new_key())
            # Unlike a rename, a link never replaces a key that is already in use.
            with suppress(FileExistsError):  # another process created it first
                os.link(temporary, path)
        finally:
            temporary.unlink(missing_ok=True)
    return path.read_bytes()
