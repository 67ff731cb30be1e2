"""The line `seed = N` in an exercise's parameters cell, which selects a student's variant."""

from __future__ import annotations

import re

DRAWN_SEEDS = range(10**9, 2**31)
"""The seeds that course copies draw.

They are above those of a roster, so that the grader can tell the two kinds apart, and they fit the
32-bit arithmetic of a shell. Two of 300 students draw the same one in about one of 25,000 classes.
"""
SEED_LINE = re.compile(r"^(seed\s*(?::[^=\n]+)?=\s*)(-?\d{1,18})([ \t]*(?:#.*)?)$", re.MULTILINE)


def seed_in(source: str) -> int | None:
    """Return the number that the source of a parameters cell assigns to `seed`, or None."""
    match = SEED_LINE.search(source)
    return int(match[2]) if match else None


def with_seed(source: str, seed: int) -> str:
    """Return the source of a parameters cell with another seed."""
    return SEED_LINE.sub(rf"\g<1>{seed}\g<3>", source)
