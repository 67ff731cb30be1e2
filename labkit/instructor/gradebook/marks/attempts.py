"""The order of a student's uploads. It does not depend on the order in which they were graded.

A platform's numbers or times say for sure which upload is newer. Without them there are only the
times of the files, which copying can change, so an older upload stays a possible one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.record.facts import Upload


@dataclass(frozen=True, kw_only=True)
class Attempt:
    """One handing in, however often it was downloaded."""

    upload: Upload
    """The last reading of it."""
    first: Upload
    rank: float
    """Its place in the platform's order. All are 0 if the platform gives none."""
    modified: float

    @property
    def work(self) -> str:
        return self.upload.work

    @property
    def order(self) -> tuple[float, bool, float]:
        return self.rank, bool(self.upload.origin.late), self.modified


def attempts(uploads: Sequence[Upload], ranks: Mapping[str, int] | None = None) -> list[Attempt]:
    """Return the attempts of one student, oldest first.

    `ranks` has the order of the work that Moodle's worksheets list. Other work may be the newest.
    """
    readings: dict[object, list[Upload]] = {}
    for upload in uploads:
        origin = upload.origin
        identity = upload.work, origin.sequence, origin.submitted, bool(origin.late)
        readings.setdefault(identity, []).append(upload)
    origins = [upload.origin for upload in uploads if not upload.is_empty]
    has_numbers = all(origin.sequence for origin in origins)
    has_times = all(origin.submitted for origin in origins)
    found = []
    for same in readings.values():
        origin = same[-1].origin
        rank = origin.sequence if has_numbers else _seconds(origin) if has_times else 0
        if ranks and not rank:
            rank = ranks.get(same[-1].work, max(ranks.values()))
        # A copy of an old download has new times, and must not make its work the newest.
        found.append(
            Attempt(
                upload=same[-1],
                first=same[0],
                rank=rank,
                modified=min(upload.modified for upload in same),
            )
        )
    return sorted(found, key=lambda attempt: attempt.order)


def newest(ordered: Sequence[Attempt]) -> Attempt:
    """Return the last attempt that has work. Without one, a notebook counts before other files."""

    def worth(attempt: Attempt) -> tuple[bool, bool, bool]:
        upload = attempt.upload
        return not upload.problem, not upload.is_missing, not upload.is_empty

    return max(reversed(ordered), key=worth)


def _seconds(origin: Origin) -> float:
    if not origin.submitted:
        return 0
    try:
        return datetime.fromisoformat(origin.submitted + (origin.utc_offset or "Z")).timestamp()
    except ValueError:  # a student can write timestamp.txt
        return 0
