"""JupyterLab knows a lesson's questions, tasks and levels in any language."""

import pytest

from tests.browser.conftest import running_lab
from tests.support.browser.panel import Learner
from tests.support.german import translate

pytestmark = pytest.mark.slow

NAME = "02-running-containers"


def test_a_student_works_in_a_german_chapter_and_exercise(browser):
    with running_lab() as lab:
        for line in ("new .", f"edit chapter {NAME}", f"edit exercise {NAME}"):
            lab.labkit(f"course {line}")
        settings = lab.folder / "course.toml"
        chapters = ["labkit:00-why-containers", "labkit:01-what-is-a-container", NAME]
        week = f"[[weeks]]\ndate = 2020-01-06\ndue = 2020-01-12\nchapters = {chapters}\n"
        settings.write_text(settings.read_text().split("[[weeks]]")[0] + week)
        for pattern in (f"notebooks/{NAME}.ipynb", f"exercises/{NAME}/*.ipynb"):
            for notebook in lab.folder.glob(pattern):
                translate(notebook)
        lab.labkit("course preview")
        with Learner(browser, lab, f"preview/notebooks/{NAME}.ipynb") as student:
            student.wait_for_notebook(f"preview/notebooks/{NAME}.ipynb")
            student.run("labkit.learn")
            student.run("docker pull")
            student.select("%%ask")
            student.page.get_by_label("er endet sofort").check()
            student.see("Saved. Now try it")
            student.run("--name default-shell")
            student.see("Result: er endet sofort — as you predicted.")
            student.picture("german-prediction")
            student.run("# Deine Lösung", "# Deine Lösung\n%docker ps")
            student.click("Hint")
            student.see_result("docker")
            student.picture("german-task")

            exercise = f"preview/exercises/{NAME}/{NAME}.ipynb"
            student.open_file(exercise)
            student.wait_for_notebook(exercise)
            student.select("Zweite Stufe")
            student.show_panel()
            student.see("On screen: Level 2")
            student.picture("german-level")
            # Chapter 01 is folded, but its exercise has a deadline.
            assert student.panel.get_by_role("button", name="Exercise").count() == 2
