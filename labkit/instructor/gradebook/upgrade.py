"""The upgrade of a directory of grades from 0.10.0 and earlier, which had no record.

Those releases kept each student's last result in grader/NAME.json, the decisions in marks.json and
written-marks.json, and matched a decision to its reasons by their words. All that becomes facts
once, and the old files move to grader/earlier. They kept no uploads, so a correction needs each
download once more.
"""

from __future__ import annotations

import hashlib
import json
import math
import re
from collections.abc import Iterator
from dataclasses import asdict, fields, replace
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.stored_file import locked
from labkit.base.files.text_files import decode, read_settings
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.grading.reports.output_files import LEDGER
from labkit.grading.reports.result import Result, private_folder, slug
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.deadline import deadline_at
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.instructor.gradebook.marks.changes import CORRECTED
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.marks.marking import Marks
from labkit.instructor.gradebook.record import facts
from labkit.instructor.gradebook.record.contents import Contents, work_digest
from labkit.instructor.gradebook.record.facts import Action, Basis, Fact
from labkit.instructor.gradebook.record.record_file import RECORD_FILE, RecordFile
from labkit.records.course.judged_by import JudgedBy

_DECISIONS = ("marks.json", "written-marks.json")
_STORED = ("*.json", "*.progress", "run.settings", "roster.*", "policy.toml")
_OUTPUTS = ("*.csv", "*.xlsx", "reports/*", "notebooks/*")
_RESULT_FIELDS = {field.name for field in fields(Result)}
_KINDS_BY_PHRASE = {
    "earns less than with labkit": "earlier_mark",
    "the same code, character for character": "same_code",
    "has the code of the exercise's own solution": "solution",
    "the receipt shows": "mismatch",
    "the saved %check shows": "mismatch",
    "timeout: ": "no_mark",
}
_FALL = re.compile(r"earns less than with labkit 0.8.0, which gave (\S+) to the same files")


def upgrade_directory(out: Path, contents: Contents) -> None:
    """Give a directory of an earlier release its record. Raises LabkitError and OSError."""
    folder = out / "grader"
    record, draft = folder / RECORD_FILE, folder / "record.upgraded"
    if record.exists():
        for name in filter(lambda name: (out / name).exists(), _DECISIONS):
            raise Conflict(
                f"{out / name} has no effect, because decisions are now kept in {record}",
                hint="set its marks with labkit gradebook mark, and then remove it",
            )
        return
    traces = (draft, folder / "run.settings", *(out / name for name in _DECISIONS))
    if not any(map(Path.exists, traces)) and not _stored_results(folder):
        return
    with locked(record):
        if record.exists():
            return
        if not draft.exists():
            _upgrade_ledger(out)
            _write_record(out, draft, contents)
        # The record gets its name last, so the next command finishes an upgrade that was killed.
        earlier = private_folder(folder / "earlier")
        old = [path for pattern in _STORED for path in folder.glob(pattern)]
        for path in filter(Path.exists, (*old, *(out / name for name in _DECISIONS))):
            path.rename(earlier / path.name)
        WrittenFiles(out, ledger=folder / LEDGER).remove("class-report.html")
        draft.rename(record)


def earlier_work_digests(submission: Submission) -> set[str]:
    """Return the digests by which earlier releases knew this work.

    They left out its links, and 0.10.0 also some of its files.
    """
    files = tuple(file for file in submission.attachments if not file.is_link)
    digest = hashlib.sha256(submission.data)
    for file in files:
        if not re.search(r"(?i)\.(pdf|ipynb)\Z|(\A|/)\.[^/]*/", file.path):
            digest.update(file.data)
    return {digest.hexdigest(), work_digest(replace(submission, attachments=files))}


def _write_record(out: Path, target: Path, contents: Contents) -> None:
    file = RecordFile(target.with_suffix(".unfinished"))
    file.path.unlink(missing_ok=True)
    file.append(list(_graded_facts(out / "grader", contents)))
    grades = Marks(file.record).grades()
    file.append([*_decisions(out / _DECISIONS[0], grades), *_written_marks(out / _DECISIONS[1])])
    file.path.rename(target)


def _stored_results(folder: Path) -> list[dict[str, Any]]:
    """Return the results that can be read. Those releases graded the others again."""
    results = []
    for path in sorted(folder.glob("*.json")):
        try:
            stored = json.loads(path.read_text("utf-8"))
            result = _result(stored)
            for number in (result.score or 0, result.max, result.seconds):
                float(number)
        except (OSError, ValueError, TypeError, LookupError, AttributeError):
            continue
        if isinstance(result.status, str) and isinstance(result.student, str):
            results.append(stored)
    return results


def _graded_facts(folder: Path, contents: Contents) -> Iterator[Fact]:
    results, settings = _stored_results(folder), _entries(folder / "run.settings")
    names = ("title", "conditions", "solutions", "given_code", "solution_code")
    exercise = results[0]["exercise"] if results else ""
    yield facts.Checks(exercise=exercise, **{n: settings[n] for n in names if n in settings})
    if due := settings.get("due"):
        yield _deadline(due, settings)
    for stored in results:
        result, work = _result(stored), stored.get("work", "")
        progress = folder / f"{slug(result.student)}.progress"
        yield facts.Upload(
            student=result.student,
            work=work,
            origin=_origin(stored.get("origin", {})),
            attempt=result.attempt,
            problem=result.reason if result.status in ("missing", "unreadable", "blank") else "",
            is_missing=result.status == "missing",
            progress=contents.put(progress.read_bytes()) if progress.exists() else "",
        )
        yield from _replays(stored, result, work)
    graded = {stored["student"] for stored in results}
    for student, origin in settings.get("pending", {}).items():
        if student not in graded:
            yield facts.Upload(student=student, work="", origin=_origin(origin))
    yield from _roster_facts(folder)
    if (policy := folder / "policy.toml").exists():
        yield facts.Rules(decode(policy.read_bytes(), str(policy)))


def _deadline(due: str, settings: dict[str, Any]) -> facts.Deadline:
    if not settings.get("is_course_due"):
        return facts.Deadline(due=due)  # --due was compared with each time as it was written
    return deadline_at(due, settings.get("timezone", ""), is_from_course=True)


def _origin(stored: dict[str, Any]) -> Origin:
    origin = Origin(**stored)
    file_id = re.search(r"_(\d+)_\Z", origin.feedback_prefix)
    return replace(origin, sequence=int(file_id[1])) if file_id else origin


def _result(stored: dict[str, Any]) -> Result:
    texts = stored.get("review", [])
    kinds = stored.get("review_kinds") or [_kind_of(text) for text in texts]
    review = [{"kind": kind, "text": text} for kind, text in zip(kinds, texts, strict=True)]
    if stored.get("saved_score") is not None:
        offering = [reason for reason in review if reason["kind"] in ("mismatch", "earlier_mark")]
        for reason in offering or review[:1]:
            reason |= {"replayed": stored["score"], "offer": stored["saved_score"]}
    judged_by = JudgedBy.parse(stored.get("judged_by"))
    notes = [note for note in stored.get("notes", ()) if not note.startswith("graded again: ")]
    upgraded = {
        "review": review,
        "written": stored.get("written", ()),
        "judged_by": asdict(judged_by) | {"labkit": judged_by.labkit or "0.9.0 or earlier"},
        "incidents": stored.get("incidents") or [],
        "notes": notes,
        "correction": next((n for n in notes if n.startswith("the checks were corrected")), ""),
    }
    return facts.result_from_json({k: stored[k] for k in stored.keys() & _RESULT_FIELDS} | upgraded)


def _kind_of(reason: str) -> str:
    return next((kind for phrase, kind in _KINDS_BY_PHRASE.items() if phrase in reason), "other")


def _replays(stored: dict[str, Any], result: Result, work: str) -> Iterator[facts.Replay]:
    """Yield the result, after a replay with only the score for each mark that it had before."""
    changes = [(change["old"], change["cause"]) for change in stored.get("changes", ())]
    if result.score is not None and stored.get("earlier_score") not in (None, result.score):
        changes = [(stored["earlier_score"], "labkit was upgraded from 0.8.0")]
    if result.score is None and stored.get("last_score") is not None:
        changes.append((stored["last_score"], stored.get("last_cause", "")))
    earlier = replace(result, status="partial", report=None, written=[], code="", levels=[])
    if stored.get("was_reproduced") or stored.get("last_cause") == CORRECTED:
        earlier = replace(earlier, version="earlier")
    if stored.get("was_reproduced"):
        earlier = replace(earlier, review=[])
    cause = ""
    for score, next_cause in changes:
        yield facts.Replay(work=work, result=replace(earlier, score=score), cause=cause)
        cause = next_cause
    yield facts.Replay(
        work=work, result=result, cause=cause, notebook=f"{slug(result.student)}.ipynb"
    )


def _roster_facts(folder: Path) -> Iterator[Fact]:
    statuses = {}
    if (folder / "roster.csv").exists():
        roster = read_roster(folder / "roster.csv")
        yield facts.ClassList(roster.sheet.text)
        if roster.platform == "moodle":
            for person in roster.people:
                origin = person.origin
                statuses[person.label] = facts.Status(
                    student=person.label, late=origin.late, is_draft=origin.is_draft
                )
    for label, status in _entries(folder / "roster.statuses").items():
        statuses[label] = facts.Status(
            student=label, late=status["late"], is_draft=status["is_draft"]
        )
    yield from statuses.values()


def _decisions(path: Path, grades: list[Grade]) -> Iterator[facts.Decision]:
    rows: dict[str, list[Grade]] = {}
    for row in grades:
        for name in row.names:
            rows.setdefault(name, []).append(row)
    # A mark under a student's own name counted before one under their label on the roster.
    students = {row.student for row in grades}
    for name, entry in sorted(_entries(path).items(), key=lambda item: item[0] in students):
        if not _is_valid(entry, needs_points=False):
            raise InvalidParameter(
                f"{path}: the entry of {name!r} is invalid",
                hint='expected {"points": NUMBER, "comment": "TEXT"}',
            )
        own, points = rows.get(name, []), entry.get("points")
        action = Action.KEEP if points is None else Action.POINTS
        if points is None and all(row.score is None for row in own):
            action = Action.COMMENT
        yield facts.Decision(
            student=name,
            action=action,
            points=points,
            comment=entry.get("comment") or None,
            basis=_basis(entry, own),
        )


def _basis(entry: dict[str, Any], rows: list[Grade]) -> Basis:
    """Return what a decision was about. It did not record the checks' points."""
    reviewed = {
        _FALL.sub(r"the same files got \1 before", text).partition("; ")[0]
        for text in entry.get("reviewed", ())
    }

    def was_settled(reason: ReviewReason) -> bool:
        return reason.partition("; ")[0] in reviewed

    replayed = rows[0].basis.replayed if rows and not entry.get("is_whole") else None
    if rows and entry.get("points") is None:
        falls = [change.old for change in rows[0].changes if change.old > change.new]
        earlier = [reason for reason in rows[0].review if reason.kind == ReasonKind.EARLIER_MARK]
        # After two falls, it is unknown whether the second came after the decision.
        if falls and (len(falls) > 1 or not all(map(was_settled, earlier))):
            replayed = falls[-1]
    reasons = {key for row in rows for key in row.basis.reasons}
    reasons -= {reason.key for row in rows for reason in row.review if not was_settled(reason)}
    work = entry.get("work", "")
    return Basis(
        work=work,
        newest=work,
        replayed=replayed,
        maximum=entry.get("maximum", 0),
        reasons=sorted(reasons),
    )


def _written_marks(path: Path) -> Iterator[facts.WrittenMark]:
    for question, marks in _entries(path).items():
        is_table = isinstance(marks, dict)
        if not is_table or not all(_is_valid(mark, needs_points=True) for mark in marks.values()):
            raise InvalidParameter(
                f"{path}: a mark for the question {question!r} is invalid",
                hint='expected {"points": NUMBER, "comment": "TEXT", "digest": "…"}',
            )
        for student, mark in marks.items():
            digest, comment = mark.get("digest", ""), mark.get("comment", "")
            yield facts.WrittenMark(
                student=student,
                question=question,
                digest=digest,
                points=mark["points"],
                comment=comment,
            )


def _is_valid(entry: Any, *, needs_points: bool) -> bool:
    if not isinstance(entry, dict) or not isinstance(entry.get("comment", ""), str):
        return False
    points = entry.get("points")
    if points is None:
        return not needs_points
    return isinstance(points, int | float) and 0 <= points < math.inf


def _entries(path: Path) -> dict[str, Any]:
    """Return a JSON file's table. Raises InvalidParameter: a damaged file must lose no mark."""
    if not path.exists():
        return {}
    data = path.read_bytes()
    if not decode(data, str(path)).strip():
        raise InvalidParameter(
            f"{path} is empty, so what it held is lost",
            hint="restore it from a backup, or remove it to go on without it",
        )
    return read_settings(data, str(path))


def _upgrade_ledger(out: Path) -> None:
    """Record in a new ledger what written.json lists. The first release kept no such list."""
    ledger = out / "grader" / LEDGER
    if ledger.exists():
        return
    try:
        stored = json.loads((out / "grader" / "written.json").read_text("utf-8"))
        digests = {str(name): str(digest) for name, digest in stored.items()}
    except (OSError, ValueError, AttributeError):
        digests = _adopt_outputs(out)
    files = WrittenFiles(out, ledger=ledger)
    for name, digest in digests.items():
        files.record(name, digest)


def _adopt_outputs(out: Path) -> dict[str, str]:
    """Return the digests of unrecorded outputs, after a backup: any may have been edited."""
    backups, digests = WrittenFiles(out / "grader" / "earlier"), {}
    for pattern in _OUTPUTS:
        for path in filter(Path.is_file, out.glob(pattern)):
            name, data = path.relative_to(out).as_posix(), path.read_bytes()
            if backups.write(name, data, mode=0o600):
                digests[name] = content_hash(data)
    return digests
