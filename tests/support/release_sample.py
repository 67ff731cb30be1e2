"""The choice of those slow tests that a release runs too. The nightly run has all of them."""

import random

import pytest

from tests.support.seed import SEED


def drawn(choices, count, subject):
    """Return up to `count` of the choices, drawn by the tests' seed and the subject."""
    choices = sorted(choices)
    return random.Random(f"{SEED} {subject}").sample(choices, min(count, len(choices)))


def release_if(condition):
    """Return the marks of a parameter that a release runs if the condition holds."""
    return [pytest.mark.release] if condition else []
