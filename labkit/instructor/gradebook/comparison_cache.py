"""The last comparison of a class's code, kept on disk: for 1,500 students it takes seconds.

It follows from the record, so a file that is missing, damaged or about other results is ignored.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from labkit import __version__
from labkit.base.files.stored_file import replace_file
from labkit.grading.review_reason import ReviewReason
from labkit.instructor.gradebook.marks.class_doubts import Comparison
from labkit.instructor.gradebook.resemblance import Pair

_FILE = "comparison.cache"


def save_comparison(folder: Path, comparison: Comparison) -> None:
    """Store a comparison among labkit's own files. Raises OSError."""
    students = {id(result) for result in comparison.results}
    pairs = []
    for pair in comparison.pairs:
        first, second = pair.results
        solution = None if id(second) in students else second.code
        lines = [sorted(numbers) for numbers in pair.lines]
        pairs.append((first.student, second.student, solution, pair.share, lines))
    doubts = {name: [r.to_json() for r in reasons] for name, reasons in comparison.doubts.items()}
    stored = {"of": [__version__, comparison.key], "doubts": doubts, "pairs": pairs}
    replace_file(folder / _FILE, json.dumps(stored), durable=False)


def restore_comparison(folder: Path, comparison: Comparison) -> None:
    """Give a comparison its stored findings, if they are about the same results."""
    with suppress(OSError, ValueError, TypeError, LookupError, AttributeError):
        stored = json.loads((folder / _FILE).read_bytes())
        if stored["of"] != [__version__, comparison.key]:
            return
        results, pairs = {result.student: result for result in comparison.results}, []
        for name, other, solution, share, (left, right) in stored["pairs"]:
            first = results[name]
            second = (
                results[other] if solution is None else replace(first, student=other, code=solution)
            )
            pairs.append(Pair((first, second), share, (set(left), set(right))))
        comparison.pairs, comparison.doubts = (
            pairs,
            {
                name: list(map(ReviewReason.from_json, reasons))
                for name, reasons in stored["doubts"].items()
            },
        )
