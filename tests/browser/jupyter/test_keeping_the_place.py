"""What a lesson's screen says after an invited experiment, a stop of the lab, or an edit."""

import json

import pytest
from playwright.sync_api import expect

from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.browser.conftest import running_lab
from tests.support.browser import screen
from tests.support.browser.explorer import CELL, IS_IDLE
from tests.support.browser.panel import Learner
from tests.support.browser.views import wait_for_action

pytestmark = pytest.mark.slow

# Returns the number of lines that each word of an output is on.
LINES_OF_WORDS = """({firstChild: text}) => [...text.data.matchAll(/\\S+/g)].map((word) => {
  const range = new Range();
  range.setStart(text, word.index);
  range.setEnd(text, word.index + word[0].length);
  return range.getClientRects().length;
})"""


@pytest.fixture(scope="module")
def course():
    with running_lab(has_course=True) as lab:
        yield lab


def go_to(learner, path, lesson, step):
    """Start a step's part, and let labkit run the cells above the step."""
    learner.wait_for_notebook(path)
    learner.run({"id": lesson.parts[step.part - 1].id})
    learner.execute(f"%lab again --up-to {step.id}")


def most_elements_restyled(learner, change):
    """Return the size of the largest style calculation while the page runs `change`."""
    browser = learner.page.context.browser
    browser.start_tracing(page=learner.page, categories=["devtools.timeline"])
    change()
    events = json.loads(browser.stop_tracing())["traceEvents"]
    return max(event.get("args", {}).get("elementCount", 0) for event in events)


def test_the_overlay_view_beside_the_panel(course, browser):
    path, lesson = "notebooks/13-overlays.ipynb", load_lesson("13")
    step = next(step for step in lesson.steps if step.invites_experiments)
    with Learner(browser, course, path) as learner:
        page, view = learner.page, learner.page.locator(".lk-dock section.lkv")
        go_to(learner, path, lesson, step)
        learner.run({"id": step.id})
        view.get_by_role("button", name="Ping bob").first.wait_for()
        for name in ("folded", "unfolded"):
            page.wait_for_timeout(1000)  # the kernel draws it for the new size
            learner.picture(f"overlay-{name}")
            assert screen.cut_pictures(page) == ""
            assert screen.hidden_buttons(page, [*screen.LESSON_BUTTONS, "Ping bob"]) == ""
            learner.show_panel()
        view.get_by_role("button", name="Detach tunnel0").first.press("Enter")
        view.get_by_text("detached tunnel0").wait_for()
        wait_for_action(view)
        page.wait_for_function(IS_IDLE)
        learner.execute("pass")  # the request for a card has been answered by now
        expect(learner.result).to_have_count(0)
        learner.execute("%lab down")
        view.get_by_text("the lab has stopped").wait_for()
        learner.picture("overlay-stopped")
        # A view's animation does this in each frame. `:has()` on an ancestor makes it costly.
        redraw = "view => { view.append(document.createElement('i')); return view.offsetHeight; }"
        assert 0 < most_elements_restyled(learner, lambda: view.evaluate(redraw)) < 200


def test_a_long_line_of_output_wraps_between_its_words(course, browser):
    with Learner(browser, course, "playground.ipynb") as learner:
        learner.page.set_viewport_size({"width": 1366, "height": 700})
        learner.wait_for_notebook("playground.ipynb")
        learner.page.locator(".lkp-lesson").wait_for()
        learner.run("%load_ext", "print(*range(1234567, 1234627))")
        output = learner.page.locator(".jp-OutputArea-output pre", has_text="1234567")
        assert output.evaluate(LINES_OF_WORDS) == [1] * 60
        assert output.evaluate("({parentNode: box}) => box.scrollWidth <= box.clientWidth")
        learner.picture("long-line")


@pytest.mark.parametrize("runs_own_cell", [True, False])
def test_a_task_that_was_solved_in_the_editor_stops_saying_that_it_was_not_run(
    browser, runs_own_cell
):
    path, lesson = "notebooks/15-pods.ipynb", load_lesson("15")
    step = next(step for step in lesson.steps if step.edited_file)
    with running_lab(has_course=True) as lab, Learner(browser, lab, path) as learner:
        output = f"id => {CELL}.outputArea.node.textContent"
        go_to(learner, path, lesson, step)
        learner.run({"id": step.id})
        assert "was not run" in learner.page.evaluate(output, step.id)
        learner.execute(step.source)
        learner.execute("pass")
        following = lesson.steps[lesson.steps.index(step) + 1]
        learner.run({"id": step.id if runs_own_cell else following.id})
        learner.page.wait_for_function(f"id => ({output})(id).includes('You solved')", arg=step.id)
        assert "was not run" not in learner.page.evaluate(output, step.id)
