"""What Moodle's worksheets say about one student's uploads.

Moodle's download has no times, and its worksheet has no files. It names only the newest submission,
by its time. So a time belongs to the first new work that came with it, and the times order the
uploads. Suppose that Ed's work came with "Tuesday", and a later worksheet says "Friday". Until a
download brings other files, Moodle has work that we have not seen, and his mark is undecided.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.marks.students import Student
from labkit.instructor.gradebook.record.facts import Status, Upload
from labkit.instructor.gradebook.record.record import Record


def moment(status: Status) -> str:
    """Return the time of a submission, so that it is the same in every language that we read."""
    return status.when or status.time


class Timeline:
    """A student's submissions as the worksheets list them, each with its work if we have that."""

    def __init__(self, statuses: Sequence[Status], uploads: Sequence[Upload]) -> None:
        self._uploads = uploads
        self._statuses = sorted(statuses, key=lambda status: not status.is_outdated)
        self.current = self._statuses[-1] if statuses else None
        """What the newest worksheet says."""
        self._latest = {moment(status): status for status in self._statuses if status.time}
        self.times = list(self._latest)
        """The times of the submissions, oldest first."""
        self.is_dated = all(status.when for status in self._latest.values())
        if self.is_dated:
            self.times.sort()
        self._works: dict[str, str] = {}
        # An older worksheet cannot take work from a newer one.
        for status in sorted(statuses, key=lambda s: (s.is_outdated, s.when)):
            if status.time and status.work and status.work not in self._works.values():
                self._works.setdefault(moment(status), status.work)
        self._adopt_later_download()
        for status in statuses:
            if status.time and moment(status) not in self._works and self._was_saved_again(status):
                self._works[moment(status)] = status.work

    @classmethod
    def of(cls, student: Student, record: Record) -> Timeline:
        person = student.person
        if person and person.origin.platform == "moodle":
            statuses = record.statuses.get(person.origin.id, [])
        else:  # a group's number may be that of a participant too
            label = student.uploader or student.label
            statuses = [fact for fact in record.about(label) if isinstance(fact, Status)]
            statuses = statuses or record.statuses.get(record.participants.get(label, ""), [])
        return cls(statuses, record.uploads.get(student.uploader, []))

    def _adopt_later_download(self) -> None:
        """Give the newest time to newer files that have come since, without a worksheet."""
        if not self.current or not self.current.time or moment(self.current) in self._works:
            return
        first = min(s.number for s in self._statuses if moment(s) == moment(self.current))
        known = [upload for upload in self._uploads if upload.number < first]
        for upload in reversed(self.unlisted):
            if all(upload.work != old.work and upload.modified >= old.modified for old in known):
                self._works[moment(self.current)] = upload.work
                return

    def _was_saved_again(self, status: Status) -> bool:
        """Return whether known work came again, in files that are as new as this submission."""
        times = {upload.modified for upload in self._uploads if upload.work == status.work}
        if len(times) < 2 or not status.when or status.is_outdated:
            return False
        return max(times) >= datetime.fromisoformat(moment(status)).timestamp()

    @property
    def unlisted(self) -> list[Upload]:
        """The uploads that have no time."""
        return [upload for upload in self._uploads if upload.work not in self._works.values()]

    @property
    def ranks(self) -> dict[str, int]:
        """The place of each work that has a time, from 1."""
        places = enumerate(self.times, 1)
        return {self._works[time]: place for place, time in places if time in self._works}

    def work_at(self, status: Status) -> str:
        """Return the work of the submission that a status is about, or "" if we lack it."""
        return self._works.get(moment(status), "")

    def status_of(self, work: str) -> Status | None:
        """Return what the worksheets say about an upload, or None if they are about others.

        The last worksheet with its time is the one that knows of an extension. Work that was
        submitted on time stays so if it is submitted again.
        """
        own = [
            status
            for time, status in self._latest.items()
            if self._works.get(time, None if status.is_outdated else status.work) == work
        ]
        if own:
            return min(own, key=lambda status: (status.is_draft, bool(status.late)))
        current = self.current
        return current if current and not current.time and current.has_work is not False else None

    def doubts(self) -> list[ReviewReason]:
        """Return a reason if Moodle's newest submission is not one of our uploads."""
        current = self.current
        if current is None:
            return []
        if current.has_work is False:
            first = {upload.work: upload.number for upload in reversed(self.unlisted)}
            if not self._uploads or current.number < max(first.values(), default=0):
                return []  # work that has no time, and came later, may have been handed in since
            text = "Moodle's worksheet lists no submission, so the work may have been removed"
            return [ReviewReason(ReasonKind.REMOVED, text, after=self.times[-1:])]
        is_unseen = not self.work_at(current) if current.time else current.has_work
        if not is_unseen or (self._uploads and not current.time):
            return []
        when = f" of {current.time}" if current.time else ""
        files = "no download has had new files for it" if self._uploads else "no download has it"
        text = f"Moodle lists a submission{when}, and {files}"
        return [ReviewReason(ReasonKind.UNSEEN, text, time=moment(current))]
