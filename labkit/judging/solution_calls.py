"""Recognizing work that calls labkit's own repairs or solutions, which are installed with it."""

from __future__ import annotations

import re

__all__ = ["solution_call"]

# `notebook.drills` and its siblings are the names under which earlier releases had these packages.
_PACKAGES = r"practice|grading|exam\.|notebook\W+(?:import\W+)?(?:drills|project|grading)"
_CALL = re.compile(
    rf"\blabkit\W+(?:{_PACKAGES}|gradebook\.|coursefiles/builtin)"
    r"|\bfrom labkit import [\w, (]{0,200}?\b(?:practice|grading|gradebook|exam)\b"
    r"|\b(?:lab|labkit)\W{1,5}(?:drill\W{1,5}solution|project\W{1,5}(?:solution|catch-up))\b"
    r"|\blabkit\W{1,5}exercise\W{1,5}variants\b"
)
_MAX_QUOTE = 80


def solution_call(code: str, given: str = "") -> str:
    """Return a reason for review if a line of `code` that is not `given` makes such a call."""
    given_lines = set(map(str.strip, given.splitlines()))
    for line in map(str.strip, code.splitlines()):
        if line in given_lines or line.startswith("#"):
            continue
        if match := _CALL.search(" ".join(line.split())):
            quote = match.string[max(match.end() - _MAX_QUOTE // 2, 0) :][:_MAX_QUOTE]
            return f"calls labkit's own code, which holds the solutions: {quote!r}"
    return ""
