"""Chapter 01 as a learner meets it: answers hidden, typed gaps, parts, a live picture."""

import json
import os

import pytest

from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import BLANK
from tests.support.browser.views import show_details

DOCUMENT = chapter_document("01")
LESSON = read_lesson("01", DOCUMENT)
ALL_DONE = (
    "() => { const cells = window.jupyterapp.shell.currentWidget.content.widgets"
    ".filter(cell => cell.model.type === 'code' && cell.model.sharedModel.source.trim());"
    " return cells.every(cell => cell.model.executionCount !== null)"
    " && cells.every(cell => cell.promptNode?.textContent !== '[*]:'); }"
)


def first_words(text):
    """The beginning of an explanation as a page shows it."""
    plain = text.lstrip("#- ").split("\n")[0]
    return plain.split("*")[0].split("`")[0][:40].strip()


@pytest.fixture
def chapter(notebook, tmp_path):
    """Open the learner's form of the chapter, with some gaps filled."""

    def open_it(*, filled: bool):
        form = learners_form(DOCUMENT)
        if filled:
            answers = {step.id: step.source for step in LESSON.steps if step.gap}
            for cell in form["cells"]:
                cell["source"] = answers.get(cell["id"], cell["source"])
        path = tmp_path / "chapter.ipynb"
        path.write_text(json.dumps(form))
        return notebook(f"chapter-01-{filled}.ipynb", path)

    return open_it


@pytest.mark.slow
def test_nothing_on_the_page_gives_an_answer_away(chapter):
    page = chapter(filled=False)
    text = page.page.evaluate(
        "() => window.jupyterapp.shell.currentWidget.content.widgets"
        ".map(cell => cell.model.sharedModel.source).join('\\n')"
    )
    assert BLANK in text
    for step in LESSON.steps:
        opening = first_words(step.explanation)
        assert not opening or opening not in text
        assert f"Result: {step.expected}" not in text


@pytest.mark.slow
def test_a_learner_fills_gaps_and_answers_questions_in_chapter_01(chapter):
    page = chapter(filled=False)
    cells = learners_form(DOCUMENT)["cells"]
    gap = [cell["id"] for cell in cells].index(next(step.id for step in LESSON.steps if step.gap))
    run = "window.jupyterapp.commands.execute('notebook:run-cell-and-select-next')"
    page.page.evaluate("window.jupyterapp.shell.currentWidget.content.activeCellIndex = 1")
    page.page.evaluate(run)
    page.page.get_by_text("Part 1 of 3").wait_for(timeout=60_000)
    page.shoot(".jp-Notebook", "chapter-01-begins.png")
    page.page.evaluate(f"window.jupyterapp.shell.currentWidget.content.scrollToItem({gap})")
    page.page.evaluate(f"window.jupyterapp.shell.currentWidget.content.activeCellIndex = {gap}")
    page.page.evaluate(run)
    outputs = page.page.locator(".jp-Notebook .jp-OutputArea")  # the announcer repeats a verdict
    outputs.get_by_text("with your answer").wait_for()
    page.page.evaluate(
        "gap => { const cell = window.jupyterapp.shell.currentWidget.content.widgets[gap];"
        " const model = cell.model.sharedModel;"
        " model.setSource(model.source.replace('____', 'uname -n')); }",
        gap,
    )
    page.page.evaluate(f"window.jupyterapp.shell.currentWidget.content.activeCellIndex = {gap}")
    page.page.evaluate(run)
    # The cells above were skipped, so the chapter wants a second attempt.
    outputs.get_by_text("You skipped").wait_for()
    page.page.evaluate(f"window.jupyterapp.shell.currentWidget.content.activeCellIndex = {gap}")
    page.page.evaluate(run)
    # Another command than the chapter's own, and as right.
    outputs.get_by_text("Correct.").wait_for()
    outputs.get_by_text("The box sees the same as the lab host").wait_for()
    page.shoot(".jp-Notebook", "chapter-01-gap.png")
    page.execute("%lab leave 01")
    assert page.errors() == []


@pytest.mark.slow
def test_chapter_01_runs_and_its_namespaces_view_is_on_the_screen(chapter):
    page = chapter(filled=True)
    page.run_all()
    page.page.wait_for_function(ALL_DONE, timeout=120_000)
    assert page.errors() == []
    view = page.page.locator(".lk-dock .lkn")
    view.locator("svg text", has_text="guest:").wait_for()
    show_details(view)
    container = view.locator(".lkn-card[aria-label='container sleeper']")
    container.wait_for(timeout=60_000)
    text = view.inner_text()
    assert f"host {os.uname().nodename}" in text
    assert "labkitd" in text
    assert "sleep 1d" in text
    for kind in ("mnt", "pid", "ipc", "uts", "cgroup"):  # it shares its network with guest
        tile = container.locator(f".lkn-tile[data-key$='/{kind}']")
        assert "its own" in tile.get_attribute("aria-label")
        assert view.locator(f".lkn-tile[data-key='host/{kind}']").count() == 1
    page.shoot(".lkn", "chapter-01-namespaces.png")
    page.shoot(".jp-Notebook", "chapter-01.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkn", "chapter-01-namespaces-dark.png")
    page.shoot(".jp-Notebook", "chapter-01-dark.png")
    page.theme("JupyterLab Light")

    # What the chapter made is gone; its picture stays, and says so.
    page.execute("%lab leave 01")
    view.wait_for(state="detached")  # it returns to its cell
    page.page.locator(".jp-Notebook .lkv-warn", has_text="was left").last.wait_for(
        state="attached", timeout=60_000
    )
    assert page.problems == []
