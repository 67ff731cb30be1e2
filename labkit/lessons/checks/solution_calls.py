"""Recognizing work that calls labkit's own repairs or solutions, which are installed with it."""

from __future__ import annotations

import re

from labkit.records.course.upgrade_imports import FORMER_SOLUTION_PACKAGES, upgrade_imports

_PACKAGES = rf"practice|grading|exam\.|{FORMER_SOLUTION_PACKAGES}"
_CALL = re.compile(
    rf"\blabkit\W+(?:{_PACKAGES}|instructor\.|records/course/builtin)"
    r"|\blabkit\.(?:solutions|exercises)\b"
    r"|\bfrom labkit import [\w, (]{0,200}?"
    r"\b(?:practice|grading|instructor|gradebook|exam|solutions|exercises)\b"
    r"|\b(?:lab|labkit)\W{1,5}(?:drill\W{1,5}solution|project\W{1,5}(?:solution|catch-up))\b"
    r"|\blabkit\W{1,5}exercise\W{1,5}variants\b"
)
_MAX_QUOTE = 80


def solution_call(code: str, given: str = "") -> str:
    """Return a reason for review if a line of `code` that is not `given` makes such a call."""
    given_lines = set(map(str.strip, upgrade_imports(given).splitlines()))
    for line in map(str.strip, upgrade_imports(code).splitlines()):
        if line in given_lines or line.startswith("#"):
            continue
        if match := _CALL.search(" ".join(line.split())):
            quote = match.string[max(match.end() - _MAX_QUOTE // 2, 0) :][:_MAX_QUOTE]
            return f"calls labkit's own code, which holds the solutions: {quote!r}"
    return ""
