"""What a hand-in of 0.9.0 or earlier means by what it does not record.

Since 0.10.0 a hand-in names its release (`labkit.records.course.judged_by`). The fields of its
receipt came one by one, and `Receipt.parse` reads a missing one as not recorded. The files stay as
they were handed in, because the fingerprint of a stored result is taken of them.
"""

from __future__ import annotations

from collections.abc import Sized

from labkit.records.course.notebook_file import Cell, Notebook

CAUSE_QUESTION = (
    "Write a few sentences for a colleague. What was the cause, and why did it lead to this "
    "symptom? Which output showed you that? Why does your repair last?"
)
"""The written question on the incident in 0.8.0."""


def unrecorded_release(variants: Sized) -> str:
    """Return the release of work that names none. 0.9.0 was the first to record variants."""
    return "0.9.0" if variants else "0.8.0"


def describe_release(release: str) -> str:
    """Return how a hand-in's release is known, for the instructor.

    A decision in marks.json settles a reason by its text, so these words cannot change.
    """
    if release == "0.8.0":
        return f"labkit {release}, whose hand-ins record no variant, like this one"
    return f"labkit {release}, with which it was done"


def cause_question_cells(submitted: Notebook) -> list[Cell]:
    """Return the cells that have `CAUSE_QUESTION`, and nothing after it. No handout lists them."""
    return [
        cell
        for cell in submitted.cells
        if CAUSE_QUESTION in cell.normal and cell.normal.endswith((" point.", " points."))
    ]
