"""Seeded randomness that does not depend on PYTHONHASHSEED."""

from __future__ import annotations

import random

from labkit.base.environment.interfaces import Rng


def seeded(seed: int) -> Rng:
    """Return a generator that depends only on `seed` (Mersenne Twister)."""
    return random.Random(seed)  # noqa: S311 - reproducible on purpose, not secret
