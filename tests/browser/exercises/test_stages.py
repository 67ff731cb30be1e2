"""An exercise with stages: its place in the panel, its file in the editor, Check and Hand in."""

import pytest

from tests.browser.conftest import running_lab
from tests.course.exercises.test_build_scheduler import MODEL
from tests.support.browser.panel import Learner


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_learner_who_uses_only_the_editor_checks_a_stage_and_hands_in(browser):
    with running_lab(has_course=True) as lab, Learner(browser, lab, "start.md") as student:
        student.button("Your own scheduler").scroll_into_view_if_needed()
        student.picture("build-group")
        student.click("Your own scheduler")
        student.wait_for_notebook("exercises/build-scheduler/build-scheduler.ipynb")
        student.run("%lab begin")
        student.select("## Stage 2")
        student.click("Check")
        student.see_result("Stage 2: 0 of 1.5")
        student.picture("build-check")
        student.click("Hint")
        student.see_result("Write each filter as a function")

        student.click("myscheduler.py")
        student.page.locator(".jp-FileEditor:visible .cm-content").click()
        student.page.keyboard.press("Control+a")
        student.page.keyboard.insert_text(MODEL.replace(" and has_room", ""))
        student.page.locator(".jp-Notebook:visible .jp-mod-active").first.click()  # this saves
        student.run("myscheduler.py --stage 3")
        student.see("Memory must fit too")
        student.select("myscheduler.py --stage 3")
        student.picture("build-placement")
        student.select("## Stage 2")
        student.click("Check")
        student.see_result("Stage 2: 1.5 of 1.5")
        student.show_panel()
        student.see("Last check: 1.5 of 10")

        student.click("Hand in")
        student.page.set_default_timeout(300_000)
        student.see("File to upload: 7.5 of 10")
        student.picture("build-hand-in")
