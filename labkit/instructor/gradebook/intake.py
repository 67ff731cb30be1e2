"""The facts that a download adds to the record, and the submissions that then need a mark."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from labkit.base.output.sanitize import for_terminal
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.discovery import Download
from labkit.instructor.gradebook.lms.roster import Roster
from labkit.instructor.gradebook.marks.marking import ClassState
from labkit.instructor.gradebook.record.contents import Contents, work_digest
from labkit.instructor.gradebook.record.facts import Fact, UngradedFile, Upload, UploadChoice
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.sheet_intake import is_older, older_note, sheet_facts
from labkit.instructor.gradebook.upgrade import earlier_work_digests
from labkit.lessons.checks.exercise import Exercise


@dataclass(frozen=True)
class Job:
    """Work that needs a mark. Unless it `is_newest`, the student has handed in other work since."""

    work: str
    submission: Submission
    is_newest: bool


def download_facts(
    download: Download,
    roster: Roster | None,
    exercise: Exercise,
    record: Record,
    contents: Contents,
) -> tuple[list[Fact], set[tuple[str, str]]]:
    """Store a download's files. Return what is news, and the student and work of each upload."""
    names = _recorded_names(download.submissions, record)
    with_files = {file.student for file in download.left_out}
    facts: list[Fact] = []
    last: dict[str, Upload] = {}
    given = set()
    for latest in download.submissions:
        student = names[latest.student]
        known = record.uploads.get(student, [])
        for submission in (*latest.earlier, latest):
            upload = _upload(replace(submission, student=student), exercise, known, contents)
            upload = replace(
                upload, is_empty=upload.is_missing and latest.student not in with_files
            )
            if upload not in known:
                facts.append(upload)
            last[student] = upload
            given.add((student, upload.work))
        for rival in latest.rivals:
            upload = _upload(replace(rival, student=student), exercise, (), contents)
            upload = replace(upload, rival_of=last[student].work)
            if upload not in record.about(student):
                facts.append(upload)
            given.add((student, upload.work))
    for file in download.left_out:
        fact = UngradedFile(names.get(file.student, file.student), file.path, file.reason)
        if fact not in record.about(fact.student):
            facts.append(fact)
    if roster is not None:
        if is_older(roster, record):
            print(for_terminal(older_note(roster)))
        facts += sheet_facts(roster, last, record, is_with_download=True)
    return facts, given


def _recorded_names(submissions: Sequence[Submission], record: Record) -> dict[str, str]:
    """Return each student's name in the record, so one who was renamed counts once."""
    current = {submission.student for submission in submissions}
    names = {
        (upload.origin.platform, upload.origin.id): student
        for student, uploads in record.uploads.items()
        for upload in uploads
        if upload.origin.id and student not in current
    }
    return {
        s.student: s.student
        if s.student in record.uploads
        else names.pop((s.origin.platform, s.origin.id), s.student)
        for s in submissions
    }


def _upload(
    submission: Submission, exercise: Exercise, known: Sequence[Upload], contents: Contents
) -> Upload:
    work = work_digest(submission)
    earlier = earlier_work_digests(submission)
    work = next((upload.work for upload in known if upload.work in earlier), work)
    problem = submission.unreadable if submission.notebook is None else ""
    if submission.notebook is not None and submission.is_blank(exercise):
        problem = "no code was written"
    return Upload(
        student=submission.student,
        work=work,
        origin=submission.origin,
        modified=submission.modified,
        attempt=submission.attempt,
        problem=problem,
        is_missing=submission.is_missing,
        content=contents.put_submission(submission),
        progress=contents.put(submission.progress) if submission.progress else "",
    )


def jobs(
    record: Record,
    contents: Contents,
    exercise: Exercise,
    given: Collection[tuple[str, str]],
    with_doubts: Callable[[list[Submission]], list[Submission]],
) -> Iterator[Job]:
    """Yield all stored work whose mark decides a grade, whichever download it came from.

    Older work that no run has finished is left out unless it is `given` again: it may be what
    ended that run. `with_doubts` compares the class, in which each student has one submission.
    """
    state = ClassState(record)
    works: dict[str, dict[str, Submission]] = defaultdict(dict)
    chosen = {fact.work for fact in record.facts if isinstance(fact, UploadChoice)}
    for upload in state.needed():
        key = upload.student, upload.work
        is_wanted = key in given or upload == state.newest[upload.student] or record.replays(*key)
        if (is_wanted or upload.work in chosen) and upload.work not in works[upload.student]:
            readings = (u for u in record.uploads[upload.student] if u.work == upload.work)
            stored = (contents.submission(u, exercise) for u in (upload, *readings))
            if submission := next(filter(None, stored), None):
                works[upload.student][upload.work] = submission
    queues = {student: list(own.items()) for student, own in sorted(works.items()) if own}
    # The first round has everybody's newest work. A later one puts older work in its place.
    for index in range(max(map(len, queues.values()), default=0)):
        turn = [queue[index] if queue[index:] else queue[0] for queue in queues.values()]
        compared = with_doubts([submission for _, submission in turn])
        for (work, _), submission in zip(turn, compared, strict=True):
            if queues[submission.student][index:]:
                yield Job(work, submission, work == state.newest[submission.student].work)
