"""What the tutor shows in JupyterLab: an unrun question, a report, and an offered solution."""

import json

import pytest

from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import BLANK

NOTEBOOK = "window.jupyterapp.shell.currentWidget.content"
RUN = f"""async ([index, source]) => {{
    const notebook = {NOTEBOOK};
    notebook.activeCellIndex = index;
    if (source) notebook.activeCell.model.sharedModel.setSource(source);
    await window.jupyterapp.commands.execute('notebook:run-cell');
    return notebook.activeCell.model.sharedModel.source;
}}"""


@pytest.mark.slow
def test_a_question_is_visible_and_a_solution_leaves_the_answer_alone(notebook, tmp_path):
    document = chapter_document("02")
    lesson = read_lesson("02", document)
    asked = next(step for step in lesson.steps if step.question)
    task = next(step for step in lesson.steps if step.task)
    form = learners_form(document)
    ids = [lesson.parts[0].id, asked.question_id, task.id]
    form["cells"] = [cell for cell in form["cells"] if cell["id"] in ids]
    path = tmp_path / "chapter.ipynb"
    path.write_text(json.dumps(form))
    page = notebook("tutor.ipynb", path)
    page.page.get_by_text("Click this question and press").wait_for()
    page.shoot(".jp-Notebook", "tutor-unrun.png")

    page.page.evaluate(RUN, [0, ""])
    page.page.evaluate(RUN, [1, ""])
    page.page.get_by_role("radio").first.check()
    answer = task.shown.replace(BLANK, "%docker create --name prepared alpine")
    page.page.evaluate(RUN, [2, answer])
    page.page.get_by_text("You skipped").first.wait_for()  # that is no attempt yet
    for _ in range(3):
        assert page.page.evaluate(RUN, [2, answer]) == answer
    page.page.get_by_text("observed: not set").wait_for()
    solution = page.page.locator("pre.lk-paste")
    assert not solution.is_visible()
    page.page.get_by_text("Show a solution").click()
    assert solution.inner_text() == task.source
    page.shoot(".jp-Notebook", "tutor-solution.png")

    noisy = task.shown.replace(BLANK, "print(*range(200), sep='\\n')\n%docker crate alpine")
    page.page.evaluate(RUN, [2, noisy])
    cell = page.page.locator(".jp-CodeCell").nth(2)
    switch, log = cell.locator(".lk-log-switch summary"), cell.locator(".jp-RenderedText").first
    assert switch.bounding_box()["y"] < log.bounding_box()["y"]
    assert cell.bounding_box()["height"] < 600
    page.shoot(".jp-Notebook", "tutor-long-log.png")
    switch.click()
    assert log.bounding_box()["height"] > 2000
    page.execute("%lab leave 02")
    assert page.errors() == []
