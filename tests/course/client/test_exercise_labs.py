"""Exercises and drills have labs of their own, and papermill gets an empty one."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from contextlib import closing
from itertools import takewhile

import nbformat
import pytest
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.instructor.authoring.course.kernel import Kernel
from labkit.jupyter.server.workloads import lesson_workloads
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.labs.labs import all_labs
from tests.course.conftest import ROOT, need_images, objects, over_unix_sockets, temporary_lab
from tests.support.learners.imperfect_learner import fill_in, open_notebook
from tests.support.seed import with_copy_seed

pytestmark = [pytest.mark.namespaces, pytest.mark.release]
EXERCISE = "exercises/07-volumes"


@pytest.fixture
def own_lab(monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    with temporary_lab() as paths:
        yield paths


@pytest.fixture
def course(own_lab, tmp_path):
    return copy_course(with_copy_seed(tmp_path / "course")).folder


def shell(script, cwd):
    path = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"
    argv = ["sh", "-ec", script]
    return subprocess.check_output(argv, cwd=cwd, text=True, env=os.environ | {"PATH": path})


def run_unattended(path, cwd, cell_count=None):
    notebook = nbformat.read(path, 4)
    notebook.cells = notebook.cells[:cell_count]
    with over_unix_sockets() as config:
        NotebookClient(notebook, config=config).execute(cwd=str(cwd))
    return [output for cell in notebook.cells for output in cell.get("outputs", ())]


def score(outputs):
    reports = [output["data"] for output in outputs if MIME_TYPE in output.get("data", {})]
    points = reports[-1][MIME_TYPE]["score"]
    assert reports[-1]["application/scrapbook.scrap.json+json"]["data"] == points
    return points


@pytest.mark.slow
def test_an_authors_solution_runs_on_a_copy_and_with_the_current_checks(
    own_lab, tmp_path, monkeypatch
):
    directory = shutil.copytree(ROOT / EXERCISE, tmp_path / EXERCISE)
    monkeypatch.setenv("JPY_SESSION_NAME", str(directory / "solution.ipynb"))
    with closing(Kernel(directory)) as kernel:
        for cell in nbformat.read(directory / "solution.ipynb", 4).cells:
            if cell.cell_type == "code" and cell.source != "%handin":
                assert not kernel.run(cell.source, cell.id).errors
        with (directory / "checks.py").open("a") as checks:
            checks.write("@check(title='new')\ndef new(world): return True\n")
        assert score(kernel.run("%check", "added").outputs) == 11
    assert os.listdir(directory / "ledger") == ["ledger.sh"]


def test_an_exercise_keeps_its_lab_and_names_until_it_is_started_again(course, own_lab):
    directory = course / EXERCISE
    with closing(Kernel(directory)) as kernel:
        for cell in nbformat.read(ROOT / EXERCISE / "solution.ipynb", 4).cells:
            if cell.cell_type == "code" and cell.source != "%handin":
                assert not kernel.run(cell.source.replace("seed = 0", "seed = 5"), cell.id).errors
        kernel.run("password = 'hunter2'", "added")
        assert score(kernel.run("%check", "added").outputs) == 10
    assert objects(own_lab) == set()
    shell(
        'eval "$(labkit env --builtin exercise-07)"; labkit down; docker volume create notes',
        course,
    )
    with closing(Kernel(directory)) as kernel:
        assert "ledger" in kernel.run("docker ps\ndocker volume ls", "added").text
        assert kernel.run("seed, 'password' in dir()", "added").text.strip() == "(5, False)"
        shown = kernel.run("%check --add", "added")
        assert score(shown.outputs) == 10
        assert "%docker volume create notes" in str(shown.payloads)
        assert "lab is empty" in kernel.run("%lab again", "added").text
        assert "ledger" not in kernel.run("%docker ps -a", "added").text


@pytest.mark.slow
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "name",
    [
        *("11-consensus", "12-swarm", "13-overlays", "14-rollouts"),
        *("22-scheduling", "23-packaging", "26-shipping"),
    ],
)
def test_the_setup_of_nodes_can_run_again_before_and_after_a_stop(name, course, own_lab):
    need_images(own_lab, ROOT / "exercises" / name)
    path = course / "exercises" / name / f"{name}.ipynb"
    code = [cell for cell in nbformat.read(path, 4).cells if cell.cell_type == "code"]
    setup = list(takewhile(lambda cell: not cell.metadata.nbgrader.solution, code))
    setup += [cell for cell in code if cell.id == "operator"]
    with closing(open_notebook(path)) as kernel:
        for has_stopped in (False, False, True):
            if has_stopped:
                shell("labkit down", course)
            for cell in setup:
                shown = kernel.run(cell.source, cell.id)
                assert not shown.errors, shown.text
                assert not re.search("already(?! loaded)|File exists|Error", shown.text), shown.text
        if name == "13-overlays":
            ping = "%docker exec ann sh -c 'ping -c 1 10.9.0.12 || ping -c 1 10.9.0.12'"
            assert "bytes from" in kernel.run(ping, "added").text


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", sorted(p.parent.name for p in ROOT.glob("exercises/*/checks.py")))
def test_a_solution_keeps_its_points_across_a_stop(name, course, own_lab):
    need_images(own_lab, ROOT / "exercises" / name)
    path = course / "exercises" / name / f"{name}.ipynb"
    cells = fill_in(path)
    with closing(open_notebook(path)) as kernel:
        for cell in cells:
            if (source := "".join(cell["source"])) not in ("%check", "%handin"):
                assert not kernel.run(source, cell["id"]).errors
        before = kernel.run("%check", "added")
        assert "✗" not in before.text, before.text
        shell("labkit down", course)
        after = kernel.run("%check", "added")
        assert after.text.count("had stopped") == 1, after.text
        assert score(after.outputs) == score(before.outputs), after.text
        assert ("still counted" in after.text) == (name[:2] in ("01", "13")), after.text
        removals = {"01": "rm -f $(docker ps -q)", "13": "--context north rm -f bob"}
        if removal := removals.get(name[:2]):
            kernel.run(f"%docker {removal}", "added")
            assert score(kernel.run("%check", "added").outputs) < score(before.outputs)


def without_begin(path):
    return path.read_text().replace("%lab begin 07-volumes", "")


def test_an_exercise_without_the_begin_line_has_its_own_lab(course, own_lab, tmp_path):
    path = course / EXERCISE / "07-volumes.ipynb"
    path.write_text(without_begin(path))
    with closing(open_notebook(path)) as kernel:
        kernel.run("%docker volume create mine", "added")
        assert [lab.name for lab in all_labs(LabPaths.from_environment())] == ["exercise-07"]
        assert lesson_workloads(LabPaths.from_environment(), course, path)["name"] == "exercise-07"
        assert "lab is empty" in kernel.run("%lab again", "added").text
        assert not kernel.run("%docker volume ls -q", "added").text.strip()
    instructors = shutil.copytree(ROOT / EXERCISE, tmp_path / EXERCISE)
    for notebook in instructors.glob("*.ipynb"):
        notebook.write_text(without_begin(notebook))
    assert score(run_unattended(instructors / "solution.ipynb", instructors)) == 10
    assert os.listdir(instructors / "ledger") == ["ledger.sh"]
    assert not shell("labkit docker --context default volume ls -q", course)


def test_a_learners_notebook_beside_an_exercise_uses_the_personal_lab(course, own_lab):
    path = course / EXERCISE / "notes.ipynb"
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell("1")]), path)
    with closing(open_notebook(path)) as kernel:
        kernel.run(
            "%load_ext labkit\n%docker --context default create --name mine busybox", "added"
        )
    assert (objects(own_lab), all_labs(LabPaths.from_environment())) == ({"/mine"}, [])


def test_an_exercise_that_was_begun_in_the_personal_lab_goes_on_there(course, own_lab, monkeypatch):
    path = course / EXERCISE / "07-volumes.ipynb"
    new = path.rename(path.with_suffix(".new.ipynb"))
    path.write_text(without_begin(new))
    with monkeypatch.context() as patch:
        patch.setenv("LABKIT_LESSON_LABS", "off")
        with closing(open_notebook(path)) as kernel:
            cells = {cell.metadata.nbgrader.grade_id: cell for cell in nbformat.read(path, 4).cells}
            kernel.run("%docker create --name given busybox", cells["accident"].id)
            kernel.run("%docker create --name answer busybox", "added")
    with closing(open_notebook(new)) as kernel:
        assert "given" not in kernel.run("%docker ps -a", "added").text
    assert lesson_workloads(LabPaths.from_environment(), course, new)["name"] == "exercise-07"
    assert lesson_workloads(LabPaths.from_environment(), course, path)["name"] == "own"
    with closing(open_notebook(path)) as kernel:
        assert "answer" in kernel.run("%docker ps -a", "added").text
        assert "stays in your own lab" in kernel.run("%lab again", "added").text
        assert "answer" not in kernel.run("%docker ps -a", "added").text
    assert lesson_workloads(LabPaths.from_environment(), course, path)["name"] == "exercise-07"
    assert objects(own_lab) == {"/given", "/answer"}


def test_nbclient_starts_empty_and_leaves_the_learners_work_alone(course, own_lab):
    def contents():
        return {path: path.is_file() and path.read_bytes() for path in course.rglob("*")}

    before, directory = contents(), course / EXERCISE
    assert score(run_unattended(ROOT / EXERCISE / "solution.ipynb", directory)) == 10
    assert score(run_unattended(directory / "07-volumes.ipynb", directory)) == 0
    with pytest.raises(CellExecutionError, match="--engine labkit"):
        run_unattended(directory / "07-volumes.ipynb", course)
    run_unattended(ROOT / "notebooks/07-volumes.ipynb", course / "notebooks", cell_count=22)
    assert contents() == before
    assert objects(own_lab) == set()
    assert wait_until(lambda: not all_labs(LabPaths.from_environment()), 60, every_s=0.2)


@pytest.mark.id_range
def test_a_notebook_follows_its_drill_and_a_script_keeps_its_lab(course, own_lab):
    start = "drill --kind volume-read-only --seed 3"
    shell(f"labkit {start}", course)
    assert objects(own_lab)
    with closing(Kernel(course)) as kernel:
        shown = kernel.run(f"%load_ext labkit\n%lab {start}", "added")
        assert "uses the lab practice" in shown.text
        assert objects(own_lab) == set()
    assert "labkit env practice" in shell("labkit drill show", course)
    with closing(Kernel(course)) as kernel:
        assert "Hint 1" in kernel.run("%load_ext labkit\n%hint", "added").text
        assert "Drill 3" in kernel.run("%lab again", "added").text
        assert "Not yet" in kernel.run("%check", "added").text
        assert "back in your own lab" in kernel.run("%lab drill stop", "added").text
