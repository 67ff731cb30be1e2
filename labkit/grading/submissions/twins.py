"""Students of one download who set the same seed or wrote the same code."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping
from dataclasses import replace

from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.similarity import is_distinctive, max_unusual_holders

_MAX_TWINS = 10


def mark_twins(submissions: list[Submission], exercise: Exercise) -> list[Submission]:
    """Record which students set the same seed, and which wrote identical, unusual code."""
    notebooks = {s.student: s.notebook for s in submissions if s.notebook is not None}
    seeds = _twins({name: notebook_seed(book) for name, book in notebooks.items()})
    written = {name: exercise.own_code(book) for name, book in notebooks.items()}
    holders = Counter(cells for cells in written.values() if cells)
    limit = max_unusual_holders(holders.total())
    unusual = {}
    for name, cells in written.items():
        handout = exercise.for_notebook(notebooks[name]).notebook
        given = {line for cell in handout.code for line in cell.normal.splitlines()}
        own_lines = [line for line in "\n".join(cells).splitlines() if line not in given]
        if holders[cells] <= limit and is_distinctive(own_lines):
            unusual[name] = cells
    code = _twins(unusual)
    return [
        replace(s, twins=code.get(s.student, ()), seed_twins=seeds.get(s.student, ()))
        for s in submissions
    ]


def _twins(keys: Mapping[str, Hashable]) -> dict[str, tuple[str, ...]]:
    """Return for each student the first few others with the same key."""
    groups: dict[Hashable, list[str]] = defaultdict(list)
    for student, key in keys.items():
        groups[key].append(student)
    return {
        student: (
            *(other for other in group[:_MAX_TWINS] if other != student),
            *(["others"] if len(group) > _MAX_TWINS else []),
        )
        for group in groups.values()
        for student in group
    }
