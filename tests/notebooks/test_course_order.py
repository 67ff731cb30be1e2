"""The course in order and in one lab, where each notebook meets what the earlier ones left."""

import json
import re
from contextlib import closing
from pathlib import Path

import pytest

from labkit.coursefiles.files import chapter_document
from labkit.grading.reports.report import MIME_TYPE
from labkit.tutor.learner_copy import copy_course
from labkit.tutor.lesson import read_lesson, source_of

from .conftest import ROOT, need_images, temporary_lab
from .kernel import Kernel

pytestmark = pytest.mark.namespaces
_OFFERED = re.compile(r"^ {4,}(%\w+ .*)$", re.MULTILINE)
_CLOSING = re.compile(r"## Check your work.*Afterwards, (.*)", re.DOTALL)


class Course:
    """A learner who removes objects only with the commands that a notebook gives."""

    def __init__(self, lab, directory: Path, *, tidies_up: bool) -> None:
        self.lab, self.tidies_up = lab, tidies_up
        self.folder = copy_course(directory).folder
        self.offered = []

    def run(self, kernel, cell):
        """Run a cell. If it is refused, run the commands that it offers, and then it again."""
        shown = kernel.run(source_of(cell), cell["id"])
        if "cannot start, because" in shown.text or "Nothing was set up" in shown.text:
            self.offered += (commands := _OFFERED.findall(shown.text))
            self.remove(kernel, commands)
            shown = kernel.run(source_of(cell), cell["id"])
        assert not shown.errors, shown.text
        return shown

    def remove(self, kernel, commands):
        for command in commands:
            shown = kernel.run(command)
            assert not shown.errors, shown.text
            assert "exit code" not in shown.text, shown.text

    def start_chapter(self, number):
        [path] = (self.folder / "notebooks").glob(f"{number}-*.ipynb")
        need_images(self.lab, path)
        first_part = read_lesson(number, chapter_document(number)).parts[0].id
        with closing(Kernel(path.parent)) as kernel:
            for cell in json.loads(path.read_text("utf-8"))["cells"]:
                if cell["cell_type"] == "code":
                    self.run(kernel, cell)
                if cell["id"] == first_part:
                    break
            self.remove(kernel, [f"%lab leave {number}"])

    def solve_exercise(self, number):
        [folder] = (self.folder / "exercises").glob(f"{number}-*")
        solution = ROOT / "exercises" / folder.name / "solution.ipynb"
        answers = {
            marks["grade_id"]: cell["source"]
            for cell in json.loads(solution.read_text("utf-8"))["cells"]
            if (marks := cell["metadata"]["nbgrader"])["solution"]
        }
        path = folder / f"{folder.name}.ipynb"
        document = json.loads(path.read_text("utf-8"))
        for cell in document["cells"]:
            cell["source"] = answers.get(cell["metadata"]["nbgrader"]["grade_id"], cell["source"])
        path.write_text(json.dumps(document))
        with closing(Kernel(folder)) as kernel:
            for cell in document["cells"]:
                if cell["cell_type"] == "code" and source_of(cell) != "%handin":
                    shown = self.run(kernel, cell)
            [report] = [
                o["data"][MIME_TYPE] for o in shown.outputs if MIME_TYPE in o.get("data", {})
            ]
            assert report["score"] == report["max"], shown.text
            for cell in document["cells"] if self.tidies_up else ():
                if advice := _CLOSING.match(source_of(cell)):
                    self.remove(kernel, re.findall(r"`([^`]+)`", advice[1]))


def test_a_refused_chapter_gives_the_command_that_frees_the_cluster(lab, tmp_path):
    course = Course(lab, tmp_path, tidies_up=False)
    course.solve_exercise("15")
    course.start_chapter("16")
    assert course.offered == ["%lab kube delete"]


@pytest.mark.parametrize(
    ("number", "own", "offered"),
    [
        (
            "07",
            "%docker tag busybox app:dev\n%docker create --name shop -v orders:/data app:dev",
            ["%docker rm -f shop", "%docker volume rm orders", "%docker rmi app:dev"],
        ),
        (
            "08",
            "%docker network create back\n%docker network create front",
            ["%docker network rm back front"],
        ),
        (
            "21",
            "%kubectl create namespace payments",
            ["%kubectl delete -n default namespace/payments"],
        ),
    ],
    ids=["engine", "networks", "kubernetes"],
)
def test_the_offered_commands_free_the_learners_names(lab, tmp_path, number, own, offered):
    with closing(Kernel(tmp_path)) as kernel:
        kernel.run(f"%load_ext labkit\n%docker pull -q busybox\n{own}")
    course = Course(lab, tmp_path / "course", tidies_up=False)
    course.start_chapter(number)
    assert course.offered == offered


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("tidies_up", [True, False], ids=["tidy", "untidy"])
def test_every_chapter_starts_after_the_exercises_before_it(tmp_path, tidies_up):
    exercises = sorted((ROOT / "exercises").glob("[0-9][0-9]-*"))
    if tidies_up:  # in parallel, both walks would choose exercise 06's preferred ports
        exercises = exercises[6:]
    with temporary_lab() as lab:
        course = Course(lab, tmp_path, tidies_up=tidies_up)
        for exercise in exercises:
            course.start_chapter(exercise.name[:2])
            course.solve_exercise(exercise.name[:2])
    assert bool(course.offered) != tidies_up, course.offered
