"""The practice exam from the course panel: its button, its clock and its score."""

import re

import pytest
from playwright.sync_api import expect

from labkit.lessons.progress.store import save_state
from labkit.practice.exam.cli import _LAST
from labkit.records.course.answers_directory import answers_of_copy
from tests.browser.conftest import running_lab
from tests.browser.jupyter.test_workspace import type_in_editor
from tests.support.browser import screen
from tests.support.browser.panel import Learner

pytestmark = pytest.mark.slow


def test_an_exam_is_taken_with_the_buttons_alone(browser, monkeypatch):
    with running_lab(has_course=True) as lab, Learner(browser, lab, "start.md") as learner:
        page = learner.page
        monkeypatch.setenv("LABKIT_HOME", str(lab.home))
        with answers_of_copy(lab.folder):
            save_state(_LAST, {"seed": 7})  # task 2 of the next exam gives a file
        learner.button("Start page").wait_for()
        learner.unfold_practice()
        learner.click("Practice exam")
        learner.confirm()
        learner.see("Terminal (practice)")
        expect(page.get_by_role("heading", name="Task 1 of 16")).to_be_in_viewport()
        expect(learner.bar.get_by_text(re.compile(r"1[12]\d min left"))).to_be_in_viewport(ratio=1)
        assert screen.hidden_buttons(page, ["Submit", "Next task", "Finish", "Terminal"]) == ""
        learner.picture("exam-task")
        learner.click("Submit")
        learner.see_result("Task 1 is recorded")
        learner.click("Next task")
        learner.see("Task 2 of 16")
        learner.click("Editor")
        page.locator(".jp-Dialog input").fill("report.yaml")
        learner.confirm()
        expect(page.locator(".jp-FileEditor")).to_contain_text("apiVersion", timeout=60_000)
        learner.picture("exam-editor")
        type_in_editor(learner, "# edited")
        learner.click("Submit")
        learner.see_result("Task 2 is recorded")
        [manifest] = lab.home.rglob("drills/*/report.yaml")
        assert manifest.read_text() == "# edited"
        learner.button("Task 2, visited").wait_for()
        assert learner.violations("exam") == []
        learner.click("Finish")
        learner.confirm()
        learner.panel.or_(learner.bar).get_by_text("Score: 0%").locator(
            "visible=true"
        ).first.wait_for(timeout=300_000)
        learner.click("Check")
        learner.see_result("Not yet")
        assert screen.cramped_result(page) == ""
        learner.picture("exam-finished")
