"""Check and Hand in after the detours of a student whose answer is right in the end."""

from itertools import takewhile

import nbformat
import pytest

from labkit.lessons.copy.learner_copy import copy_course
from tests.course.conftest import ROOT, need_images
from tests.course.test_upgrade import is_answer
from tests.support.learners.terminal_student import TerminalStudent
from tests.support.seed import with_copy_seed

from .test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.timeout(900)]


@pytest.fixture
def begin(own_lab, tmp_path):  # noqa: F811
    """A function that returns a student, and the model answers, before the cell with this ID."""
    students = []

    def begin(name, cell_id):
        need_images(own_lab, ROOT / "exercises" / name)
        copy = copy_course(with_copy_seed(tmp_path / "course")).folder
        student = TerminalStudent(copy / "exercises" / name / f"{name}.ipynb", is_real=False)
        students.append(student)
        cells = nbformat.read(ROOT / "exercises" / name / "solution.ipynb", 4).cells
        for cell in student.notebook.cells:
            cell.id = grade_id(cell)
        answers = {grade_id(cell): cell.source for cell in cells if is_answer(cell)}
        for cell in takewhile(lambda cell: cell.id != cell_id, student.notebook.cells):
            if cell.cell_type == "code":
                student.run(cell.id, answers.get(cell.id))
        return student, answers

    yield begin
    for student in students:
        student.close()


def grade_id(cell):
    return cell.metadata.get("nbgrader", {}).get("grade_id", cell.id)


def check(student, flags=""):
    return student.kernel.run(f"%check {flags}", "labkit-panel").text


def test_a_rollout_that_the_quota_blocks_is_named_and_the_incident_has_lost_nothing(begin):
    student, _ = begin("22-scheduling", "level-1-resources")
    resources = "%kubectl -n team set resources deployment api --limits memory=50Mi,cpu="
    rollout = "%kubectl -n team rollout status deployment/api --timeout=60s"
    failure = "%kubectl -n team wait --for=condition=ReplicaFailure deployment/api --timeout=60s"
    student.run("level-1-resources", f"{resources}200m\n{rollout}\n{resources}150m\n{failure}")
    text = check(student, "--level 1")
    assert "The rollout of api is stuck" in text
    assert "exceeded quota" in text
    text = check(student)
    assert "it has not begun" in text
    assert "--again" not in text


def test_a_manifest_that_was_applied_through_sed_is_not_called_unapplied(begin):
    student, _ = begin("26-shipping", "incident")
    (student.path.parent / "rendered.yaml").unlink()
    (student.path.parent / "tickets.yaml").touch()
    assert "is not applied" not in check(student)


def test_a_second_attempt_around_a_typed_command_keeps_its_mark(begin):
    student, answers = begin("14-rollouts", "level-1-stack")
    # With that flag, a second deployment would keep the image of the first release.
    answers["level-1-deploy"] = answers["level-1-deploy"].replace(" --resolve-image never", "")
    student.run("level-1-stack", answers["level-1-stack"].replace("start-first", "stop-first"))
    student.run("level-1-deploy", answers["level-1-deploy"])
    student.type(
        "docker secret create wrong stack.yaml; docker secret rm wrong\n"
        "echo summer-island | docker secret create payment-key-2 -"
    )
    for cell_id in ("level-2-release", "level-1-stack", "level-1-deploy", "level-2-release"):
        print(student.run(cell_id, answers[cell_id]).text)
    report = student.check()
    assert report["score"] == 9, str(report)
    receipt = student.hand_in()
    assert receipt["score"] == 9, receipt
    assert receipt["omissions"] == []
