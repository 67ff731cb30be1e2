"""Writing YAML, and a chapter's questions, text and deleted cells, mostly by keyboard."""

import json
from importlib.resources import files

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.tutor.questions import question_of
from labkit.records.course.files import chapter_document
from tests.support.review import let_a_day_pass

CONTENT = "window.jupyterapp.shell.currentWidget.content"
SOURCE = f"({CONTENT}.activeCell ?? {CONTENT}).model.sharedModel.source"
CELLS = f"{CONTENT}.model.sharedModel.cells.map(cell => [cell.id, cell.source])"
SELECT = f"""async id => {{
    const notebook = {CONTENT};
    notebook.activeCellIndex = notebook.widgets.findIndex(cell => cell.model.id === id);
    await notebook.scrollToItem(notebook.activeCellIndex, 'center');
    notebook.activeCell.node.focus();
}}"""


def command(page, name, **args):
    page.evaluate("async call => { await jupyterapp.commands.execute(...call); }", [name, args])


def check_accessibility(opened, selector, name):
    opened.page.evaluate(files("axe_playwright_python").joinpath("axe.min.js").read_text())
    for theme in ("Dark", "Light"):
        opened.theme(f"JupyterLab {theme}")
        opened.page.locator("#jupyterlab-splash").wait_for(state="detached")
        opened.shoot("#main", f"{name}-{theme.lower()}.png")
        assert opened.page.evaluate("async s => (await axe.run(s)).violations", selector) == []


def suggest(page, text):
    page.keyboard.type(text)
    page.keyboard.press("Tab")
    page.locator(".lk-suggest [aria-selected=true]").wait_for()


def test_yaml_is_indented_completed_and_checked_in_a_cell_and_in_a_file(notebook, lab):
    opened = notebook("editing.ipynb", ["", ""])
    page = opened.page
    page.set_viewport_size({"width": 1366, "height": 768})
    page.locator(".jp-Cell .cm-content").first.click()
    suggest(page, "%%kubectl apply -f -\napiVersion: v1\nkind: Po")
    page.keyboard.type("\n\nspec:\ncontainers:\n- name: web\nimag: nginx\n- name: db\n")
    page.get_by_text("did you mean 'image'?").wait_for()
    suggest(page, "ima")
    assert page.locator(".lk-problem-line").inner_text().strip() == "imag: nginx"
    assert page.locator(".cm-lineNumbers .cm-gutterElement").last.inner_text() == "8"
    assert "Container image name" in page.locator(".lk-suggest").inner_text()
    check_accessibility(opened, ".lk-suggest, .lk-problem", "editing")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Tab")
    assert page.evaluate(SOURCE).endswith(
        "kind: Pod\nspec:\n  containers:\n    - name: web\n      imag: nginx\n"
        "    - name: db\n      imagePullPolicy: "
    )
    suggest(page, "")
    for mode in ("edit", "command"):
        page.keyboard.press("Escape")
        page.wait_for_function(f"{CONTENT}.mode === '{mode}'")

    (lab.folder / "stack.yml").write_text("services:\n")
    command(page, "docmanager:open", path="stack.yml")
    page.locator(".jp-FileEditor .lk-editor .cm-line").nth(1).click()
    page.keyboard.press("Tab")
    suggest(page, "web:\nheal")
    page.keyboard.type("\n\ninterval: 5\n")
    page.get_by_text("give a unit: 5s").wait_for()
    assert page.evaluate(SOURCE).strip() == "services:\n  web:\n    healthcheck:\n      interval: 5"
    (lab.folder / "web.Dockerfile").write_text("FROM busybox\nRNU ls\n")
    command(page, "docmanager:open", path="web.Dockerfile")
    page.get_by_text("did you mean RUN?").wait_for()
    assert opened.problems == []


@pytest.mark.slow
def test_a_chapter_is_answered_repaired_and_reviewed_without_running_a_cell(
    notebook, lab, monkeypatch
):
    monkeypatch.setenv("LABKIT_HOME", str(lab.home))
    (path,) = copy_course(lab.folder / "edited").folder.glob("notebooks/15-*.ipynb")
    name = path.relative_to(lab.folder).as_posix()
    lesson = read_lesson("15", chapter_document("15"))
    step = next(step for step in lesson.steps if step.name == "node selector")
    right = question_of(lesson, step).choices.index(step.expected)
    document = json.loads(path.read_text())
    document["cells"].insert(
        1, {"cell_type": "markdown", "id": "own", "metadata": {}, "source": "Notes"}
    )
    path.write_text(json.dumps(document))
    opened = notebook(name, path)
    page = opened.page
    page.set_viewport_size({"width": 1366, "height": 768})
    restore = page.get_by_text("Restore cell", exact=True)
    restore.wait_for()
    cells = page.evaluate(CELLS)
    for cell_id, stays_rendered in ((cells[0][0], True), ("own", False)):
        page.evaluate(SELECT, cell_id)
        page.locator(".jp-Cell.jp-mod-active .jp-RenderedMarkdown > *").first.dblclick()
        assert page.evaluate(f"{CONTENT}.activeCell.rendered") == stays_rendered

    page.evaluate(SELECT, step.question_id)
    question = page.locator(".jp-Cell.jp-mod-active .lk-question")
    question.wait_for()
    page.evaluate(SELECT, step.id)  # the number also counts on the experiment below the question
    page.keyboard.press(str(right + 1))
    page.get_by_text("Saved. Now try it").wait_for()
    page.evaluate(SELECT, step.question_id)
    for key in ("1", str(right + 1), "Enter", "ArrowDown"):
        page.keyboard.press(key)
    question.get_by_text("Saved.").wait_for()
    check_accessibility(opened, ".jp-mod-active > .lk-question", "question")
    for cell_id in (step.question_id, "own"):
        page.evaluate(SELECT, cell_id)
        with page.expect_response("**/cells/deleted*"):
            page.keyboard.type("dd")
    command(page, "docmanager:save")

    opened.open(name)
    for count in (len(cells) - 1, len(cells)):
        restore.click()
        page.get_by_role("button", name="Restore", exact=True).press("Enter")
        page.wait_for_function(f"{CELLS}.length === {count}")
    assert page.evaluate(CELLS) == cells
    question.locator(":checked").wait_for()

    let_a_day_pass(lab.folder / "edited")
    command(page, "labkit:review")
    page.get_by_text("1 question left").wait_for()
    page.keyboard.type(f"{right + 1}\n")
    page.get_by_text("It returns in 3 days.").wait_for()
    check_accessibility(opened, ".lk-review", "review")
    page.keyboard.press("Enter")
    page.get_by_text("No question is due").wait_for()
    assert opened.problems == []


@pytest.mark.slow
def test_a_why_question_and_a_repair_appear_only_after_their_evidence(notebook, lab, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(lab.home))
    (path,) = copy_course(lab.folder / "asked").folder.glob("notebooks/08-*.ipynb")
    step = next(step for step in read_lesson("08", chapter_document("08")).steps if step.why)
    why = step.why
    opened = notebook(path.relative_to(lab.folder).as_posix(), path)
    page = opened.page
    page.set_viewport_size({"width": 1366, "height": 650})
    page.get_by_text("Restore cell", exact=True).wait_for()
    page.evaluate(SELECT, why.id)
    page.locator(".jp-mod-active > .lk-folded-question").wait_for()
    page.keyboard.press("1")
    assert not page.locator(".lk-question :checked").count()
    opened.shoot("#main", "why-folded.png")

    page.evaluate(SELECT, step.id)
    page.evaluate(f"{SOURCE} = 'print(6 * 7)'")
    page.keyboard.press("Shift+Enter")
    page.get_by_text("Read the explanation of the original cell").first.click(timeout=90_000)
    opened.shoot("#main", "changed-cell.png")
    page.evaluate(SELECT, why.id)
    question = page.locator(".jp-mod-active > .lk-question")
    question.wait_for()
    for number, verdict in enumerate(why.verdicts.values(), 1):
        page.keyboard.press(str(number))
        question.get_by_text(verdict.replace("`", "").replace("*", "")).wait_for()
    check_accessibility(opened, ".jp-mod-active > .lk-question", "why")

    steps = [step for step in read_lesson("08", chapter_document("08")).steps if step.is_diagnosis]
    deciding = next(step for step in steps if step.gap)
    blurred = f"{CONTENT}.widgets.filter(cell => cell.hasClass('lk-spoiler')).map(c => c.model.id)"
    page.evaluate(SELECT, deciding.id)
    assert steps[-1].id in page.evaluate(blurred)
    opened.shoot("#main", "diagnosis.png")
    page.keyboard.press("Control+Enter")
    page.wait_for_function(f"{CONTENT}.activeCell.model.executionCount", timeout=120_000)
    assert steps[-1].id in page.evaluate(blurred)
    page.evaluate(f"source => {SOURCE} = source", deciding.source)
    page.keyboard.press("Control+Enter")
    page.locator(".jp-mod-active").get_by_text("You skipped").first.wait_for(timeout=120_000)
    assert steps[-1].id in page.evaluate(blurred)
    page.wait_for_function(f"{CONTENT}.activeCell.model.executionState !== 'running'")
    page.keyboard.press("Control+Enter")
    page.wait_for_function(f"!{blurred}.length", timeout=120_000)
    assert opened.problems == []
