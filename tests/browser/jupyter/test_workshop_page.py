"""The workshop's page: where a part opens, what is folded away, and how the route ends."""

import pytest

from labkit.lessons.progress.store import (
    complete_step,
    record_visit,
    store_judged_choice,
    store_prediction,
)
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.questions import question_of
from labkit.records.course.answers_directory import answers_of_copy
from tests.browser.conftest import running_lab
from tests.support.browser.audit import audit
from tests.support.browser.panel import Learner

pytestmark = pytest.mark.slow

EARLIER_PARTS = {
    "00": (1, 2),
    "01": (1, 2, 3),
    "04": (2,),
    "11": (4,),
    "12": (2,),
    "13": (1,),
    "15": (1,),
}


@pytest.fixture
def workshop():
    with running_lab(has_course=True) as lab:
        lab.labkit("course route workshop")
        yield lab


def finish_parts(lab, by_chapter):
    """Record the progress of a learner who always chooses the first answer."""
    with answers_of_copy(lab.folder):
        for number, parts in by_chapter.items():
            lesson = load_lesson(number)
            for step in (step for step in lesson.steps if step.part in parts):
                complete_step(lesson, step)
                if step.question:
                    question = question_of(lesson, step)
                    store_prediction(question.key, question.choices[0])
                if step.why:
                    store_judged_choice(lesson.why_key(step.why), step.why.choices[0])


def test_a_part_opens_with_its_heading_and_a_views_step_is_folded(browser, workshop):
    from playwright.sync_api import expect

    path = "notebooks/11-consensus.ipynb"
    with Learner(browser, workshop, path) as learner:
        page = learner.page
        learner.wait_for_notebook(path)
        expect(page.get_by_role("heading", name="4. Failures")).to_be_in_viewport(timeout=30_000)
        cell = page.locator(".jp-Cell.jp-mod-active")
        for pattern, key in (("chaos kill leader", "Enter"), ("chaos heal", "")):
            learner.select(f"^%lab {pattern}")
            show_code = cell.get_by_role("button", name="Show code")
            expect(show_code).to_be_visible()
            expect(cell.locator(".cm-content")).to_be_hidden()
            if key:
                page.keyboard.press(key)
            else:
                show_code.click()
            expect(cell.locator(".cm-content").get_by_text(pattern)).to_be_visible()

        page.set_viewport_size({"width": 1920, "height": 1080})
        learner.select("In this part you break")
        assert cell.locator("p").first.bounding_box()["width"] <= 620
        learner.select("skip the rest")
        cell.get_by_role("link", name="Continue with part 2").click()
        learner.wait_for_notebook("notebooks/12-swarm.ipynb")
        expect(page.get_by_role("heading", name="2. Self-healing")).to_be_in_viewport()
        learner.click("Parts of 11")
        learner.click(
            "Failures in a running swarm"
        )  # the route's first part, but not the chapter's
        expect(page.get_by_role("heading", name="4. Failures")).to_be_in_viewport(timeout=30_000)


def test_the_end_has_the_learners_results_and_one_way_on(browser, workshop, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(workshop.home))
    finish_parts(workshop, EARLIER_PARTS)
    path, lesson = "notebooks/16-deployments.ipynb", load_lesson("16")
    with Learner(browser, workshop, path) as learner:
        learner.wait_for_notebook(path)
        learner.run({"id": lesson.parts[0].id})
        for step in (step for step in lesson.steps if step.part == 1):
            learner.run({"id": step.id}, step.source if step.gap else None)
            if step.task:
                break
        card = learner.page.locator(".lk-recap")
        card.get_by_text("Workshop: finished").wait_for()
        card.get_by_text("a node of that cluster").wait_for()
        for theme in ("Dark", "Light"):
            learner.theme(f"JupyterLab {theme}")
            learner.page.locator("#jupyterlab-splash").wait_for(state="detached")
            card.evaluate("node => node.scrollIntoView()")
            learner.picture(f"workshop-end-{theme.lower()}")
            assert audit(card) == []
        card.get_by_text("What surprised you").click()
        card.get_by_text("You predicted: Ada and Ben").wait_for()

        learner.select("your route ends here")
        for _ in range(2):  # it must not lead into the next part
            learner.page.keyboard.press("Shift+Enter")
        learner.page.locator(".jp-mod-active a:focus").wait_for()
        learner.picture("workshop-way-on")
        learner.page.keyboard.press("Enter")
        learner.wait_for_notebook("notebooks/02-running-containers.ipynb")


def test_after_the_workshop_the_panel_offers_only_the_way_on(browser, workshop, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(workshop.home))
    finish_parts(workshop, EARLIER_PARTS | {"16": (1,)})
    with answers_of_copy(workshop.folder):
        record_visit("notebooks/16-deployments.ipynb", load_lesson("16").parts[0].id)
    with Learner(browser, workshop) as learner:
        learner.button("Choose what comes next").wait_for()
        learner.picture("workshop-another-day")
        assert learner.panel.get_by_role("button", name="Continue").count() == 0
