"""Whole terms through the real commands: uploads, corrections, decisions, kills and exports.

The model knows what each student really handed in, and when. Whatever labkit exports for a student
whom the instructor has left alone must be the model's mark.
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
from pathlib import Path
from unittest import mock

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
from labkit.instructor.gradebook import publication
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.decisions import choices
from labkit.instructor.gradebook.marks.history import history
from labkit.instructor.gradebook.pages.review_page import case_key
from labkit.instructor.gradebook.record.record_file import RecordFile
from labkit.instructor.gradebook.review_server import ReviewServer
from tests.lab.grading import tiny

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
        return f"{self.student}/{file}"


class Term(RuleBasedStateMachine):
    def __init__(self, room, home):
        super().__init__()
        shutil.rmtree(home / "term", ignore_errors=True)
        (home / "term").mkdir()
        os.chdir(home / "term")
        self.room, room.exercise = room, tiny.write_exercise(Path())
        self.hand_ins, self.downloads, self.graded = [], [], set()
        self.now = DUE - timedelta(days=3)
        self.wanted = self.judged_by = ("cat", "dog")
        self.has_policy = False
        self.server, self.seen = None, {}

    @initialize(platform=st.sampled_from(["canvas", "blackboard", "folders"]), first=word_sets)
    def begin(self, platform, first):
        self.platform = platform
        for student in STUDENTS:
            self.upload(student, first, FILE_NAMES[0], 1)
        self.grade(0)
        self.server = ReviewServer(GradeDirectory(Path("grades")))
        # The tests' own publications are enough, and a timer would make a term unrepeatable.
        self.server._pause.cancel()
        self.server._publish_after_pause = lambda: None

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
        newest = list({hand_in.student: hand_in for hand_in in self.hand_ins}.values())
        if len(newest) == len(STUDENTS):
            self.downloads.append(newest)

    def grade_download(self, index, out):
        folder = Path(f"download-{index}")
        for hand_in in self.downloads[index]:
            path = folder / hand_in.path(self.platform)
            words = sorted(hand_in.words or ())
            self.room.write(path, f"{hand_in.student!r}\n{tiny.SUM}", f"record('words', {words})")
            if hand_in.words is None:
                path.write_text("%PDF-1.7")
            os.utime(path, (hand_in.time.timestamp(),) * 2)
        arguments = ("--submissions", folder, "--out", out, "--due", f"{DUE:%Y-%m-%d %H:%M}")
        assert self.room.labkit("grade", self.room.exercise, *arguments, "--jobs", 1) == 0

    @rule(index=st.integers(-3, 3))
    def grade(self, index):
        index %= len(self.downloads)
        self.grade_download(index, "grades")
        self.graded.add(index)
        self.judged_by = self.wanted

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
            self.judged_by = wanted
        self.export()
        if resumes:
            self.grade(index)

    @rule()
    def apply_policy(self):
        policy = f'[late]\npercent_per_day = {PERCENT_PER_DAY}\ndeducted_by = "labkit"'
        Path("policy.toml").write_text(policy)
        assert self.room.labkit("gradebook", "policy", "grades", "policy.toml") == 0
        self.has_policy = True

    @property
    def directory(self):
        return self.server.directory

    def row(self, index):
        grades = self.directory.grades()
        return grades[index % len(grades)] if grades else None

    @rule(index=st.integers(0, 2), points=st.sampled_from(["0", "3.5", "--clear"]))
    def mark(self, index, points):
        if row := self.row(index):
            assert self.room.labkit("gradebook", "mark", "grades", row.student, points) == 0
            row = self.row(index)
            assert row.is_set_by_hand == (points != "--clear")
            assert points == "--clear" or (row.checks_score, row.review) == (float(points), [])

    @rule(index=st.integers(0, 2), button=st.integers(0, 2))
    def click(self, index, button):
        if row := self.row(index):
            choice, label = list(choices(row).items())[button % len(choices(row))]
            self.server.decide({"case": [case_key(row)], "choice": [choice]})
            row = self.row(index)
            assert (row.checks_score, row.review) == (float(label.rpartition(" ")[2]), [])

    @rule(choice=st.sampled_from(["saved", "replayed", "points"]), everybody=st.booleans())
    def click_for_all(self, choice, everybody):
        before = self.directory.grades()
        by_hand = [row for row in before if row.is_set_by_hand]
        keys = [case_key(row) for row in before if row.review and (everybody or row not in by_hand)]
        form = {"case": keys, "choice": [choice], "several": ["yes"]}
        with suppress(LabkitError):
            self.server.decide(form | {"points": ["1" if choice == "points" else ""]})
        assert all(row in self.directory.grades() for row in by_hand)

    @rule(index=st.integers(0, 2), comment=st.booleans())
    def decide_and_take_back(self, index, comment):
        if row := self.row(index):
            form = {"choice": ["comment" if comment else "zero"], "comment": ["See me."]}
            self.server.decide(form | {"case": [case_key(row)]})
            self.shows_the_cause_of_each_change()
            number = history(self.row(index), self.directory.record)[-1].reversible
            self.server.decide({"case": [case_key(self.row(index))], "undo": [str(number)]})
            assert self.row(index) == row

    def expected(self, student):
        """Return the mark of the work that the graded downloads hold."""
        known = {h for index in self.graded for h in self.downloads[index] if h.student == student}
        usable = sorted((h for h in known if h.words is not None), key=lambda h: h.number)
        if self.platform == "folders":  # which tell neither lateness nor, for sure, the order
            return {3 + len(h.words & set(self.judged_by)) for h in usable}
        marks = {}
        for hand_in in usable:
            days = hand_in.days_late if self.platform == "blackboard" else bool(hand_in.days_late)
            score = 3 + len(hand_in.words & set(self.judged_by))
            marks[days] = max(score - self.has_policy * days * PERCENT_PER_DAY / 100 * 5, 0)
        return {max(marks.values())}

    @precondition(lambda self: self.server)
    @rule()
    def export(self):
        lines = ["Student,ID,SIS Login ID,Section,Quiz (77)", "Points Possible,,,,5.00"]
        lines += [f"{name},{number},{name},A," for name, number in STUDENTS.items()]
        Path("canvas.csv").write_text("\n".join(lines))
        if self.room.labkit("gradebook", "fill", "grades", "canvas.csv"):
            assert "has not finished" in self.room.err
            return
        entered = {r["Student"]: r["Quiz (77)"] for r in table("grades/canvas.filled.csv")}
        listed = {row["student"]: row["score"] for row in table("grades/grades.csv")}
        returned = []
        if self.platform == "canvas":
            assert self.room.labkit("gradebook", "feedback", "grades") == 0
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
            if row.is_undecided:
                assert (row.final_score, student in returned) == (None, False)
            elif not self.directory.record.decisions(row.student):
                assert row.score == max(self.expected(student))

    @precondition(lambda self: self.server)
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
        if self.server is None:
            return
        self.server.server_close()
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


def test_a_mark_stays_right_through_a_whole_term(classroom, tmp_path, monkeypatch):
    monkeypatch.setattr(publication, "find_spec", lambda _: None)  # charts take most of the time
    examples = settings().max_examples // 12
    limits = settings(max_examples=examples, stateful_step_count=20)
    run_state_machine_as_test(lambda: Term(classroom, tmp_path), settings=limits)
