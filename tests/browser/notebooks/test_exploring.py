"""Learners who click at random: one reads each part to its end, and one does anything at all."""

import random

import pytest

from labkit.instructor.authoring.course.walkthrough import is_broken
from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.browser.conftest import running_lab
from tests.support.browser.explorer import CELL, IS_IDLE, PANEL, WORKSHOP, Explorer, workshop
from tests.support.browser.panel import Learner
from tests.support.learners.explorer import STALL
from tests.support.seed import SEED

IS_AHEAD = f"""id => {{
  const {{ widgets, activeCellIndex }} = {PANEL}.content;
  return activeCellIndex - widgets.indexOf({CELL});
}}"""
RESULT_IS_IN_SIGHT = f"""id => {{
  const {{ node }} = {CELL}.outputArea;
  const frame = {PANEL}.content.outerNode.getBoundingClientRect();
  const verdict = node.querySelector('.lk-card, .lk-outcome')?.getBoundingClientRect();
  const output = node.getBoundingClientRect();
  const isInSight = (top) => top >= frame.top - 1 && top + 20 <= frame.bottom;
  if (!output.height) return !{CELL}.model.outputs.length;
  if (!verdict) return isInSight(output.top) || Boolean(node.querySelector('style.lk-view, img'));
  const fits = verdict.bottom - output.top < frame.height - 12;
  return isInSight(verdict.top) && (!fits || isInSight(output.top));
}}"""
READ_TO_THE_END = sorted(set(WORKSHOP) - {"00.2"})
TIERS = {"04.2": pytest.mark.long, "01.3": pytest.mark.release, "11.4": pytest.mark.release}


class Reader(Learner):
    def __init__(self, browser, lab, place, seed):
        number, part = place.split(".")
        lesson = load_lesson(number)
        [path] = lab.folder.glob(f"notebooks/{number}-*.ipynb")
        super().__init__(browser, lab, f"notebooks/{path.name}")
        self.wait_for_notebook(f"notebooks/{path.name}")
        self.part, self.random = lesson.parts[int(part) - 1], random.Random(f"{place} {seed}")
        self.steps = [step for step in lesson.steps if step.part == self.part.number]
        self.dock, self.clicks = self.page.locator(".lk-dock"), 0

    def settle(self):
        """Wait until the kernel stays idle: an action or a button may run a cell afterwards."""
        for _ in range(2):
            self.page.wait_for_timeout(300)
            self.page.wait_for_function(IS_IDLE)

    def output_of(self, step):
        return self.page.evaluate(f"id => {CELL}.outputArea.node.textContent", step.id)

    def go_to(self, step):
        """Press Shift+Enter as far as a step, without waiting for the cell that runs."""
        while self.page.evaluate(IS_AHEAD, step.id) < 0:
            self.page.keyboard.press("Shift+Enter")
            self.page.wait_for_timeout(60)

    def click_at_random(self):
        objects = self.dock.locator(".lka-object:visible").all()
        if objects:
            self.random.choice(objects).dispatch_event("click")
        buttons = self.dock.locator(
            ":is(.lka-menu button, .lka-buttons button, .lka-control):visible"
        ).all()
        if buttons:
            self.random.choice(buttons).dispatch_event("click")  # a menu may cover it
            self.settle()

    def go_back(self, card):
        self.clicks += 1
        self.picture(f"exploring-{self.part.id}-{self.clicks}")
        card.locator(".lk-action").click()
        self.page.locator(".lk-action:visible").first.wait_for(state="hidden")
        self.settle()

    def take(self, step, following):
        for _ in range(self.random.choice([0, 0, 1, 2])):
            if self.page.evaluate(IS_AHEAD, step.id) == 0:
                self.click_at_random()
        if self.result.locator(".lk-action").count():
            if self.random.random() < 0.5:
                self.go_back(self.result)
            else:
                self.result.get_by_role("button", name="Keep exploring").click()
        if self.page.evaluate(IS_AHEAD, step.id) == 0:
            if step.gap:
                setting = f"([id, text]) => {CELL}.model.sharedModel.setSource(text)"
                self.page.evaluate(setting, [step.id, step.source])
            self.page.keyboard.press("Shift+Enter")
            if following and self.page.evaluate(f"id => {CELL}.model.executionState", step.id):
                self.hurry(step, following)
        self.settle()
        card = self.page.locator(".jp-Cell .lk-card:has(.lk-action)")
        if card.count():
            assert not STALL.search(self.output_of(step))
            self.page.wait_for_function(RESULT_IS_IN_SIGHT, arg=step.id, timeout=5000)
            self.go_back(card)
        output = self.output_of(step)
        assert not is_broken(output), output
        assert "Not yet" not in output, output
        assert "Correct" in output or not step.gap or "Skipped" in output, output
        self.page.wait_for_function(RESULT_IS_IN_SIGHT, arg=step.id, timeout=5000)

    def hurry(self, step, following):
        """Read on, as far as the next step, while a slow cell runs."""
        is_running = f"id => {CELL}.model.executionState === 'running'"
        self.page.wait_for_timeout(250)
        while self.page.evaluate(IS_AHEAD, following.id) < -1:
            if not self.page.evaluate(is_running, step.id) or not step.waits:
                return
            self.page.keyboard.press("Shift+Enter")


@pytest.mark.slow
@pytest.mark.parametrize("place", READ_TO_THE_END)
def test_any_click_is_safe_and_each_result_is_in_sight(browser, place):
    with running_lab(has_course=True) as lab, Reader(browser, lab, place, SEED) as learner:
        learner.run({"id": learner.part.id})
        for step, following in zip(learner.steps, [*learner.steps[1:], None], strict=True):
            learner.go_to(step)
            learner.settle()
            learner.take(step, following)


@pytest.fixture(scope="module")
def learner(browser):
    with workshop(browser) as started:
        yield started


@pytest.mark.parametrize(
    "place",
    [pytest.param(place, marks=TIERS.get(place, pytest.mark.slow)) for place in WORKSHOP],
)
def test_no_move_loses_the_keyboard_the_card_or_the_view(learner, place):
    assert Explorer(learner, place, SEED).walk() == {}
