"""A setup that fails, or a replay below an exam's recorded state, gives no mark."""

from dataclasses import asdict, replace

import pytest

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.lessons.checks.checks import Check, Verdict
from labkit.practice.exam.left_state import compare_with_state, judge_state, pack_state
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import SOLVED, submission, tiny_grader
from tests.unit.instructor.gradebook.records import save
from tests.unit.instructor.gradebook.review.instructor import student_page


@pytest.fixture
def grader(tmp_path):
    return tiny_grader(tmp_path)


def give_setup(grader, source):
    cells = [notebook_cell("code", "setup", source)]
    cells.append(notebook_cell("code", "work", "# YOUR CODE HERE", is_solution=True))
    grader.exercise.notebook_path.write_text(notebook_text(cells))


@pytest.mark.parametrize(("failing_runs", "score"), [(1, 3), (2, None)])
def test_a_failed_setup_runs_again_and_is_never_a_mark(grader, failing_runs, score):
    setup = f"outcome.is_interrupted = len(lab.labs.opened) <= {failing_runs}"
    give_setup(grader, setup)
    assert grader.grade(submission(setup, tiny.SUM)).score == score


@pytest.mark.parametrize(("status", "score"), [("1", 3), ("len(lab.labs.opened) - 1", None)])
def test_a_setup_may_fail_only_where_it_does_for_the_solution(grader, status, score):
    setup = f"outcome.exit_code = {status}"
    give_setup(grader, setup)
    grader.run_notebook(submission(setup, SOLVED).notebook)
    assert grader.grade(submission(setup, tiny.SUM)).score == score
    assert grader.grade(submission(tiny.SUM, setup)).score == 3


def left(exercise, data, seed=1):
    return judge_state(
        exercise, [{"kind": "built", "seed": seed}, {"kind": "state", "data": data}], 1
    )


def verdicts(*, passed, weight=1):
    return pack_state({"verdicts": [asdict(Verdict(passed, "a sum", "none", weight=weight))]})


@pytest.mark.parametrize("passed", [True, False])
def test_a_state_withholds_a_mark_and_earns_none(grader, tmp_path, passed):
    result = grader.grade(submission("pass"))
    replayed = result.score
    compare_with_state(result, left(grader.exercise, verdicts(passed=passed)), "")
    assert (result.score, result.saved_score) == (None if passed else replayed, None)
    result.review = [ReviewReason(ReasonKind.OTHER, result.reason)]
    save(GradeDirectory(tmp_path / "grades"), result)
    assert "As the student left it" in student_page(tmp_path / "grades", result.student)


def test_a_damaged_or_copied_state_is_no_evidence(grader):
    for data in ("?", "AAAA", pack_state({"verdicts": [1]}), verdicts(passed=True, weight=-1)):
        assert left(grader.exercise, data) is None
    assert left(grader.exercise, verdicts(passed=True), seed=2) is None


def test_a_hostile_state_is_bounded_and_escaped(grader, tmp_path):
    assert left(grader.exercise, verdicts(passed=True, weight=float("nan"))) is None
    forged = {"passed": [], "weight": 1, "expected": {}, "found": "<script>\ud800"}
    result = grader.grade(submission("pass"))
    compare_with_state(result, left(grader.exercise, pack_state({"verdicts": [forged] * 999})), "")
    result.review = [ReviewReason(ReasonKind.OTHER, "listed")]
    save(GradeDirectory(tmp_path / "grades"), result)
    page = student_page(tmp_path / "grades", result.student).encode()
    assert (page.count(b"<script>"), page.count(b"&lt;script")) == (0, 50)


def test_without_a_state_a_step_that_only_the_replay_fails_withholds_the_mark(grader):
    result = grader.grade(submission(tiny.SUM))
    compare_with_state(result, None, "docker start web")
    assert result.score is None


def test_a_snapshot_answers_only_what_it_has_recorded(grader):
    checks = (
        Check("exists", lambda world: bool(world.find("web")), ""),
        Check("is_missing", lambda world: bool(world.find("db")), ""),
        Check("is_unknown", lambda world: bool(world.volumes()), ""),
        Check("is_forged", lambda world: bool(world.images()), ""),
    )
    data = pack_state({"snapshot": {"GET /containers/web/json?": "{}", "GET /images/json?": 7}})
    report = left(replace(grader.exercise, checks=checks), data)
    assert [result.outcome for result in report.results] == ["met", "unmet", *["not judged"] * 2]
