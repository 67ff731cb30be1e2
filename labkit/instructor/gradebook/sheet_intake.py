"""The facts that a roster or a platform's sheet adds to the record, unless it is an older one.

A sheet has no date. Moodle's is older than another if it shows an earlier submission of any
student. Where the rows do not tell, as after an extension, the times of the two files do.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from zoneinfo import ZoneInfo

from labkit.instructor.gradebook.lms.moodle_status import parse_time
from labkit.instructor.gradebook.lms.roster import Person, Roster
from labkit.instructor.gradebook.marks.platform import Timeline
from labkit.instructor.gradebook.marks.students import Uploader, assign
from labkit.instructor.gradebook.record.facts import ClassList, Fact, GradeSheet, Status, Upload
from labkit.instructor.gradebook.record.record import Record


def sheet_facts(
    sheet: Roster,
    uploads: Mapping[str, Upload],
    record: Record,
    *,
    is_roster: bool = True,
    is_with_download: bool = False,
) -> list[Fact]:
    """Return what is news in a sheet. `uploads` has its download's, or else everybody's newest."""
    facts: list[Fact] = []
    text, is_outdated = sheet.sheet.text, is_older(sheet, record)
    if is_roster and text != record.class_list.text and not (is_outdated and record.roster):
        facts.append(ClassList(text, modified=sheet.modified))
    is_known = record.sheet is not None and record.sheet.text == text
    if sheet.platform and not is_outdated and not is_known:
        encoding = sheet.sheet.encoding
        facts.append(GradeSheet(sheet.name, text, encoding, modified=sheet.modified))
    if sheet.platform != "moodle":
        return facts
    uploaders = [Uploader(student, u.origin, not u.is_missing) for student, u in uploads.items()]
    owners = assign(uploaders, sheet)[0]
    is_class_list = not any(person.has_work for person in sheet.people)
    for person in sheet.people:
        known = record.statuses.get(person.origin.id, [])
        if is_class_list and not known:
            continue  # a sheet from before anybody handed in says nothing about a download
        upload = uploads.get(owners.get(person.label, ""))
        timeline = Timeline(known, record.uploads.get(upload.student, []) if upload else [])
        status = _status(person, timeline, is_outdated=is_outdated)
        if upload and upload.student != person.label:
            status = replace(status, uploader=upload.student)
        if upload and is_with_download:
            is_stale = _was_read_before(upload, status, record)
            status = replace(status, work=timeline.work_at(status) if is_stale else upload.work)
        elif upload:
            status = replace(status, work=_likely_work(status, upload, timeline, record))
        if status.has_work is False and known and (is_known or status.is_outdated):
            continue  # it has said nothing about the uploads that came since
        if status.is_outdated and replace(status, is_outdated=False) in known:
            continue
        if status != timeline.current and not (status.is_outdated and status in known):
            facts.append(status)
    return facts


def is_older(sheet: Roster, record: Record) -> bool:
    """Return whether the record has a newer sheet of this kind."""
    if steps := set(_steps(sheet, record)) - {0}:
        return steps == {-1}
    kept = record.sheet if sheet.platform and record.sheet else record.class_list
    return kept.text != sheet.sheet.text and 0 < sheet.modified < kept.modified


def older_note(sheet: Roster) -> str:
    """Return what to tell the instructor about a sheet that `is_older`."""
    return (
        f"{sheet.name} is older than one that you gave before, so it undoes nothing; "
        "if it should count, download or save it again"
    )


def _steps(sheet: Roster, record: Record) -> Iterator[int]:
    if sheet.platform == "moodle":
        for person in sheet.people:
            if known := record.statuses.get(person.origin.id):
                yield _step(person, Timeline(known, []))


def _step(person: Person, timeline: Timeline) -> int:
    """Return 1 if a row has a submission after all that we know, -1 for an earlier one, or 0."""
    time = parse_time(person.time) or person.time
    if not time or [time] == timeline.times[-1:]:
        return 0
    if not timeline.times or (timeline.current and timeline.current.has_work is False):
        return 0  # "No submission" may be from before this one, or from after its removal
    if time in timeline.times:
        return -1
    if parse_time(person.time) and timeline.is_dated:
        return 1 if time > timeline.times[-1] else -1
    return 0


def _status(person: Person, timeline: Timeline, *, is_outdated: bool) -> Status:
    step = _step(person, timeline)
    return Status(
        student=person.label,
        late=person.origin.late,
        is_draft=person.origin.is_draft,
        time=person.time,
        when=parse_time(person.time),
        has_work=person.has_work,
        is_outdated=timeline.current is not None and (step < 0 or (is_outdated and not step)),
    )


def _likely_work(status: Status, newest: Upload, timeline: Timeline, record: Record) -> str:
    """Return the work that a worksheet without a download is about, or "" if we cannot have it."""
    if work := timeline.work_at(status):
        return work
    if status.is_outdated:
        return ""
    upload = newest if newest in timeline.unlisted else next(reversed(timeline.unlisted), newest)
    return "" if _was_read_before(upload, status, record) else upload.work


def _was_read_before(upload: Upload, status: Status, record: Record) -> bool:
    """Return whether we had these very files before a submission, by the course's clocks."""
    known = record.uploads.get(upload.student, [])
    read_at = next((other.at for other in known if other == upload), "")
    if not read_at:
        return False
    read, zone = datetime.fromisoformat(read_at), record.deadline.timezone
    return f"{read.astimezone(ZoneInfo(zone)) if zone else read:%Y-%m-%d %H:%M}" < status.when
