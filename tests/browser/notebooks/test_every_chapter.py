"""Every chapter, as a learner's copy at 1366 × 768, pictured in artifacts/chapters/."""

import json
import shutil
from pathlib import Path

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of

SCREENSHOTS = Path(__file__).parents[3] / "artifacts" / "chapters"
CHAPTERS = sorted(path.stem for path in (course_files() / "notebooks").glob("[0-9]*.ipynb"))
INTENDED_TRACEBACK = 'File "/app/app.py"'  # chapter 00 shows a container that lacks a library
SCROLLER = ".jp-NotebookPanel:not(.lm-mod-hidden) .jp-WindowedPanel-outer"
SCROLL = "box => { const top = box.scrollTop; box.scrollTop += 620; return box.scrollTop - top; }"
IMAGES_LOADED = "[...document.querySelectorAll('.jp-Notebook img')].every(i => i.naturalWidth)"
UNRUN_CELLS = (
    "window.jupyterapp.shell.currentWidget.content.widgets"
    ".filter(({model}) => model.type === 'code' && model.sharedModel.source"
    " && model.executionCount === null).length"
)


@pytest.fixture(scope="module")
def course(lab, tmp_path_factory):
    directory = copy_course(tmp_path_factory.mktemp("course")).folder / "notebooks"
    shutil.copytree(directory / "diagrams", lab.folder / "diagrams")
    return directory


@pytest.mark.slow
@pytest.mark.parametrize("chapter", CHAPTERS)
def test_a_chapter_runs_in_the_browser_without_a_traceback(chapter, course, notebook):
    if chapter.startswith("24-") and not shutil.which("kube-apiserver"):
        pytest.skip("needs kube-apiserver on PATH")
    lesson = read_lesson(chapter[:2], chapter_document(chapter[:2]))
    path = course / f"{chapter}.ipynb"
    document = json.loads(path.read_text())
    # A terminal waits for the learner; test_terminal.py types into one.
    document["cells"] = [c for c in document["cells"] if "%docker run -it" not in source_of(c)]
    answers = {step.id: step.source for step in lesson.steps if step.gap}
    for cell in document["cells"]:
        cell["source"] = answers.get(cell["id"], cell["source"])
    path.write_text(json.dumps(document))
    page = notebook(path.name, path)
    page.page.set_viewport_size({"width": 1366, "height": 768})
    page.run_all(timeout_s=400)
    assert page.page.evaluate(UNRUN_CELLS) == 0
    scroller = page.page.locator(SCROLLER)
    scroller.evaluate("node => { node.scrollTop = 0; }")
    for number in range(100):
        page.page.wait_for_timeout(150)
        assert [text for text in page.errors() if INTENDED_TRACEBACK not in text] == []
        page.page.wait_for_function(IMAGES_LOADED)
        page.page.screenshot(path=str(SCREENSHOTS / f"{chapter[:2]}-{number:02}.png"))
        if scroller.evaluate(SCROLL) < 1:
            break
