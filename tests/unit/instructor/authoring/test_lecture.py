"""Slides and notes are generated from a chapter, and lose nothing that a lecture needs."""

import json
import re
from dataclasses import replace
from pathlib import Path

import nbformat
import pytest

from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.lecture.edition import write_lecture
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.questions import read_question
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course


@pytest.mark.long
def test_each_chapter_has_its_cells_diagrams_questions_and_mistakes(tmp_path):
    course = replace(load_course(builtin_course()), root=tmp_path, files=())
    for number, path in course.chapters.items():
        write_lecture(course, number)
        slides = tmp_path / "lectures" / path.name
        notebook, notes = nbformat.read(slides, 4), slides.with_suffix(".notes.md").read_text()
        nbformat.validate(notebook)
        steps = {step.id: step for step in load_lesson(number, path).steps}
        code = [cell.source for cell in notebook.cells if cell.id in steps]
        assert code == [step.source for step in steps.values()]
        for cell in notebook.cells:
            assert not re.match(r"#.*\n+- (This|That|It|They|These)\b", cell.source)
            assert "labkit.part(" not in cell.source or cell.metadata.jupyter.source_hidden
        text = "".join(cell.source for cell in notebook.cells)
        for diagram in re.findall(r"diagrams/[\w.-]+", path.read_text()):
            assert diagram in text
            assert (slides.parent / diagram).exists()
        for step in steps.values():
            if step.question:
                assert read_question(step.question).question in text
                assert f".** {step.expected}" in notes
            if step.gap:
                assert all(mistake in notes for mistake in step.gap.mistakes.values())


def test_a_note_is_not_on_a_slide_and_edited_slides_are_kept(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    main(["new", "."], selection=Selection.from_environment())
    main(["add", "chapter", "30-a"], selection=Selection.from_environment())
    chapter, slides = Path("notebooks/30-a.ipynb"), Path("lectures/30-a.ipynb")
    document = json.loads(chapter.read_text())
    note = {"cell_type": "markdown", "id": "n", "metadata": {"tags": ["instructor"]}}
    document["cells"].insert(4, {**note, "source": "Pause here."})
    chapter.write_text(json.dumps(document))
    main(["lecture", "30"], selection=Selection.from_environment())
    assert "Pause here." in Path("lectures/30-a.notes.md").read_text()
    assert "Pause here." not in slides.read_text()
    slides.write_text(slides.read_text().replace("blue", "mine"))
    main(["lecture", "30"], selection=Selection.from_environment())
    assert "mine" in Path("lectures/30-a.earlier.ipynb").read_text()
