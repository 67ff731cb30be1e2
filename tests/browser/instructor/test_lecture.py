"""A chapter is presented with the keys that the manual names, and without a network."""

from contextlib import chdir

import pytest

from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from tests.browser.conftest import running_lab


@pytest.fixture(scope="module")
def lab():
    with running_lab(has_presenter=True) as started:
        yield started


@pytest.mark.slow
def test_a_question_comes_before_its_live_answer(lab, notebook):
    with chdir(lab.folder):
        for line in ("new .", "add chapter 30-a", "lecture 30"):
            main(line.split(), selection=Selection.from_environment())
    page = notebook("lectures/30-a.ipynb", lab.folder / "lectures/30-a.ipynb").page
    shown = page.locator(".jp-deck-mod-visible")
    page.get_by_title("Toggle Deck").first.click()
    shown.locator("h2").click()

    def press(keys, until):
        for key in keys:
            page.keyboard.press(key)
            page.locator(".jp-mod-active.jp-deck-mod-visible:focus").wait_for()
        shown.filter(has_text=until).wait_for()

    press(["Shift+Enter"] * 3, until="Part 1 of 1")
    assert "import labkit" not in "".join(shown.all_inner_texts())
    press(["ArrowDown"], until="Which value wins?")
    assert "printenv" not in "".join(shown.all_inner_texts())
    press(["Shift+Enter"] * 3, until="Result: the last")
    press(["ArrowUp"] * 3, until="Which value wins?")
    press(["ArrowDown"] * 4, until="Start a busybox container")
    assert "COLOR=blue" not in "".join(shown.all_inner_texts())
    page.set_viewport_size({"width": 1280, "height": 720})
    shown.first.evaluate("cell => cell.style.minHeight = '2000px'")  # as with a tall view
    page.mouse.move(600, 300)
    page.mouse.wheel(0, 500)
    page.wait_for_function(
        "document.querySelector('.jp-deck-mod-visible').getBoundingClientRect().top < -100"
    )
