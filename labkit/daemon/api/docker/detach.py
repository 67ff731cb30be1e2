"""Detach keys, which leave a terminal without stopping its container (default: ctrl-p ctrl-q)."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter

# Ctrl-P, Ctrl-Q.
DEFAULT_KEYS = b"\x10\x11"

# The ASCII control codes of the keys that are not letters.
_SPECIAL = {"@": 0, "[": 27, "\\": 28, "]": 29, "^": 30, "_": 31}


def parse_keys(text: str | None) -> bytes:
    """Convert the `ctrl-a,b` notation of `docker attach --detach-keys` to a byte sequence.

    Raises InvalidParameter for an unknown key.
    """
    if not text:
        return DEFAULT_KEYS
    keys = bytearray()
    for key in text.split(","):
        control = key.removeprefix("ctrl-")
        if control != key and len(control) == 1 and "a" <= control <= "z":
            keys.append(ord(control) - ord("a") + 1)
        elif control != key and control in _SPECIAL:
            keys.append(_SPECIAL[control])
        elif len(key) == 1 and key.isascii():
            keys.append(ord(key))
        else:
            raise InvalidParameter(f"Invalid detach keys ({text}) provided")
    return bytes(keys)


class DetachKeys:
    """A scanner for the detach sequence in terminal input.

    Partial matches are forwarded unchanged.
    """

    def __init__(self, keys: bytes) -> None:
        self._keys = keys
        self._match_length = 0

    def feed(self, data: bytes) -> tuple[bytes, bool]:
        """Return the bytes to forward, and whether the detach sequence is complete.

        Input after a complete sequence is dropped.
        """
        forwarded = bytearray()
        for byte in data:
            while True:
                if byte == self._keys[self._match_length]:
                    self._match_length += 1
                    break
                if not self._match_length:
                    forwarded.append(byte)
                    break
                # The match failed, but a suffix of it may start a new match.
                matched = self._keys[: self._match_length]
                self._match_length = self._longest_prefix_match(matched[1:])
                forwarded += matched[: len(matched) - self._match_length]
            if self._match_length == len(self._keys):
                return bytes(forwarded), True
        return bytes(forwarded), False

    def _longest_prefix_match(self, matched: bytes) -> int:
        for length in range(len(matched), 0, -1):
            if matched[-length:] == self._keys[:length]:
                return length
        return 0
