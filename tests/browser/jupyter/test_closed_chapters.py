"""A finished chapter's kernel ends with its tab, and its lab with the next lesson's first cell."""

import nbformat
import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import is_daemon_running
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.files import chapter_document
from labkit.records.labs.labs import all_labs
from tests.browser.conftest import running_lab
from tests.support.browser.panel import NOTEBOOK, Learner

pytestmark = pytest.mark.slow

BEGUN, FINISHED = "notebooks/01-what-is-a-container.ipynb", "notebooks/07-volumes.ipynb"
EXERCISE, OWN = "exercises/07-volumes/07-volumes.ipynb", "notebooks/07-my-notes.ipynb"
SESSIONS = """async () => {
  const { sessions } = jupyterapp.serviceManager;
  await sessions.refreshRunning();
  return [...sessions.running()].map(({ path }) => path);
}"""
SET_SOURCE = "(cell, source) => cell.model.sharedModel.setSource(source)"


def visit(student, path):
    student.open_file(path)
    student.wait_for_notebook(path)


def take_part(student, number, part, steps_max=None):
    """Run a part of the open chapter with its model answers."""
    lesson = read_lesson(number, chapter_document(number))
    student.run({"id": lesson.parts[part - 1].id})
    for step in [step for step in lesson.steps if step.part == part][:steps_max]:
        if "%docker run -it" in step.source:  # a terminal waits for the learner
            continue
        if step.gap:
            student.select({"id": step.id}).evaluate(SET_SOURCE, step.source)
        student.run({"id": step.id})


def test_only_a_finished_chapter_loses_its_kernel_and_its_next_part_works(browser):
    with running_lab(has_course=True) as lab, Learner(browser, lab, BEGUN) as student:
        page = student.page
        student.wait_for_notebook(BEGUN)
        take_part(student, "01", 1, steps_max=1)
        visit(student, EXERCISE)
        kernelspec = {"name": "python3", "display_name": "Python 3"}
        notes = nbformat.v4.new_notebook(metadata={"kernelspec": kernelspec})
        nbformat.write(notes, lab.folder / OWN)
        visit(student, OWN)
        page.evaluate("jupyterapp.shell.currentWidget.dispose()")
        visit(student, FINISHED)
        take_part(student, "07", 1)
        visit(student, EXERCISE)
        assert wait_until(lambda: FINISHED not in page.evaluate(SESSIONS), 90, every_s=1)
        assert {BEGUN, EXERCISE, OWN} <= set(page.evaluate(SESSIONS))

        labs = {lab.name: lab.paths for lab in all_labs(LabPaths(lab.home, lab.run))}
        student.run("%lab begin")
        assert wait_until(lambda: not is_daemon_running(labs["chapter-07"]), 60, every_s=0.5)
        assert is_daemon_running(labs["chapter-01"])

        visit(student, FINISHED)
        before = page.evaluate(f"{NOTEBOOK}.model.toString()")
        take_part(student, "07", 2)
        after = page.evaluate(f"{NOTEBOOK}.model.toString()")
        assert after.count("✓ Correct.") > before.count("✓ Correct.")
        assert "did not go as planned" not in after
