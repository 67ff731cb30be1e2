"""The directory that `--out` names: one exercise's results, roster and marks, and their pages."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.git_ignore import hide_from_git
from labkit.base.files.stored_file import lock_file
from labkit.base.files.text_files import read_settings
from labkit.base.output.listing import abbreviate
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import (
    Result,
    ResultStore,
    private_folder,
    private_opener,
    slug,
    write_atomically,
)
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.incident_answers import with_answer_doubts
from labkit.instructor.gradebook.lms.roster import Roster, read_roster
from labkit.instructor.gradebook.mark_changes import with_fall_listed
from labkit.instructor.gradebook.marks import read_marks
from labkit.instructor.gradebook.merging import merge
from labkit.instructor.gradebook.pages.review_page import render_review
from labkit.instructor.gradebook.policy import Policy, parse_policy
from labkit.instructor.gradebook.resemblance import Pair, group_pairs, similar_pairs, solution_pairs
from labkit.instructor.gradebook.tables import Gradebook
from labkit.instructor.gradebook.written_marks import WrittenMarks
from labkit.records.course.course_directory import is_course

_OUTDATED = ReviewReason(
    ReasonKind.OUTDATED,
    "graded in an earlier run, with another version of the exercise or other options: "
    "grade this submission again",
)
_EARLIER = "handed in the earlier edition {}, and others the current one"
_MAX_NAMED = 10
_LIKE_SOLUTION = "the code overlaps with the reference solution"


@dataclass(frozen=True)
class RunSettings:
    """The settings of the last grading run, which `labkit gradebook` needs later.

    `pending` has the `Origin` of each submission that is not graded yet, by student.
    """

    title: str = ""
    conditions: str = ""
    due: str = ""
    pending: dict[str, dict[str, Any]] = field(default_factory=dict)
    solutions: dict[str, str] = field(default_factory=dict)
    """The solution's written answers, by the ID of the question."""
    is_course_due: bool = False
    """Whether `due` came from course.toml, so that it follows a change there."""
    given_code: str = ""
    solution_code: list[str] = field(default_factory=list)
    timezone: str = ""
    """The zone of a course's `due`, or "" for this machine's."""


@dataclass(frozen=True)
class Publication:
    """The final grades, and the files that show them."""

    grades: list[Result]
    table: Path
    spreadsheet: Path
    review_page: Path
    similar: int


def _in_timezone(result: Result, timezone: str) -> Result:
    """Return a result with its time of submission converted, if the zone of that is known."""
    origin = result.origin
    if origin.utc_offset:
        with suppress(ValueError, OverflowError):  # a student can write timestamp.txt
            moment = datetime.fromisoformat(origin.submitted + origin.utc_offset)
            moment = moment.astimezone(ZoneInfo(timezone) if timezone else None)
            submitted = str(moment.replace(tzinfo=None))
            origin = replace(origin, submitted=submitted, utc_offset=f"{moment:%z}")
    return replace(result, origin=origin)


def _with_solution_doubts(results: Sequence[Result], settings: RunSettings) -> list[Result]:
    listed = {}
    for pair in solution_pairs(results, settings.solution_code, settings.given_code):
        result = pair.results[0]
        if not has_reason(result.review, ReasonKind.SOLUTION):
            text = f"{_LIKE_SOLUTION}; it has {pair.share:.0%} of its unusual code"
            reason = ReviewReason(ReasonKind.SOLUTION, text)
            listed[result.student] = replace(result, review=[*result.review, reason])
    return [listed.get(result.student, result) for result in results]


def _with_group_doubts(results: Sequence[Result], settings: RunSettings) -> list[Result]:
    """List each student of a group that shares a long, unusual answer."""
    partners: dict[str, set[str]] = defaultdict(set)
    for pairs in group_pairs(results, settings.solution_code, settings.given_code):
        members = {result.student for pair in pairs for result in pair.results}
        for student in members:
            partners[student] |= members - {student}
    checked = []
    for result in results:
        is_listed = has_reason(result.review, ReasonKind.SAME_CODE)
        reasons = list(result.review)
        if partners[result.student] and not is_listed:
            names = abbreviate(sorted(partners[result.student]), _MAX_NAMED)
            text = f"shares a long, unusual answer with: {names}"
            reasons.append(ReviewReason(ReasonKind.COPYING, text))
        checked.append(replace(result, review=reasons))
    return checked


def _with_edition_doubts(results: Sequence[Result], settings: RunSettings) -> list[Result]:
    """List an earlier edition for review in a class that has the current one: it may be easier."""
    latest = [row for row in results if row.report and row.conditions == settings.conditions]
    if all(row.edition for row in latest):
        return list(results)
    checked = []
    for row in results:
        reason = ReviewReason(ReasonKind.EDITION, _EARLIER.format(row.edition))
        checked.append(replace(row, review=[*row.review, reason]) if row.edition else row)
    return checked


def _with_withdrawal_listed(result: Result) -> Result:
    """List work on a variant that is withdrawn: its checks may be wrong, or impossible to meet."""
    reasons = list(result.review)
    for incident in result.incidents or ():
        if incident.get("is_withdrawn"):
            text = f"had the variant {incident['variant']}, which is withdrawn"
            reasons.append(ReviewReason(ReasonKind.WITHDRAWN, text))
    return replace(result, review=reasons)


class GradeDirectory:
    """A directory of grades. Hold `locked()` to change it."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.store = ResultStore(path)
        names = {entry.name for entry in (path / "grader").glob("[!.]*")}
        if names and names.isdisjoint(("lock", "written.log")) and not self.store.load_all():
            raise Conflict(
                f"cannot keep grades in {path}: labkit did not write {path / 'grader'}",
                hint="give another --out",
            )
        self._settings_path = path / "grader" / "run.settings"
        self._roster_path = path / "grader" / "roster.csv"
        self._statuses_path = path / "grader" / "roster.statuses"
        self._policy_path = path / "grader" / "policy.toml"

    @classmethod
    def existing(cls, path: Path) -> GradeDirectory:
        """Open a directory that has results. Raises InvalidParameter."""
        if not any((path / "grader").glob("*.json")):
            raise InvalidParameter(
                f"{path} has no grades", hint="give the directory that was --out of labkit grade"
            )
        return cls(path)

    @contextmanager
    def locked(self) -> Iterator[OutputFiles]:
        """Provide the writer of the directory's files. Raises Conflict if it is in use."""
        with open(self.path / "grader" / "lock", "a", opener=private_opener) as lock:
            if not lock_file(lock, timeout_s=0):
                raise Conflict(
                    f"another labkit command is writing to {self.path}",
                    hint="wait until it has finished",
                )
            self.hide_from_git()
            private_folder(self.path / "notebooks")
            yield OutputFiles(self.path)

    def hide_from_git(self) -> bool:
        """Make Git ignore the directory, unless it is a course. Return whether Git now does."""
        return not is_course(self.path) and hide_from_git(self.path)

    @property
    def settings(self) -> RunSettings:
        if not self._settings_path.exists():
            return RunSettings()
        path = self._settings_path
        return RunSettings(**read_settings(path.read_bytes(), str(path)))

    def save_settings(self, settings: RunSettings) -> None:
        write_atomically(self._settings_path, json.dumps(asdict(settings)))

    @property
    def roster(self) -> Roster | None:
        return read_roster(self._roster_path) if self._roster_path.exists() else None

    def save_roster(self, roster: Roster) -> None:
        write_atomically(self._roster_path, roster.sheet.with_values({}))
        self._statuses_path.unlink(missing_ok=True)

    def save_statuses(self, worksheet: Roster) -> None:
        """Keep who is late or has a draft. A worksheet may list only a part of the class."""
        write_atomically(self._statuses_path, json.dumps(self._statuses(worksheet)))

    def _statuses(self, worksheet: Roster | None) -> dict[str, dict[str, Any]]:
        path = self._statuses_path
        statuses = read_settings(path.read_bytes(), str(path)) if path.exists() else {}
        for person in worksheet.people if worksheet and worksheet.platform == "moodle" else ():
            origin = person.origin
            statuses[person.label] = {"late": origin.late, "is_draft": origin.is_draft}
        return statuses

    @property
    def policy(self) -> Policy | None:
        path = self._policy_path
        return parse_policy(path.read_bytes(), str(path)) if path.exists() else None

    def save_policy(self, data: bytes) -> None:
        write_atomically(self._policy_path, data)

    def progress(self) -> dict[str, bytes]:
        """Return the progress files as they were handed in, by student or group."""
        paths = {row.student: self._progress_path(row.student) for row in self.store.load_all()}
        return {student: path.read_bytes() for student, path in paths.items() if path.exists()}

    def save_progress(self, student: str, data: bytes) -> None:
        write_atomically(self._progress_path(student), data)

    def _progress_path(self, student: str) -> Path:
        return self.path / "grader" / f"{slug(student)}.progress"

    def grades(
        self, results: Sequence[Result] | None = None, *, worksheet: Roster | None = None
    ) -> list[Result]:
        """Return the final grades, from `results` or else from the stored ones.

        The statuses in Moodle's `worksheet` replace those that are stored.
        """
        settings = self.settings
        results = [
            replace(result, review=[*result.review, _OUTDATED])
            if result.score is not None and settings.conditions not in ("", result.conditions)
            else result
            for result in (self.store.load_all() if results is None else results)
        ]
        for add_doubts in (_with_solution_doubts, _with_group_doubts, _with_edition_doubts):
            results = add_doubts(results, settings)
        results = with_answer_doubts(
            [with_fall_listed(_with_withdrawal_listed(r)) for r in results]
        )
        if settings.is_course_due:
            results = [_in_timezone(result, settings.timezone) for result in results]
        graded = {result.student for result in results}
        pending = [
            replace(results[0], student=student, status="partial", origin=Origin(**origin))
            for student, origin in settings.pending.items()
            if results and student not in graded
        ]
        marks = read_marks(self.path)
        statuses, roster = self._statuses(worksheet), self.roster
        if statuses:
            results = [
                replace(row, origin=replace(row.origin, **statuses.get(row.student, {})))
                for row in results
            ]
        if statuses and roster is not None:
            people = (
                replace(person, origin=replace(person.origin, **statuses.get(person.label, {})))
                for person in roster.people
            )
            roster = replace(roster, people=tuple(people))
        return merge(
            results,
            roster,
            marks,
            due=settings.due,
            pending=pending,
            policy=self.policy,
            written=WrittenMarks(self.path),
        )

    def pairs(self, results: Sequence[Result]) -> list[Pair]:
        """Return the submissions to show beside the solution, or beside each other."""
        settings = self.settings
        pairs = solution_pairs(results, settings.solution_code, settings.given_code)
        explained = {pair.results[0].student for pair in pairs}
        for pair in similar_pairs(results, settings.given_code):
            if not explained.issuperset(result.student for result in pair.results):
                pairs.append(pair)
        shown = {result.student for pair in pairs for result in pair.results}
        for group in group_pairs(results, settings.solution_code, settings.given_code):
            pairs += [pair for pair in group if pair.results[1].student not in shown]
        return sorted(pairs, key=lambda pair: -pair.share * len(pair.lines[0]))

    def publish(self, files: OutputFiles) -> Publication:
        """Write the tables, the students' reports and the review page."""
        results = sorted(self.store.load_all(), key=lambda result: result.student)
        grades, pairs = self.grades(results), self.pairs(results)
        title = self.settings.title or (results[0].exercise if results else "")
        book = Gradebook(self.path, title, files)
        for row in grades:
            book.write_report(row)
        review = render_review(title, self.path.resolve(), grades, pairs)
        return Publication(
            grades,
            book.write_tables(grades)[0],
            book.write_spreadsheet(grades),
            files.write(self.path / "review.html", review),
            len(pairs),
        )
