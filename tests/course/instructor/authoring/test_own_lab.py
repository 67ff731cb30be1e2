"""An instructor's chapter, with no mark for it, in its own lab.

Coming back, going on, detours, starting again, and upgrading.
"""

import json
import subprocess
import sys
from contextlib import closing

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.jupyter.server.workloads import lesson_workloads
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.journal import journal_path
from labkit.records.course.markup import BLANK, source_of
from labkit.records.labs.labs import all_labs
from tests.course.conftest import objects, remove_everything, temporary_lab
from tests.course.test_updated_copies import run_release
from tests.support.learners.imperfect_learner import Route, open_notebook
from tests.support.releases import RELEASES

pytestmark = [pytest.mark.slow, pytest.mark.namespaces]

CELLS = {
    "p1": 'import labkit; labkit.part("99.1")\nlabkit.workdir()',
    "page": "#| gap: Hello\n%%writefile page.txt\nHello",
    "volume": "volume = %docker volume create data\n%env SHOP=bakery",
    "function": "def shout(text):\n    return text.upper()",
    "use": "print(shout(str(volume)))\n!echo $SHOP; cat page.txt",
    "task": "# Task 99.1\n%docker network create front",
    "p2": 'import labkit; labkit.part("99.2")',
    "look": "%docker volume ls -q\n%docker network ls\n!cat page.txt",
    "last": "%docker volume create last",
    "act": "#| action: docker network create *\n!echo preparing\n%docker network create back\n"
    "%docker network ls",
}
TAGS = {"page": ["keep"], "volume": ["keep"], "function": ["resume"]}
CHECKS = """
from labkit.checks import Chapter, expect_in
chapter = Chapter()
page, task = chapter.step("page", hint="Greet."), chapter.step("task", hint="Create it.")
page.check(title="greets")(lambda w: expect_in("H", w.read("cat page.txt")))
task.check(title="exists")(lambda w: bool(w.details("network", "front")))
"""
HALF_OF_CHAPTER_02 = """
import contextlib, json, os, pathlib, sys
sys.path[0] = os.getcwd()
from IPython import InteractiveShell
from labkit.notebook.course.chapter_checks import load_lesson
from labkit.notebook.course.learner_copy import copy_course

os.chdir(copy_course(pathlib.Path(sys.argv[1])).folder / "notebooks")
lesson, shell = load_lesson("02"), InteractiveShell.instance()
task = next(step for step in lesson.steps if step.task)
with contextlib.redirect_stdout(sys.stderr):
    shell.run_cell('import labkit; labkit.learn("02.1")', cell_id=lesson.parts[0].id).raise_error()
    shell.run_cell(task.source.replace("--name", "--label mine --name"), cell_id=task.id)
print(json.dumps(lesson.steps[-1].source))
"""


class Tab:
    """A learner's notebook with its kernel."""

    def __init__(self, path):
        self.path, self.kernel = path, open_notebook(path)

    def run(self, *cell_ids, typed=BLANK):
        cells = {cell["id"]: source_of(cell) for cell in json.loads(self.path.read_text())["cells"]}
        return "".join(self.kernel.run(cells[i].replace(BLANK, typed), i).text for i in cell_ids)

    def jump_to(self, cell_id, *, typed=BLANK):
        """Run a cell although those above it were skipped, which takes two attempts."""
        assert "You skipped" in self.run(cell_id, typed=typed)
        return self.run(cell_id, typed=typed)

    def add(self, source):
        return self.kernel.run(source, "added").text

    def restart(self):
        self.close()
        self.kernel = open_notebook(self.path)

    def close(self):
        self.kernel.close()


@pytest.fixture
def tab(lab, tmp_path):
    course = tmp_path / "copy/.course"
    (course / "notebooks").mkdir(parents=True)
    (course / "course.toml").write_text('id = "cs"\ntitle = "T"\n[[weeks]]\nchapters = ["99-test"]')
    cells = [{"cell_type": "markdown", "id": "title", "source": "# 99 · Test", "metadata": {}}]
    for name, source in CELLS.items():
        metadata = {"tags": TAGS.get(name, [])}
        cells.append({"cell_type": "code", "id": name, "source": source, "metadata": metadata})
    (course / "notebooks/99-test.ipynb").write_text(json.dumps({"cells": cells}))
    (course / "notebooks/99-test.checks.py").write_text(CHECKS)
    with closing(Tab(copy_course(tmp_path / "copy").folder / "notebooks/99-test.ipynb")) as tab:
        yield tab


@pytest.mark.parametrize("setting", [pytest.param("on", marks=pytest.mark.long), "off"])
def test_work_outlasts_typos_kernels_and_parts(setting, request, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", setting)
    tab = request.getfixturevalue("tab")
    assert "Not yet" in tab.run("p1", "page", typed="ello")
    assert "SHOP=bakery" in tab.run("volume")
    assert "You skipped `def shout" in tab.run("use")
    assert "not solved yet: the step “greets” in `page.txt`" in tab.run("use")
    assert "Greet." in tab.add("%hint")
    assert "Correct." in tab.run("page", typed="Howdy")
    assert "You skipped `def shout" in tab.run("volume", "use")
    tab.run("function")
    tab.restart()
    assert tab.run("use").split() == ["DATA", "bakery", "Howdy"]
    assert "Correct." in tab.run("task", typed="%%bash\ndocker network create front")
    assert "as you left it in part 1, at task 99.1" in tab.run("p1")
    assert {"data", "front", "Howdy"} <= set(tab.run("look", "last").split())

    words = tab.run("p2", "look").splitlines()  # the part again, from its top
    assert {"data", "Howdy", "last"}.intersection(words) == {"data", "Howdy"}
    assert bool(all_labs(LabPaths.from_environment())) == (setting == "on")


def test_a_part_that_was_started_again_is_not_said_to_be_as_it_was_left(tab):
    tab.run("p1", "page", typed="Howdy")
    assert "as you left it" in tab.run("p1")
    tab.add("%lab again")
    assert "as you left it" not in tab.run("p1")


def test_a_lab_is_held_until_the_checks_of_its_cell_have_run(tab):
    tab.run("p1")
    tab.add("from labkit.client import lesson_labs; lesson_labs.release = lambda: print('<free>')")
    assert "<free>" in tab.run("page", typed="Howdy").partition("Correct.")[2]


def test_a_chapter_knows_what_was_typed_in_its_terminal(tab):
    def type_line(line):
        script = f'eval "$({sys.executable} -m labkit.cli env chapter-99)"; {line}'
        subprocess.run(["sh", "-c", script], cwd=tab.path.parent, check=False)

    tab.run("p1", "page", "volume", "function", "use", typed="Howdy")
    type_line("docker network create -d nothing front; docker ps")
    assert "-d nothing front" in tab.add("%check").partition("exit code 1")[2]
    type_line("docker network create 'front'")
    output = tab.run("task", typed="%docker network create front\n%docker network ls")
    assert "You already ran this" in output


ACT = """
from labkit.views.common import actions
actions.begin_action(command := "docker network create side")
environment = actions.terminal_environment(actions.Selection.from_environment())
actions.finish_action({"command": command}, environment)["cell"]
"""


def test_a_step_that_was_taken_in_a_view_is_recorded_and_not_repeated(tab):
    tab.run("p1", "page", "volume", "p2", "look", "last", typed="Howdy")
    assert "'act'" in tab.add(ACT)
    typed = "[c.argv for c in get_ipython()._labkit_guide.verdicts.terminal.finished()]"
    assert "'create', 'side']" in tab.add(typed)
    for _ in range(2):
        output = tab.run("act")
        assert "you ran this in the view: docker network create side" in output
        assert {"preparing", "back"}.isdisjoint(output.split())
    assert {"preparing", "back"} <= set(tab.run("last", "act").split())


@pytest.mark.long
def test_starting_again_up_to_a_step_keeps_the_answers_and_gives_no_credit(tab):
    tab.run("p1")
    assert "Run what I skipped, and go on: run `%lab again --up-to use`" in tab.run("use")
    assert "has run. Go on" in tab.add("%lab again --up-to use")
    assert tab.run("use").split() == ["DATA", "bakery", "Hello"]
    assert "with your answer" in tab.run("page")  # labkit has filled this gap, so it is still open

    assert "Correct." in tab.run("page", typed="Howdy")
    tab.add("%docker volume create stray")
    assert "Part 1 was started again" in tab.add("%lab again --up-to task")
    assert tab.add("%docker volume ls -q\n!cat page.txt").split() == ["data", "Howdy"]
    assert "is finished" in tab.run("task", typed="%docker network create front")
    assert "has no such step" in tab.add("%lab again --up-to nowhere")


def test_a_task_is_judged_by_the_state_and_missing_state_is_built(tab):
    tab.run("p1", "page", "volume", "function", "use", typed="Howdy")
    assert "Not yet: task 99.1" in tab.add("%check")
    tab.add("for name in front back; do docker network create $name; done")
    assert "Correct." in tab.run("task", typed="%docker network create front")
    assert "Correct." in tab.add("%check")
    assert "data" in tab.add("%docker volume prune -af")
    assert "Part 2 needs volume data" in tab.run("p2")
    assert {"data", "Howdy", "back"}.intersection(tab.run("look").split()) == {"data", "Howdy"}
    assert "chapter-99" in tab.add("%lab trash")
    tab.run("last")
    assert "Part 2 of 2" in tab.add("%lab again")
    assert "last" not in tab.run("look").split()
    reply = tab.kernel.client.complete("%%kubectl apply -f -\nkind: De", reply=True, timeout=60)
    assert "DeprecationWarning" not in reply["content"]["matches"]


@pytest.fixture
def unused_lab():
    """A lab without the journals that other tests leave, which no earlier release wrote."""
    with temporary_lab() as paths:
        yield paths
        remove_everything(paths)


@pytest.mark.clean_home
def test_an_upgrade_in_mid_chapter_leaves_the_personal_lab_as_it_is(unused_lab, tmp_path):
    last_cell = run_release(RELEASES["0.4.0"], HALF_OF_CHAPTER_02, tmp_path, unused_lab.home)
    assert last_cell == "%lab leave 02"
    [old] = tmp_path.glob("course/notebooks/08-*.ipynb")
    with closing(Tab(old)) as tab:  # the copy has not been updated yet
        assert "earlier version" in tab.run(load_lesson("08").parts[0].id)
        assert "/lessons/chapter-08" in tab.add("%env LABKIT_HOME")
    [path] = copy_course(tmp_path / "course").folder.glob("notebooks/02-*.ipynb")
    with closing(Tab(path)) as tab:
        output = tab.run(load_lesson("02").parts[1].id)
        assert "Part 2 of" in output
        assert "created in your own lab stays there" in output
        assert (
            lesson_workloads(LabPaths.from_environment(), tmp_path / "course", path)["name"]
            == "chapter-02"
        )
        tab.add(f"%lab again\n{last_cell}")
        assert objects(unused_lab) == {"/prepared"}
        assert "removed container prepared" in tab.add(f"%lab env own\n{last_cell}")


def test_a_chapter_that_ends_by_leaving_can_be_taken_again(request, monkeypatch):
    monkeypatch.setitem(CELLS, "leave", "%lab leave 99")
    tab = request.getfixturevalue("tab")
    tab.run("p2", "look", "last", "act")
    assert "removed" in tab.run("leave")
    assert not tab.add("%docker volume ls -q").split()
    assert {"data", "last"}.intersection(tab.run("p2", "look").split()) == {"data"}


def test_a_damaged_journal_is_recovered_from_the_progress(tab):
    tab.run("p1", "page", "volume", "function", typed="Howdy")
    [lab] = all_labs(LabPaths.from_environment())
    journal_path(lab.owner, lab.paths).write_text("{")
    tab.restart()
    assert "as you left it in part 1" in tab.run("p1")
    assert "Correct." in tab.jump_to("task", typed="%docker network create front")
    assert "data" in tab.add("%docker volume ls -q")


def test_an_imperfect_learner_is_never_refused(lab, tmp_path):
    route = Route(lab, tmp_path, seed=1)
    for item in ("chapter:02", "drill:volumes", "exercise:02"):
        if problems := route.take(item):
            pytest.fail("\n".join([item, *problems]), pytrace=False)


@pytest.mark.parametrize("has_cleaned_up", [pytest.param(False, marks=pytest.mark.long), True])
def test_the_next_part_runs_the_cells_that_were_skipped_below_the_task(
    has_cleaned_up, request, monkeypatch
):
    cells = list(CELLS.items())
    closing_cells = [("gone", "%docker rm absent"), ("cleanup", "%docker network rm front")]
    monkeypatch.setitem(globals(), "CELLS", dict(cells[:6] + closing_cells + cells[6:]))
    tab = request.getfixturevalue("tab")
    tab.run("p1", "page", "volume", "function", "use", typed="Hello")
    assert "is finished" in tab.run("task", typed="%docker network create front")
    tab.add("%docker volume create mine")
    if has_cleaned_up:
        tab.run("cleanup")
    assert ("Running the end of part 1" in tab.run("p2")) != has_cleaned_up
    assert {"data", "mine", "front"}.intersection(tab.run("look").split()) == {"data", "mine"}
