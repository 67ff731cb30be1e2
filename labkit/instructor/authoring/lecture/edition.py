"""Writing a chapter's slides and notes to the course's lectures/."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.written_files import WrittenFiles
from labkit.instructor.authoring.lecture.slides import FONTS_KEY, Slide, slides_of, text_cell
from labkit.lessons.copy.cell_merge import hashes
from labkit.lessons.outline.lesson import Lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_config import Course
from labkit.records.course.course_copy import STATE
from labkit.records.course.links import supporting_files, without_links_outside
from labkit.records.course.markdown import escape_markdown
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import document_text, read_document

# jupyterlab-deck applies these through jupyterlab-fonts, to this notebook only.
_STYLES = {
    ":root": {
        "--jp-content-font-size1": "min(1.8vw, 3.2vh)",
        "--jp-code-font-size": "min(1.4vw, 2.5vh)",
        "--jp-content-presentation-font-size1": "min(1.8vw, 3.2vh)",
        "--jp-code-presentation-font-size": "min(1.4vw, 2.5vh)",
    },
    # JupyterLab skips the layout of cells that it takes to be out of view, which blanks slides.
    ".jp-Cell": {"content-visibility": "visible !important"},
    ".jp-Cell.jp-deck-mod-onscreen": {"box-shadow": "none !important"},
    ".jp-OutputArea table": {"zoom": "1.25"},
    ".jp-MarkdownOutput h2": {"font-size": "1.4em"},
    ".jp-MarkdownOutput h3": {"font-size": "1.2em", "line-height": "1.3"},
    ".jp-MarkdownOutput small": {"font-size": "0.5em"},
    ".jp-MarkdownOutput img": {"width": "100%", "max-height": "55vh", "object-fit": "contain"},
    ".jp-MarkdownOutput table": {"font-size": "0.8em"},
}


def write_lecture(course: Course, number: str) -> list[str]:
    """Write a chapter's slides and notes, and return lines that say what was written."""
    chapter = course.chapters[number]
    lesson, navigation = load_lesson(number, chapter), Navigation(course)
    document = navigation.without_other_routes(read_document(chapter))
    for cell in document["cells"]:
        if cell["cell_type"] == "markdown":
            cell["source"] = without_links_outside(source_of(cell), f"notebooks/{chapter.name}", ())
    slides = slides_of(lesson, document)
    if number in navigation.route.parts:
        lesson = replace(lesson, parts=navigation.required_parts(lesson))
        numbers = [part.number for part in lesson.parts]
        # The chapter's opening leads to its first part.
        slides = [slide for slide in slides if (slide.part or 1) in numbers]
    notebook = _notebook(slides, document)
    slides_name, notes_name = f"lectures/{chapter.name}", f"lectures/{chapter.stem}.notes.md"
    files = WrittenFiles(course.root, ledger=course.root / STATE / "lectures.log")
    texts = {notes_name: _notes(slides, lesson)}
    if not _has_cells(course.root / slides_name, notebook):
        texts[slides_name] = document_text(notebook)
    minutes = sum(part.minutes for part in lesson.parts)
    report = [f"{slides_name}: {len(slides)} slides, {minutes} minutes", notes_name]
    for name, text in texts.items():
        if not files.holds(name, text.encode()) and (earlier := files.set_aside(name)):
            report.append(f"your version of {name} is now {earlier.name}")
        files.write(name, text.encode())
    for name, path in _files_beside(course, chapter).items():
        if not files.copy(name, path):
            report.append(f"kept your version of {name}")
    return report


def _has_cells(path: Path, notebook: Mapping[str, Any]) -> bool:
    """Return whether slides are current, although presenting them has saved outputs."""
    with suppress(InvalidParameter):
        return hashes(read_document(path)["cells"]) == hashes(notebook["cells"])
    return False


def _files_beside(course: Course, chapter: Path) -> dict[str, Path]:
    """Return the diagrams and data that a chapter expects beside it, by path in lectures/."""
    weeks = tuple(replace(week, chapters=(chapter,), exercises=()) for week in course.sections)
    files = {}
    for name, path in supporting_files(replace(course, sections=weeks, page=None)).items():
        if name.startswith("notebooks/"):
            files[name.replace("notebooks/", "lectures/", 1)] = path
    return files


def _notebook(slides: list[Slide], chapter: Mapping[str, Any]) -> dict[str, Any]:
    cells = []
    for number, slide in enumerate(slides, 1):
        title = f"## {slide.title} <small>{number}/{len(slides)}</small>"
        for position, cell in enumerate(_cells(slide, title)):
            cells.append({"id": f"slide-{number}-{position}", **cell})
    metadata = {**chapter.get("metadata", {}), FONTS_KEY: {"styles": _STYLES}}
    return {**chapter, "cells": cells, "metadata": metadata}


def _cells(slide: Slide, title: str) -> list[dict[str, Any]]:
    """Return a slide's cells. Each takes a key press, so adjacent texts are joined."""
    cells = [{**text_cell(title), "metadata": {"slideshow": {"slide_type": "slide"}}}]
    for cell in slide.cells:
        previous = cells[-1]
        if previous["cell_type"] == cell["cell_type"] == "markdown":
            previous["source"] += f"\n\n{cell['source']}"
            if "attachments" in cell:
                previous["attachments"] = previous.get("attachments", {}) | cell["attachments"]
        else:
            cells.append(dict(cell))
    if cells[-1]["cell_type"] == "code":  # Shift+Enter would leave the slide before its output
        cells.append(text_cell("&nbsp;"))
    return cells


def _notes(slides: list[Slide], lesson: Lesson) -> str:
    """Return the notes, in which each part's minutes are divided among its slides."""
    minutes = {part.number: part.minutes for part in lesson.parts}
    weights = Counter[int]()
    for slide in slides:
        weights[slide.part] += slide.weight
    plan = ["| Part | From slide | Minutes |", "|:--|--:|--:|"]
    slide_parts = [slide.part for slide in slides]
    for part in lesson.parts:
        first_slide = slide_parts.index(part.number) + 1
        plan.append(f"| {escape_markdown(part.title)} | {first_slide} | {part.minutes} |")
    blocks, elapsed = [f"# Notes for {lesson.title}", "\n".join(plan)], 0.0
    for number, slide in enumerate(slides, 1):
        blocks += [f"### Slide {number}, at minute {elapsed:.0f}: {slide.title}", *slide.notes]
        elapsed += minutes.get(slide.part, 0) * slide.weight / weights[slide.part]
    return "\n\n".join(filter(None, blocks)) + "\n"
