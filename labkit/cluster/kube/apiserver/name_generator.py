"""Random names and UIDs that the API server generates."""

from __future__ import annotations

from labkit.base.environment.interfaces import Rng

SUFFIX_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
"""The alphabet of generated names: no vowels, so that they never spell a word, and no
look-alikes.
"""


def new_uid(rng: Rng) -> str:
    """Return a random UUID (version 4)."""
    bits = rng.randrange(1 << 128)
    bits = bits & ~(0xF << 76) & ~(0x3 << 62) | (0x4 << 76) | (0x2 << 62)
    text = f"{bits:032x}"
    return "-".join((text[:8], text[8:12], text[12:16], text[16:20], text[20:]))


def suffix(rng: Rng, length: int = 5) -> str:
    """Return a random suffix for a generated name."""
    return "".join(rng.choice(SUFFIX_LETTERS) for _ in range(length))
