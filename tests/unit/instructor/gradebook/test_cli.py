"""`labkit grade`, as docs/grading.md and docs/teaching.md describe it."""

import errno
import io
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.instructor.gradebook import grade_class, grading_run
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.record.facts import Replay
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.test_grade_sheets import MOODLE

pytestmark = pytest.mark.long

WRONG_SUM = 'record("sum", 1)'
# Without a handler, a real signal would end pytest.
SEND_SIGNAL = "import signal; signal.getsignal({0:d})({0:d}, None)"


def test_each_student_gets_a_row_and_a_report(classroom):
    classroom.hand_in("ada")
    classroom.hand_in("bo", WRONG_SUM)
    assert classroom.grade() == 0
    assert classroom.scores == {"ada": "5", "bo": "3"}
    assert json.loads(Path("grades/reports/bo.json").read_text())["score"] == 3
    assert "3 of 5" in Path("grades/reports/bo.html").read_text()
    assert Path("grades/notebooks").stat().st_mode & 0o777 == 0o700
    for text in ("✔ reference solution: 5 of 5", "1 ok, 1 partial", "grades.csv", "grades.xlsx"):
        assert text in classroom.out
    assert "to review" not in classroom.out
    assert classroom.err.splitlines()[-3].startswith("0 of 2 graded")
    assert classroom.err.splitlines()[-1] == "2 of 2 graded"


def test_a_damaged_or_missing_notebook_gets_no_score_and_is_listed_for_review(classroom):
    for student in ("ada", "bo", "cy"):
        classroom.hand_in(student)
    Path(f"handed-in/bo/{tiny.NAME}.ipynb").write_text("{")
    Path(f"handed-in/cy/{tiny.NAME}.ipynb").unlink()
    classroom.grade()
    assert classroom.scores == {"ada": "5", "bo": "", "cy": ""}
    assert [text.split(":")[0] for text in classroom.review.values()] == ["unreadable", "missing"]
    assert classroom.review["bo"].endswith(
        "the file is cut off or damaged (line 1 is not JSON); "
        "its author can save it again in Jupyter, or use an earlier copy"
    )
    assert "2 to review, 0 similar: labkit gradebook review grades" in classroom.out


def test_a_second_run_grades_only_what_has_changed(classroom):
    classroom.hand_in("ada")
    classroom.hand_in("bo", WRONG_SUM)
    classroom.grade()
    classroom.hand_in("bo")
    classroom.grade()
    assert (classroom.graded, classroom.scores) == (["bo"], {"ada": "5", "bo": "5"})
    assert "1 of 2 are graded already" in classroom.out


@pytest.mark.parametrize("option", ["--no-resume", "--resume=false", "--timeout=2", "--seed=9"])
def test_other_options_grade_everybody_again(classroom, option):
    classroom.hand_in("ada")
    classroom.grade()
    classroom.grade(option)
    assert classroom.graded == ["ada"]


def test_a_submission_that_was_not_gradable_is_tried_again(classroom):
    classroom.hand_in("ada", "open('/dev/null' if grader.factory.is_repaired else '').close()")
    classroom.labs.is_repaired = False
    classroom.grade()
    assert classroom.review["ada"].startswith("not-gradable-here")
    classroom.labs.is_repaired = True
    classroom.grade()
    assert classroom.scores == {"ada": "2"}


def test_a_latecomer_is_graded_into_the_same_tables(classroom):
    classroom.hand_in("ada")
    classroom.hand_in("bo")
    Path(f"handed-in/bo/{tiny.NAME}.ipynb").unlink()
    classroom.grade()
    shutil.rmtree("handed-in/ada")
    classroom.hand_in("bo", WRONG_SUM)
    classroom.grade()
    assert (classroom.scores, classroom.review) == ({"ada": "5", "bo": "3"}, {})
    assert "1 graded earlier" in classroom.out


def test_an_empty_directory_does_not_replace_an_earlier_mark(classroom):
    classroom.hand_in("ada")
    classroom.hand_in("bo")
    classroom.grade()
    Path(f"handed-in/bo/{tiny.NAME}.ipynb").unlink()
    classroom.grade()
    assert classroom.scores == {"ada": "5", "bo": "5"}


def test_a_run_with_other_options_also_grades_earlier_downloads_again(classroom):
    classroom.hand_in("ada")
    classroom.grade()
    shutil.rmtree("handed-in")
    classroom.hand_in("bo")
    classroom.grade("--timeout", 2)
    assert (classroom.graded, classroom.review) == (["ada", "bo"], {})


def test_a_mark_from_other_options_is_undecided_if_its_files_are_gone(classroom):
    classroom.hand_in("ada")
    classroom.grade()
    for folder in ("handed-in", "grades/grader/uploads"):
        shutil.rmtree(folder)
    classroom.hand_in("bo")
    classroom.grade("--timeout", 2)
    assert classroom.scores == {"ada": "", "bo": "5"}
    assert "grade this submission again" in classroom.review["ada"]


def test_a_student_who_was_renamed_on_the_platform_counts_once(classroom):
    classroom.hand_in("Ada Quill_1_assignsubmission_file", WRONG_SUM)
    classroom.grade()
    shutil.rmtree("handed-in")
    classroom.hand_in("Ada Reed_1_assignsubmission_file")
    classroom.grade()
    assert classroom.scores == {"Ada Quill_1": "5"}


def test_the_deadline_is_stored_and_a_new_time_of_submission_needs_no_regrade(classroom):
    classroom.write(f"handed-in/Sums_ada_attempt_2026-11-03-10-00-00_{tiny.NAME}.ipynb", WRONG_SUM)
    classroom.grade("--due", "2026-11-03 12:00")
    assert classroom.review == {}
    (path,) = Path("handed-in").iterdir()
    path.rename(str(path).replace("-10-", "-13-"))
    classroom.write(f"handed-in/Sums_bo_attempt_2026-11-03-13-00-00_{tiny.NAME}.ipynb", "pass")
    classroom.grade()
    assert (classroom.graded, classroom.scores["ada"]) == (["bo"], "3")
    assert list(classroom.review) == ["bo"]  # her work was on time once
    assert "late, at 2026-11-03 13:00:00" in classroom.review["bo"]


def test_the_deadline_follows_the_course_until_one_is_given(classroom):
    classroom.exercise = shutil.copytree(classroom.exercise, f"cs/exercises/{tiny.NAME}")
    classroom.write(f"handed-in/Sums_ada_attempt_2026-11-03-10-00-00_{tiny.NAME}.ipynb", WRONG_SUM)
    course = f'id = "cs"\ntitle = "cs"\n[[weeks]]\nexercises = ["{tiny.NAME}"]\n'
    for due, options, is_late in (
        ("2026-11-03 09:00:00", (), True),
        ("2026-11-03", (), False),
        ("2026-11-03", ("--due", "2026-11-02"), True),
        ("2026-11-04", (), True),
    ):
        Path("cs/course.toml").write_text(f"{course}due = {due}")
        classroom.grade(*options)
        assert ("late" in classroom.review.get("ada", "")) == is_late


def test_a_deadline_names_the_submissions_that_have_no_time(classroom):
    classroom.hand_in("ada")
    classroom.grade("--due", "2026-11-02")
    assert "--due does not apply to 1 of 1 submissions, such as 'ada'" in classroom.err
    assert not classroom.review


def test_a_time_in_utc_is_converted_to_the_zone_of_the_course(classroom):
    classroom.exercise = shutil.copytree(classroom.exercise, f"cs/exercises/{tiny.NAME}")
    classroom.write(f"handed-in/ada/{tiny.NAME}/{tiny.NAME}.ipynb", WRONG_SUM)
    week = f'[[weeks]]\nexercises = ["{tiny.NAME}"]\ndue = 2026-11-03'
    for zone, timestamp, reason in (
        ("America/Chicago", "2026-11-04 05:30:00.123456 UTC", ""),
        ("Europe/Berlin", "2026-11-03 23:30:00.123456 UTC", "late, at 2026-11-04 00:30:00"),
        ("Europe/Berlin", "2026-11-03 23:30:00.123456 CET", ""),
        ("Europe/Berlin", "9999-12-31 23:30:00 UTC", "late, at 9999"),
    ):
        Path("cs/course.toml").write_text(f'id = "cs"\ntitle = "cs"\ntimezone = "{zone}"\n{week}')
        Path(f"handed-in/ada/{tiny.NAME}/timestamp.txt").write_text(timestamp)
        shutil.rmtree("grades", ignore_errors=True)  # work that was on time once stays so
        classroom.grade()
        assert reason in classroom.review["ada"] if reason else not classroom.review


def test_the_roster_is_stored_and_shows_who_handed_in_nothing(classroom):
    classroom.hand_in("Ada Quill_1_assignsubmission_file")
    classroom.hand_in("Ada Quill_2_assignsubmission_file")
    classroom.hand_in("Eve_9_assignsubmission_file")
    Path("sheet.csv").write_text(MOODLE.format("", "", ""))
    classroom.grade("--roster", "sheet.csv")
    classroom.grade()
    assert list(classroom.scores) == ["Ada Quill_1", "Ada Quill_2", "Eve_9", "Gil Hart_3"]
    assert list(classroom.review) == ["Ada Quill_2", "Eve_9"]  # she is late
    assert classroom.review["Eve_9"] == "not on the roster"
    assert "1 on the roster handed in nothing" in classroom.out


def test_the_notebooks_own_seed_counts_unless_one_is_given(classroom):
    classroom.hand_in("ada", 'record("sum", 105)', seed=100)
    classroom.grade()
    assert classroom.scores == {"ada": "5"}
    classroom.grade("--seed", 7)
    assert "ada: 5 → 3 (undecided)" in classroom.out


def test_seed_each_lists_default_and_shared_seeds_for_review(classroom):
    for student, seed in {"ada": 3, "bo": 4, "cy": 4, "di": 5}.items():
        classroom.hand_in(student, seed=seed)
    classroom.grade("--seed", "each")
    assert list(classroom.review) == ["ada", "bo", "cy"]


def test_a_new_file_after_a_mark_by_hand_returns_the_case_to_the_review(classroom):
    classroom.hand_in("ada")
    Path("handed-in/ada/notes.txt").write_text("first")
    classroom.grade()
    classroom.labkit("gradebook", "mark", "grades", "ada", 4)
    Path("handed-in/ada/notes.txt").write_text("second")
    classroom.grade()
    assert (classroom.graded, classroom.scores) == (["ada"], {"ada": ""})
    assert GradeDirectory(Path("grades")).grades()[0].score == 4
    assert "other files were handed in" in classroom.review["ada"]


def test_a_table_that_was_corrected_by_hand_is_named_and_kept(classroom):
    classroom.hand_in("ada")
    classroom.grade()
    Path("grades/grades.csv").write_text("corrected")
    classroom.grade()
    assert Path("grades/grades.csv").read_text() == "corrected"
    for text in ("grades.new.csv", "not overwritten: grades.csv", "labkit gradebook mark"):
        assert text in classroom.out


def test_nothing_is_graded_if_the_solution_fails_unless_it_is_forced(classroom):
    classroom.hand_in("ada")
    classroom.write(classroom.exercise / "solution.ipynb", WRONG_SUM)
    assert (classroom.grade(), classroom.graded) == (2, [])
    assert "✘ the reference solution reaches only 3 of 5" in classroom.err
    assert "--force" in classroom.err
    assert (classroom.grade("--force"), classroom.scores) == (0, {"ada": "5"})


def test_a_machine_without_what_the_exercise_needs_gives_no_marks(classroom):
    classroom.hand_in("ada")
    (classroom.exercise / "exercise.toml").write_text('needs = ["memory"]')
    assert (classroom.grade(), classroom.graded, classroom.scores) == (0, [], {"ada": ""})
    assert "cannot enforce: memory" in classroom.review["ada"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--out", ""], "--out is missing"),
        (["--submissions", ""], "--submissions is missing"),
        (["--out", "handed-in"], "give --out a separate directory"),
        (["--out", "handed-in/grades"], "among the submissions"),
        (["--out", "class.csv/grades"], "cannot write the results"),
        (["--out", "class.csv/grades", "--kernel", "own"], "cannot write the results"),
        (["--jobs", "0"], "at least 1"),
        (["--timeout", "-5"], "--timeout cannot be negative"),
        (["--seed", "mine"], "--seed"),
        (["--due", "2026-02-30"], "such as 2026-11-03 23:59"),
        (["--scheduler", "tcp://127.0.0.1:0"], "cannot be combined with --jobs"),
        (["--roster", "class.csv"], "none of the 1 submissions belongs to a student in class.csv"),
    ],
)
def test_a_wrong_option_is_refused_before_anything_runs(classroom, options, message):
    classroom.hand_in("ada")
    Path("class.csv").write_text("name\nBo Reed\n")
    assert (classroom.grade(*options), classroom.labs.runs) == (2, [])
    assert message in classroom.err


def test_help_lists_the_options(classroom):
    assert classroom.labkit("grade", "--help") == 0
    assert "--submissions" in classroom.out


def test_the_grades_of_another_exercise_are_not_overwritten(classroom):
    classroom.hand_in("ada")
    classroom.grade()
    other = classroom.exercise.rename("08-other")
    (other / f"{tiny.NAME}.ipynb").rename(other / "08-other.ipynb")
    classroom.exercise = other
    assert (classroom.grade(), classroom.labs.runs) == (2, [])
    assert f"holds the grades of {tiny.NAME}" in classroom.err


def test_a_damaged_file_of_marks_is_reported_before_the_run(classroom):
    classroom.hand_in("ada")
    Path("grades").mkdir()
    Path("grades/marks.json").write_text('{"ada": {"points": -1}}')
    assert (classroom.grade(), classroom.labs.runs) == (2, [])
    assert "the entry of 'ada' is invalid" in classroom.err


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_run_is_not_exported_and_resumes(classroom, number):
    classroom.hand_in("ada")
    classroom.hand_in("bo", SEND_SIGNAL.format(number))
    classroom.hand_in("cy")
    handler = signal.getsignal(number)
    assert (classroom.grade(), classroom.scores) == (130, {"ada": "5"})
    assert "the same command continues" in classroom.err
    assert signal.getsignal(number) == handler
    assert classroom.labkit("gradebook", "gradescope", "grades", "ada") != 0
    classroom.hand_in("bo")
    assert (classroom.grade(), classroom.graded) == (0, ["bo", "cy"])
    assert classroom.labkit("gradebook", "gradescope", "grades", "ada") == 0


def test_an_interrupted_self_check_grades_nobody(classroom):
    classroom.hand_in("ada")
    classroom.write(classroom.exercise / "solution.ipynb", SEND_SIGNAL.format(signal.SIGINT))
    assert (classroom.grade(), classroom.graded) == (130, [])
    assert "before any submission was graded" in classroom.err


@pytest.mark.parametrize("runs", [0, 2, 3], ids=["at the start", "self-check", "a notebook"])
def test_a_full_disk_stops_the_run_and_is_not_blamed_on_a_notebook(classroom, monkeypatch, runs):
    def statvfs(_path):
        free = 0 if len(classroom.labs.runs) >= runs else 1000
        return SimpleNamespace(f_blocks=1000, f_bavail=free, f_frsize=1 << 20)

    for student in ("ada", "bo"):
        classroom.hand_in(student)
    if runs == 2:
        classroom.write(classroom.exercise / "solution.ipynb", WRONG_SUM)
    monkeypatch.setattr(os, "statvfs", statvfs)
    assert classroom.grade() == 2
    assert "no space left on device" in classroom.err
    assert bool(classroom.labs.runs) == bool(runs)


def test_a_result_that_cannot_be_saved_ends_the_other_notebooks(classroom, monkeypatch):
    def add(directory, *facts, original=GradeDirectory.add):
        if any(isinstance(fact, Replay) for fact in facts):
            raise OSError(errno.EIO, "Input/output error")
        original(directory, *facts)

    classroom.hand_in("ada")
    wait = (
        "import labkit.base.polling as p; grader.factory.ended = p.wait_until(grader.cancelled, 20)"
    )
    classroom.hand_in("bo", wait)
    classroom.labs.ended = True
    monkeypatch.setattr(GradeDirectory, "add", add)
    assert classroom.grade("--jobs", 2) == 2
    assert "Input/output error" in classroom.err
    assert classroom.labs.ended
    with GradeDirectory(Path("grades")).reading() as state:
        assert state.pending == ["ada", "bo"]


def test_a_result_that_cannot_be_reported_concerns_its_student_alone(classroom, monkeypatch):
    def add(directory, *facts, original=GradeDirectory.add):
        results = [fact.result for fact in facts if isinstance(fact, Replay)]
        if [(result.student, result.status) for result in results] == [("ada", "ok")]:
            raise TypeError("not JSON")
        original(directory, *facts)

    classroom.hand_in("ada")
    classroom.hand_in("bo")
    monkeypatch.setattr(GradeDirectory, "add", add)
    assert (classroom.grade(), classroom.scores) == (0, {"ada": "", "bo": "5"})
    assert "the grader failed" in classroom.review["ada"]


def test_a_long_run_shows_the_time_left_and_the_first_results(classroom, monkeypatch):
    minutes = itertools.count(step=60)
    monkeypatch.setattr(grading_run, "time", SimpleNamespace(monotonic=minutes.__next__))
    classroom.hand_in("ada")
    written = "all(map(os.path.exists, ['grades/grades.csv', 'grades/reports/ada.html']))"
    wait = f"import os, labkit.base.polling as p; assert p.wait_until(lambda: {written}, 20)"
    classroom.hand_in("bo", f"{wait}\n{tiny.SUM}")
    classroom.grade()
    assert classroom.scores == {"ada": "5", "bo": "5"}
    assert "1 of 2 graded, about 60 s left" in classroom.err


class Terminal(io.StringIO):
    """A terminal that records each line as it was shown, and the `line` under the cursor."""

    def __init__(self):
        super().__init__()
        self.shown, self.buffer = [], io.BytesIO()

    def isatty(self):
        return True

    @property
    def line(self):
        return self.getvalue().rpartition("\r\x1b[2K")[2]

    def flush(self):
        self.shown.append(self.line)


def test_on_a_terminal_the_progress_is_one_line_that_is_erased(classroom, monkeypatch):
    classroom.hand_in("ada")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "stderr", terminal := Terminal())
        assert classroom.grade() == 0
    assert terminal.shown[-4:] == ["", "0 of 1 graded", "1 of 1 graded", ""]
    assert "\n" not in terminal.getvalue()


def test_a_scheduler_runs_the_notebooks_on_its_workers(classroom, monkeypatch):
    events = []

    def connect(address, *, force):
        def start(grader):
            return lambda work: events.append(work.student) or grader.grade(work)

        events.append((address, force))
        return SimpleNamespace(threads=8, start=start, close=lambda: events.append("closed"))

    monkeypatch.setattr(grade_class, "DaskCluster", connect)
    classroom.hand_in("ada")
    paths = ("--submissions", "handed-in", "--out", "grades")
    assert classroom.labkit("grade", classroom.exercise, *paths, "--scheduler", "tcp://a:1") == 0
    assert events == [("tcp://a:1", False), "ada", "closed"]
    assert "8 at a time" in classroom.out


def test_its_own_kernel_runs_one_notebook_at_a_time_and_says_so(classroom):
    classroom.hand_in("ada")
    assert classroom.grade("--kernel", "own", "--jobs", "4") == 0
    assert "grading in User-Mode Linux" in classroom.out
    assert "1 at a time" in classroom.out


def test_a_run_writes_the_class_report(classroom):
    classroom.hand_in("ada")
    assert classroom.grade() == 0
    assert "exercise-report.html" in classroom.out
    assert "ada" in Path("grades/exercise-report.html").read_text()


def test_the_gradescope_recipe_writes_its_results_when_the_grader_cannot_run(tmp_path):
    manual = (Path(__file__).parents[4] / "docs/grading.md").read_text()
    script = manual.partition("\n## With Gradescope")[2].split("```")[1].removeprefix("sh")
    script = script.replace("/tmp/", "./").replace("/autograder/", "./")
    for name in ("results", "submission"):
        (tmp_path / name).mkdir()
    assert subprocess.run(["sh", "-c", script], cwd=tmp_path, capture_output=True).returncode
    results = json.loads((tmp_path / "results/results.json").read_text())
    assert results["score"] == 0
    assert "not final" in results["output"]
