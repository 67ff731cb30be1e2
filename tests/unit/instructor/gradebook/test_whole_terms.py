"""Whole terms through the real commands: uploads, corrections, decisions, kills and exports.

The model knows what each student really handed in, and when. Whatever labkit exports for a student
whom the instructor has left alone must be the model's mark. Moodle's files have misleading
times, and its worksheets come in any order, so only what they say can order its uploads.
"""

import csv
import json
import math
import os
import shutil
import zipfile
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from unittest import mock

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from labkit.base.errors import LabkitError
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import slug
from labkit.grading.review_reason import ReasonKind
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.difference import changes_between, mark_of
from labkit.instructor.gradebook.marks.history import history
from labkit.instructor.gradebook.operations import cases, late_work
from labkit.instructor.gradebook.operations.outcome import undo
from labkit.instructor.gradebook.policy import LateRule
from labkit.instructor.gradebook.record.record_file import RecordFile
from tests.lab.grading import tiny

pytestmark = pytest.mark.long

STUDENTS = {"petrov": 4101, "av1234": 4102, "av5678": 4103}
DUE = datetime(2026, 11, 3, 23, 59, 59, tzinfo=UTC)
FILE_NAMES = (f"{tiny.NAME}.ipynb", "my answers.ipynb", f"{tiny.NAME} (1).ipynb")
WORDS = ("cat", "dog", "emu")
word_sets = st.sets(st.sampled_from(WORDS)).map(frozenset)
word_pairs = st.sampled_from([("cat", "dog"), ("cat", "emu"), ("emu", "dog")])
PERCENT_PER_DAY = 20


class Killed(BaseException):
    """The process has died: nothing after this point is written."""


@dataclass(frozen=True)
class HandIn:
    """`words` is None for a wrong upload."""

    student: str
    number: int
    time: datetime
    words: frozenset | None
    file: str

    @property
    def days_late(self):
        return max(math.ceil((self.time - DUE) / timedelta(days=1)), 0)

    def path(self, platform):
        file = self.file if self.words is not None else "essay.pdf"
        if platform == "canvas":
            late = "_LATE" if self.days_late else ""
            return f"{self.student}{late}_{STUDENTS[self.student]}_{9000 + self.number}_{file}"
        if platform == "blackboard":
            return f"Quiz_{self.student}_attempt_{self.time:%Y-%m-%d-%H-%M-%S}_{file}"
        if platform == "moodle":
            return f"{self.student}_{STUDENTS[self.student]}_assignsubmission_file/{file}"
        return f"{self.student}/{file}"

    @property
    def status(self):
        days, hours = divmod((self.time - DUE) // timedelta(hours=1), 24)
        delay = f" - {f'{days} days ' if days else ''}{hours} hours late" if self.days_late else ""
        return f'Submitted for grading{delay},,5.00,"{self.time:%A, %d %B %Y, %I:%M %p}"'


class Term(RuleBasedStateMachine):
    def __init__(self, room, home, platform):
        super().__init__()
        self.platform = platform
        shutil.rmtree(home / "term", ignore_errors=True)
        (home / "term").mkdir()
        os.chdir(home / "term")
        self.room, room.exercise = room, tiny.write_exercise(Path())
        self.hand_ins, self.downloads, self.graded = [], [], set()
        self.now = DUE - timedelta(days=3)
        self.wanted = self.judged_by = ("cat", "dog")
        self.has_policy = False
        self.directory, self.seen = None, {}
        self.on_platform, self.newest_sheet = {}, 0

    @initialize(first=word_sets)
    def begin(self, first):
        for student in STUDENTS:
            self.upload(student, first, FILE_NAMES[0], 1)
        self.grade(0)
        self.directory = GradeDirectory(Path("grades"))

    def labkit(self, *args):
        """Run a command. It must announce each mark that it changes, and leave no stale export."""
        before = self.directory.grades() if self.directory else []
        code = self.room.labkit(*args)
        if self.directory and not code:
            after = {row.student: row for row in self.directory.grades()}
            for row in before:
                old, new = mark_of(row), mark_of(after[row.student])
                assert old == new or f"{row.student}: {old} → {new}" in self.room.out
            self.keeps_no_stale_export()
        return code

    def keeps_no_stale_export(self):
        if Path("grades/sheet.filled.csv").exists():
            marks = {row.student.split("_")[0]: row.final_score for row in self.directory.grades()}
            for student, text in self.entered().items():
                assert not text or float(text) == marks.get(student)

    @rule(
        student=st.sampled_from(list(STUDENTS)),
        words=st.none() | word_sets,
        file=st.sampled_from(FILE_NAMES),
        hours=st.sampled_from([1, 30, 80]),
    )
    def upload(self, student, words, file, hours):
        """A student hands in, and the instructor downloads everybody's newest upload."""
        self.now += timedelta(hours=hours)
        self.hand_ins.append(HandIn(student, len(self.hand_ins), self.now, words, file))
        self.on_platform[student] = self.hand_ins[-1]
        if len(self.hand_ins) >= len(STUDENTS):
            self.downloads.append(list(self.on_platform.values()))

    @precondition(lambda self: self.platform == "moodle" and len(self.on_platform) > 1)
    @rule(student=st.sampled_from(list(STUDENTS)))
    def remove(self, student):
        self.on_platform.pop(student, None)
        self.downloads.append(list(self.on_platform.values()))

    def write_sheet(self, index):
        """Write the platform's sheet as it was at the time of a download."""
        lines = ["Student,ID,SIS Login ID,Section,Quiz (77)", "Points Possible,,,,5.00"]
        lines += [f"{name},{number},{name},A," for name, number in STUDENTS.items()]
        if self.platform == "moodle":
            statuses = {hand_in.student: hand_in.status for hand_in in self.downloads[index]}
            lines = ["Identifier,Full name,Status,Grade,Maximum grade,Last modified (submission)"]
            for name, number in STUDENTS.items():
                status = statuses.get(name, "No submission,,5.00,-")
                lines.append(f"Participant {number},{name},{status}")
        Path("sheet.csv").write_text("\n".join(lines))
        os.utime("sheet.csv", (1e9 + index,) * 2)
        return "sheet.csv"

    def entered(self):
        name, mark = (
            ("Full name", "Grade") if self.platform == "moodle" else ("Student", "Quiz (77)")
        )
        return {r[name]: r[mark] for r in table("grades/sheet.filled.csv") if r[name] in STUDENTS}

    def grade_download(self, index, out, sheet=None):
        folder, is_moodle = Path(f"download-{index}"), self.platform == "moodle"
        for hand_in in self.downloads[index]:
            path = folder / hand_in.path(self.platform)
            words = sorted(hand_in.words or ())
            own = repr((hand_in.student, hand_in.number * is_moodle))
            self.room.write(path, f"{own}\n{tiny.SUM}", f"record('words', {words})")
            if hand_in.words is None:
                path.write_text("%PDF-1.7")
            os.utime(path, (1e9 - hand_in.number if is_moodle else hand_in.time.timestamp(),) * 2)
        arguments = ("--submissions", folder, "--out", out, "--due", f"{DUE:%Y-%m-%d %H:%M}")
        if is_moodle:
            arguments += ("--roster", self.write_sheet(index if sheet is None else sheet))
        assert self.labkit("grade", self.room.exercise, *arguments, "--jobs", 1) == 0

    @rule(index=st.integers(-3, 3), sheet=st.none() | st.integers(-3, 3))
    def grade(self, index, sheet=None):
        """Grade a download with its worksheet, or one that was graded before with any worksheet."""
        index %= len(self.downloads)
        sheet = index if sheet is None or index not in self.graded else sheet % len(self.downloads)
        self.grade_download(index, "grades", sheet)
        self.graded.add(index)
        self.judged_by, self.newest_sheet = self.wanted, max(self.newest_sheet, sheet)

    @rule(wanted=word_pairs, index=st.integers(-3, 3))
    def correct(self, wanted, index):
        self.write_checks(wanted)
        self.grade(index)

    def write_checks(self, wanted):
        self.wanted = wanted
        checks = tiny.CHECKS.replace('"cat"', "FIRST").replace('"dog"', repr(wanted[1]))
        (self.room.exercise / "checks.py").write_text(checks.replace("FIRST", repr(wanted[0])))
        self.room.write(self.room.exercise / "solution.ipynb", words=f"record('words', {WORDS})")

    @rule(
        wanted=word_pairs, index=st.integers(-3, 3), writes=st.integers(0, 6), resumes=st.booleans()
    )
    def kill(self, wanted, index, writes, resumes):
        """Kill a grading at one of its writes, and look at an export before it is repeated."""
        self.write_checks(wanted)
        index %= len(self.downloads)
        facts = len(self.directory.record.facts)
        with suppress(Killed), killed_after(writes):
            self.grade_download(index, "grades")
        if len(GradeDirectory(Path("grades")).record.facts) > facts:
            self.graded.add(index)
            self.judged_by, self.newest_sheet = wanted, max(self.newest_sheet, index)
        self.export(index)
        if resumes:
            self.grade(index)

    @rule()
    def apply_policy(self):
        policy = f'[late]\npercent_per_day = {PERCENT_PER_DAY}\ndeducted_by = "labkit"'
        Path("policy.toml").write_text(policy)
        assert self.labkit("gradebook", "policy", "grades", "policy.toml") == 0
        self.has_policy = True

    def row(self, index):
        grades = self.directory.grades()
        return grades[index % len(grades)] if grades else None

    @rule(index=st.integers(0, 2), points=st.sampled_from(["0", "3.5", "--clear"]))
    def mark(self, index, points):
        if row := self.row(index):
            assert self.labkit("gradebook", "mark", "grades", row.student, points) == 0
            row = self.row(index)
            assert row.is_set_by_hand == (points != "--clear")
            assert points == "--clear" or (row.checks_score, row.review) == (float(points), [])

    @rule(index=st.integers(0, 2), button=st.integers(0, 2))
    def click(self, index, button):
        if row := self.row(index):
            case = cases.case_of(row)
            options = cases.options(self.directory, case)
            option = options[button % len(options)]
            cases.decide(self.directory, [case.key], option.choice)
            assert (mark_of(self.row(index)), self.row(index).review) == (option.mark, [])
            self.keeps_no_stale_export()

    @rule(choice=st.sampled_from(["saved", "replayed", "points"]), everybody=st.booleans())
    def click_for_all(self, choice, everybody):
        before = self.directory.grades()
        by_hand = [row for row in before if row.is_set_by_hand]
        listed = [row for row in before if row.review and (everybody or row not in by_hand)]
        keys = [*map(cases.case_key, listed), "stale:nobody"]
        with suppress(LabkitError):
            cases.decide(self.directory, keys, choice, points="1" if choice == "points" else "")
        assert all(row in self.directory.grades() for row in by_hand)
        assert choice != "points" or not any(
            r.review for r in self.directory.grades() if r not in by_hand
        )

    @rule(index=st.integers(0, 2), action=st.integers(0, 6))
    def decide_and_take_back(self, index, action):
        """Whatever the instructor does is what its preview showed, and can be undone."""
        if not (row := self.row(index)):
            return
        directory, case = self.directory, cases.case_of(row)
        before, work = directory.grades(), cases.uploads(directory, case)[0].work
        operation, *arguments = (
            (partial(cases.decide, comment="See me."), [case.key], "comment"),
            (cases.decide, [case.key], "zero"),
            (cases.choose_upload, case.key, work),
            (late_work.set_late_rule, LateRule(percent_per_day=50, deducted_by="labkit")),
            (late_work.set_term, row.student, "extension", 2),
            (late_work.set_term, row.student, "waiver", 1),
            (late_work.set_deadline, "2026-11-01"),
        )[action]
        preview = operation(directory, *arguments, preview=True)
        assert directory.grades() == before
        outcome = operation(directory, *arguments)
        assert preview.changes == outcome.changes == changes_between(before, directory.grades())
        self.shows_the_cause_of_each_change()
        undo(directory, outcome.undo)
        assert directory.grades() == before

    def expected(self, student):
        """Return the mark of the work that the graded downloads hold."""
        known = {h for index in self.graded for h in self.downloads[index] if h.student == student}
        usable = sorted((h for h in known if h.words is not None), key=lambda h: h.number)
        if self.platform == "folders":  # which tell neither lateness nor, for sure, the order
            return {3 + len(h.words & set(self.judged_by)) for h in usable}
        marks = {}
        for hand_in in usable:
            days = bool(hand_in.days_late) if self.platform == "canvas" else hand_in.days_late
            score = 3 + len(hand_in.words & set(self.judged_by))
            marks[days] = max(score - self.has_policy * days * PERCENT_PER_DAY / 100 * 5, 0)
        return {max(marks.values())}

    @rule(sheet=st.integers(-3, 3))
    def export(self, sheet):
        sheet %= len(self.downloads)
        if self.labkit("gradebook", "fill", "grades", self.write_sheet(sheet)):
            assert "has not finished" in self.room.err
            return
        self.newest_sheet = max(self.newest_sheet, sheet)
        entered = self.entered()
        listed = {row["student"]: row["score"] for row in table("grades/grades.csv")}
        returned = []
        if self.platform in ("canvas", "moodle"):
            assert self.labkit("gradebook", "feedback", "grades") == 0
            with zipfile.ZipFile("grades/feedback.zip") as archive:
                returned = [name.split("_")[0] for name in archive.namelist()]
        grades = self.directory.grades()
        assert sorted(row.student.split("_")[0] for row in grades) == sorted(STUDENTS)
        for row in grades:
            student = row.student.split("_")[0]
            report = json.loads(Path(f"grades/reports/{slug(row.student)}.json").read_text())
            shown = [
                float(text) if text else None for text in (entered[student], listed[row.student])
            ]
            assert [*shown, report["score"]] == [row.final_score] * 3
            if self.platform == "moodle" and not self.directory.record.decisions(row.student):
                self.follows_the_newest_worksheet(student, row)
            if row.is_undecided:
                assert (row.final_score, student in returned) == (None, False)
            elif not self.directory.record.decisions(row.student):
                assert row.score == max(self.expected(student))

    def follows_the_newest_worksheet(self, student, row):
        newest = next((h for h in self.downloads[self.newest_sheet] if h.student == student), None)
        kinds = {reason.kind for reason in row.doubts} & {ReasonKind.REMOVED, ReasonKind.UNSEEN}
        if newest is None:
            assert kinds == {ReasonKind.REMOVED}
        elif not any(newest in self.downloads[index] for index in self.graded):
            assert kinds == {ReasonKind.UNSEEN}
        elif newest.words is not None:  # two wrong uploads may be the same file
            assert not kinds

    @precondition(lambda self: self.directory)
    @invariant()
    def shows_the_cause_of_each_change(self):
        fresh = GradeDirectory(Path("grades"))
        assert self.directory.grades() == fresh.grades()
        for row in fresh.grades():
            now = (row.score, row.is_undecided), history(row, fresh.record)
            mark, events = self.seen.get(row.student, now)
            assert mark == now[0] or len(now[1]) > len(events)
            self.seen[row.student] = now

    def teardown(self):
        if self.directory is None:
            return
        exports = []
        for name, order in (("forwards", sorted), ("backwards", lambda s: sorted(s)[::-1])):
            for index in order(self.graded):
                self.grade_download(index, name)
            if self.has_policy:
                self.room.labkit("gradebook", "policy", name, "policy.toml")
            exports.append({row["student"]: row["score"] for row in table(f"{name}/grades.csv")})
        assert exports[0] == exports[1]


def table(path):
    return list(csv.DictReader(Path(path).read_text().splitlines()))


@contextmanager
def killed_after(writes):
    """Let so many writes succeed. One more to the record is cut off in the middle of its line."""
    remaining = iter(range(writes))

    def dying(method):
        def call(self, *args):
            if next(remaining, None) is not None:
                return method(self, *args)
            if isinstance(self, RecordFile) and args[0]:
                with self.path.open("a") as file:
                    file.write('[{"fact": "rep')
            raise Killed

        return call

    with (
        mock.patch.object(RecordFile, "append", dying(RecordFile.append)),
        mock.patch.object(OutputFiles, "write", dying(OutputFiles.write)),
    ):
        yield


@pytest.mark.parametrize("platform", ["canvas", "blackboard", "folders", "moodle"])
def test_a_mark_stays_right_through_a_whole_term(classroom, tmp_path, monkeypatch, platform):
    examples = max(settings().max_examples // (16 if platform == "moodle" else 48), 2)
    limits = settings(max_examples=examples, stateful_step_count=20)
    run_state_machine_as_test(lambda: Term(classroom, tmp_path, platform), settings=limits)
