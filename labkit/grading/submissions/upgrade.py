"""What a hand-in of 0.9.0 or earlier means by what it does not record.

Since 0.10.0 a hand-in names its release (`labkit.records.course.judged_by`). The fields of its
receipt came one by one, and `Receipt.parse` reads a missing one as not recorded. The files stay as
they were handed in, because the fingerprint of a stored result is taken of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sized
from dataclasses import dataclass, field

from labkit.records.course.incident_question import ANSWER_ID
from labkit.records.course.judged_by import JudgedBy, notebook_records, release_numbers
from labkit.records.course.notebook_file import Notebook

CAUSE_QUESTION = (
    "Write a few sentences for a colleague. What was the cause, and why did it lead to this "
    "symptom? Which output showed you that? Why does your repair last?"
)
"""The written question on the incident in 0.8.0."""


@dataclass(frozen=True)
class Provenance:
    """The release with which work was done, and the written questions that this release added."""

    release: str = ""
    """The newest version of labkit that has judged the work, or "" for the running one."""
    release_text: str = ""
    """How that is known. marks.json settles a reason by its text, so these words cannot change."""
    questions: Mapping[str, str] = field(default_factory=dict)
    """The wording of each question that no handout has, by the ID of its answer."""
    question_cells: frozenset[str] = frozenset()
    """The texts of the cells that ask them."""


def upgrade_hand_in(
    notebook: Notebook | None, in_receipt: Iterable[JudgedBy] = (), variants: Sized = ()
) -> Provenance:
    """Return the provenance of a hand-in of any release."""
    records = [*(notebook_records(notebook) if notebook else ()), *in_receipt]
    releases = [record.labkit for record in records if record.labkit]
    unrecorded = "0.9.0" if variants else "0.8.0"  # 0.9.0 was the first to record variants
    release = max(releases, key=release_numbers, default=unrecorded)
    text = f"labkit {release}, with which it was done"
    if release == "0.8.0":
        text = f"labkit {release}, whose hand-ins record no variant, like this one"
    cells = set()
    for cell in notebook.cells if notebook else ():
        # With more text after the question, the student has answered in its cell.
        if CAUSE_QUESTION in cell.normal and cell.normal.endswith((" point.", " points.")):
            cells.add(cell.normal)
    questions = {ANSWER_ID: CAUSE_QUESTION} if cells else {}
    return Provenance(release, text, questions, frozenset(cells))
