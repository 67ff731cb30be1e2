"""What an instructor changed in OUT stays, and what a report says of hidden checks."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labkit.client.selection import Selection
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.student_view import student_view
from labkit.grading.runner import Grader
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.tables import Gradebook
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Attachment, Cell, Notebook
from tests.support.exercises import untouched
from tests.unit.grading.test_submissions import exercise
from tests.unit.instructor.gradebook.test_gradebook import result
from tests.unit.instructor.gradebook.test_upgrade import store

__all__ = ["exercise"]  # the fixture


def test_a_table_that_was_corrected_by_hand_is_left_alone(tmp_path):
    grades = tmp_path / "grades.csv"
    assert Gradebook(tmp_path, "t").write_tables([result(score=3)])[0] == grades
    assert Gradebook(tmp_path, "t").write_tables([result(score=4)])[0] == grades
    grades.write_text("corrected")
    for score in (1, 2):
        book = Gradebook(tmp_path, "t")
        path, _ = book.write_tables([result(score=score)])
        assert path == tmp_path / "grades.new.csv"
        assert f",{score}," in path.read_text()
    assert grades.read_text() == "corrected"


def test_a_preexisting_file_is_not_overwritten(tmp_path):
    (tmp_path / "grades.csv").write_text("last year's")
    products = OutputFiles(tmp_path)
    assert products.write(tmp_path / "grades.csv", "new").name == "grades.new.csv"
    assert products.changed == {"grades.csv"}


def test_the_files_of_an_earlier_version_are_ours(tmp_path):
    store(tmp_path)
    (tmp_path / "grades.csv").write_text("as it wrote them")
    GradeDirectory(tmp_path)
    assert OutputFiles(tmp_path).write(tmp_path / "grades.csv", "new").name == "grades.csv"


def test_a_directory_of_an_earlier_version_knows_its_exercise(tmp_path):
    OutputFiles(tmp_path / "new").write(tmp_path / "new/a", "b")
    assert GradeDirectory(tmp_path / "new").record.checks.exercise == ""
    store(tmp_path, exercise="05-other")
    assert GradeDirectory(tmp_path).record.checks.exercise == "05-other"


def test_hidden_checks_that_cost_points_are_mentioned():
    def view(*scores):
        checks = [
            {"title": "secret", "state": "failed", "score": score, "max": 2, "losses": [],
             "hidden": True} for score in scores
        ]  # fmt: skip
        return student_view(result(score=1, report={"checks": checks}), "t")

    assert view(2, 2)["notes"] == []
    assert view(0, 2)["notes"] == ["a check that is not shown here cost 2 points"]
    assert view(0, 1.5)["notes"] == ["2 checks that are not shown here cost 2.5 points"]
    assert "secret" not in str(view(0, 0))


def test_a_notebook_is_graded_with_the_seed_that_it_was_written_with(exercise):
    def grader(**more):
        return Grader(exercise=exercise, factory=None, limits=exercise.limits, **more)

    def submission(seed, *twins):
        cell = Cell("code", f"seed = {seed}  # mine", tags=("parameters",))
        return Submission("ann", "", "", b"", Notebook((cell,), {}), seed_twins=twins)

    per_student, seeded = grader(seeds_differ=True), submission(4711)
    assert per_student.seed_for(seeded.notebook) == grader().seed_for(seeded.notebook) == 4711
    assert grader(seed=7).seed_for(seeded.notebook) == 7
    assert per_student.grade(seeded).review == grader().grade(submission(0, "ben")).review == []
    assert "no seed of its own" in per_student.grade(submission(0)).review[0]
    assert per_student.grade(submission(5, "ben")).review == ["the same seed, 5, as: ben"]


def test_limits_and_every_file_of_the_exercise_decide_whether_to_regrade(exercise):
    def mark(submission=Submission("ann", "", "", b"", None), **limits):  # noqa: B008
        loaded = Exercise.load(exercise.folder)
        return Grader(loaded, None, replace(loaded.limits, **limits)).fingerprint(submission)

    marks = [mark(), mark(total_s=9)]
    assert mark() == marks[0]
    for content in (b"80", b"443"):
        (exercise.folder / "ports.txt").write_bytes(content)
        attached = Submission("ann", "", "", b"", None, attachments=(Attachment("a", content),))
        marks += [mark(), mark(attached)]
    assert len(set(marks)) == len(marks)


def test_missing_papermill_is_reported_with_the_install_command(monkeypatch, capsys, tmp_path):
    from labkit.instructor.gradebook import grade_cli as cli
    from labkit.records.course.course_directory import course_files

    exercise = course_files() / "exercises" / "07-volumes"
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "ann.ipynb").write_bytes(untouched(exercise))
    monkeypatch.setattr("importlib.util.find_spec", lambda _: None)
    args = [str(exercise), "--submissions", str(tmp_path / "in"), "--out", str(tmp_path / "out")]
    assert cli.main(args, Selection.from_environment()) == 2
    assert "pip install '.[grading]'" in capsys.readouterr().err


@pytest.mark.parametrize("text", ["7", "each"])
def test_the_seed_option_takes_a_number_or_each(text):
    from labkit.instructor.gradebook.grade_cli import read_options

    options = read_options(
        ["x", "--submissions", "s", "--out", "o", "--seed", text], Selection.from_environment()
    )
    assert (options.seed, options.seeds_differ) == ((None, True) if text == "each" else (7, False))


def test_another_image_means_a_regrade(exercise):
    def conditions(image_id):
        return Grader(exercise, None, exercise.limits, images={"busybox": image_id}).conditions

    assert conditions("sha256:1") == conditions("sha256:1") != conditions("sha256:2")


def test_a_write_that_failed_does_not_look_like_an_edit(tmp_path, monkeypatch):
    def full_disk(*_):
        raise OSError(28, "No space left on device")

    path = OutputFiles(tmp_path).write(tmp_path / "grades.csv", "first")
    with monkeypatch.context() as patch:
        patch.setattr("os.replace", full_disk)
        with pytest.raises(OSError, match="No space"):
            OutputFiles(tmp_path).write(path, "second")
    assert OutputFiles(tmp_path).write(path, "third") == path


def test_a_file_is_replaced_by_the_same_run_and_by_a_later_one(tmp_path):
    path, first_run = tmp_path / "grades.csv", OutputFiles(tmp_path)
    first_run.write(path, "first")
    first_run.write(path, "second")
    assert path.read_text() == "second"
    OutputFiles(tmp_path).write(path, "third")
    assert path.read_text() == "third"


def test_a_directory_of_reports_that_others_could_read_becomes_private(tmp_path):
    (tmp_path / "reports").mkdir()
    (tmp_path / "reports").chmod(0o755)
    Gradebook(tmp_path, "t")
    assert (tmp_path / "reports").stat().st_mode & 0o777 == 0o700
