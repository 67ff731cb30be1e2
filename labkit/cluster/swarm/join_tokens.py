"""Join tokens: `SWMTKN-1-ROOT-SECRET`.

ROOT is the digest of the swarm's root certificate, by which a node knows the right managers before
it has any certificate. SECRET is the role's own, and can be changed.
"""

from __future__ import annotations

import hmac
from typing import NamedTuple

from labkit.base.errors import InvalidParameter

SECRET_BYTES = 16
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_SECRET_LENGTH = 25
_ROOT_LENGTH = 50
_ROOT_MAX = 1 << 256


def in_base36(data: bytes, length: int = _SECRET_LENGTH) -> str:
    """Encode bytes as a base-36 number of `length` digits."""
    number = int.from_bytes(data, "big")
    digits = []
    for _ in range(length):
        number, digit = divmod(number, 36)
        digits.append(_DIGITS[digit])
    assert not number
    return "".join(reversed(digits))


class JoinToken(NamedTuple):
    """A swarm join token: the root CA digest and a role's secret."""

    root: str
    """SHA-256 of the root certificate, in hexadecimal."""
    secret: str

    @classmethod
    def make(cls, root: str, entropy: bytes) -> JoinToken:
        """Create a token; `entropy` must be SECRET_BYTES cryptographically random bytes."""
        return cls(root, in_base36(entropy))

    def __str__(self) -> str:
        return f"SWMTKN-1-{in_base36(bytes.fromhex(self.root), _ROOT_LENGTH)}-{self.secret}"


def is_same(token: str, other: str) -> bool:
    """Compare two tokens in constant time."""
    return hmac.compare_digest(token.encode(), other.strip().encode(errors="replace"))


def read_token(text: str) -> JoinToken:
    """Parse a join token, ignoring surrounding whitespace. Raises InvalidParameter."""
    parts = text.strip().split("-")
    if len(parts) == 4 and parts[:2] == ["SWMTKN", "1"]:
        root, secret = parts[2:]
        if (
            len(root) == _ROOT_LENGTH
            and len(secret) == _SECRET_LENGTH
            and set(root + secret) <= set(_DIGITS)
            and (number := int(root, 36)) < _ROOT_MAX
        ):
            return JoinToken(number.to_bytes(32, "big").hex(), secret)
    raise InvalidParameter(
        "invalid join token",
        hint="`docker swarm join-token worker` on a manager prints the whole line",
    )
