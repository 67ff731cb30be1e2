"""Finding a student by any name that an instructor may type."""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence
from difflib import get_close_matches

from labkit.base.errors import InvalidParameter, NotFound
from labkit.instructor.gradebook.marks.grade import Grade

_MAX_NAMES = 12


def find_student(grades: Sequence[Grade], name: str) -> tuple[str, list[Grade]]:
    """Return the student or group that `name` identifies, and its rows. Raises LabkitError."""
    typed = name.encode(errors="surrogateescape").decode(errors="replace")  # in an ASCII locale
    name = unicodedata.normalize("NFC", typed)
    if rows := [row for row in grades if name and name in (row.student, row.submitted_as)]:
        return name, rows
    rows = [
        row
        for row in grades
        if name and name in (row.origin.name, row.origin.email, row.origin.login, row.origin.id)
    ]
    if len(rows) == 1:
        return rows[0].student, rows
    if rows:
        students = ", ".join(row.student for row in rows[:_MAX_NAMES])
        raise InvalidParameter(f"{name!r} fits {len(rows)} students", hint=f"choose: {students}")
    close = ", ".join(get_close_matches(name, [row.student for row in grades], cutoff=0.5))
    raise NotFound(
        f"no student {name!r}", hint=f"did you mean: {close}" if close else "see grades.csv"
    )
