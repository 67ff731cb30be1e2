"""A chapter divided into slides, each with its notes.

A slide shows a diagram, a list or a table, or one code cell with the paragraph that leads to it. Of
other prose it shows the sentences with bold terms, and the notes have the whole paragraph.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from string import ascii_uppercase
from typing import Any

from labkit.lessons.outline.lesson import Gap, Lesson, Part, Step, read_chapter_marks
from labkit.lessons.outline.why import Why
from labkit.lessons.tutor.questions import read_question
from labkit.records.course.markup import source_of
from labkit.records.course.private_content import is_for_instructors, public_document

FONTS_KEY = "@deathbeds/jupyterlab-fonts"
_BLOCK = re.compile(r"^#{1,6} .*|(?:^ *(```|~~~)(?s:.*?)^ *\1.*\n?|^.*\S.*\n?)+", re.MULTILINE)
_HEADING = re.compile(r"#{1,6} (.*)")
_DISPLAY = re.compile(r"^(!\[|<img|\||[-*>] |\d+\. |```|~~~)", re.MULTILINE)
_SENTENCE_END = re.compile(r"(?:(?<=[.?])|(?<=\.\)))\s+(?=[A-Z`*(])")
_REFERS_BACK = re.compile(r"(It|Its|This|That|These|They|Their|Those|Such|There(?! is| are))\b")
_REFERS_AHEAD = re.compile(r"Th(is|ese) (cell|chapter|part|command|time|appendix)s?\b")
# What fits below the title of a 16:9 slide.
_MAX_LINES = 13
_MAX_ROWS = 8
_LINE_LENGTH = 85
_PICTURE_LINES = 10


@dataclass
class Slide:
    """The cells below a title. `weight` is its share of the time of its part."""

    title: str
    part: int
    cells: list[dict[str, Any]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    weight: int = 1
    lines: int = 0

    def show(self, cell: Mapping[str, Any], *, is_fragment: bool = False) -> None:
        """Add a cell. A fragment appears only when the lecturer moves on."""
        slideshow = {"slide_type": "fragment"} if is_fragment else {}
        self.cells.append({**cell, "metadata": {**cell["metadata"], "slideshow": slideshow}})
        self.lines += _height(source_of(cell))


def text_cell(text: str, original: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return a Markdown cell, with the pictures that were pasted into `original`."""
    cell = {"cell_type": "markdown", "metadata": {}, "source": text}
    if original and "attachment:" in text:
        cell["attachments"] = original.get("attachments", {})
    return cell


def _height(text: str) -> int:
    if text.startswith(("![", "<img")):
        return _PICTURE_LINES
    return sum(1 + len(line) // _LINE_LENGTH for line in text.splitlines())


def _blocks(text: str) -> Iterator[str]:
    """Yield the paragraphs, lists and so on. A long table comes in pieces, each with the header."""
    for match in _BLOCK.finditer(text):
        lines = match[0].splitlines()
        if lines[0].startswith("|") and lines[2:]:
            for start in range(2, len(lines), _MAX_ROWS):
                yield "\n".join(lines[:2] + lines[start : start + _MAX_ROWS])
        else:
            yield "\n".join(lines)


def _key_points(paragraph: str) -> str:
    sentences = _SENTENCE_END.split(" ".join(paragraph.splitlines()))
    if paragraph.startswith("**") or any(text.count("**") % 2 for text in sentences):
        return paragraph
    points: list[str] = []
    start = 0
    for end, sentence in enumerate(sentences, 1):
        if "**" in sentence:
            subject = _with_subject(sentences[start:end])
            if points and _refers_back(subject):
                points[-1] += f" {subject}"
            else:
                points.append(subject)
            start = end
    return "\n".join(f"- {point}" for point in points)


def _refers_back(text: str) -> bool:
    text = text.removeprefix("- ")
    return bool(_REFERS_BACK.match(text)) and not _REFERS_AHEAD.match(text)


def _with_subject(sentences: list[str]) -> str:
    """Return the last sentence, after those that it refers back to."""
    start = len(sentences) - 1
    while start and _refers_back(sentences[start]):
        start -= 1
    return " ".join(sentences[start:])


def _paragraphs(text: str) -> list[str]:
    """Return the blocks of a text. One that refers back is joined to the prose before it."""
    blocks: list[str] = []
    for block in _blocks(text):
        follows_prose = blocks and not (_DISPLAY.search(blocks[-1]) or _HEADING.match(blocks[-1]))
        if follows_prose and _refers_back(block):
            blocks[-1] += f"\n\n{block}" if _DISPLAY.search(block) else f" {block}"
        else:
            blocks.append(block)
    return blocks


def _collapsed(cell: Mapping[str, Any]) -> dict[str, Any]:
    """Return a cell that the lecturer runs, and whose code the room does not see."""
    styles = {".jp-InputPlaceholder": {"visibility": "hidden"}}
    hidden = {"jupyter": {"source_hidden": True}, FONTS_KEY: {"styles": styles}}
    return {**cell, "metadata": {**cell["metadata"], **hidden}}


def _code_block(code: str) -> str:
    return f"````\n{code.strip()}\n````"


def _gap_notes(gap: Gap) -> Iterator[str]:
    yield f"**Answer:**\n\n{_code_block(gap.text)}"
    if gap.nudge:
        yield f"**Hint:** {gap.nudge}"
    mistakes = [f"- {text}" for text in dict.fromkeys(gap.mistakes.values())]
    examples = {wrong.unmet: wrong.typed for wrong in reversed(gap.wrong) if wrong.unmet}
    for requirement, typed in reversed(examples.items()):
        example = textwrap.indent(_code_block(typed), "  ")
        mistakes.append(f"- This fails the check that {requirement}:\n{example}")
    if mistakes:
        yield "**Common mistakes:**\n\n" + "\n".join(mistakes)


class _Builder:
    """Lays out a chapter's cells in order. Text waits until it is known what it leads to."""

    def __init__(self, lesson: Lesson) -> None:
        self.slides = [Slide(lesson.title, 0)]
        self._title, self._part = lesson.title, 0
        self._pending: list[dict[str, Any]] = []
        self._notes: list[str] = []

    def _slide(self, lines: int = _MAX_LINES) -> Slide:
        """Return a slide with room for these lines, and give it the waiting notes."""
        slide = self.slides[-1]
        has_code = any(cell["cell_type"] == "code" for cell in slide.cells)
        is_full = has_code or (slide.cells and slide.lines + lines > _MAX_LINES)
        if is_full or slide.title != self._title:
            slide = Slide(self._title, self._part)
            self.slides.append(slide)
        slide.notes += self._notes
        self._notes = []
        return slide

    def add_note(self, cell: Mapping[str, Any]) -> None:
        text = _code_block(source_of(cell)) if cell["cell_type"] == "code" else source_of(cell)
        notes = self._notes if self._pending else self.slides[-1].notes
        notes.append(f"**Your note:**\n\n{text}")

    def add_text(self, cell: Mapping[str, Any]) -> None:
        for block in _paragraphs(source_of(cell)):
            if heading := _HEADING.match(block):
                self.flush()
                self._title = heading[1]
                if block.startswith("# ") and not self.slides[0].cells:
                    self.slides[0].title = self._title
            else:
                self._pending.append(text_cell(block, cell))

    def flush(self, *, in_full: bool = False) -> None:
        """Lay out the waiting text. Unless `in_full`, prose is cut to its key points, if any."""
        in_full = in_full or not any("**" in cell["source"] for cell in self._pending)
        for position, cell in enumerate(self._pending, 1):
            text = cell["source"]
            if not (in_full or not self._part or _DISPLAY.search(text) or text.endswith(":")):
                self._notes.append(text)
                text = _key_points(text)
            lines = _height(text)
            if text.endswith(":") and position < len(self._pending):  # stay with what it introduces
                lines += _height(self._pending[position]["source"])
            if text:
                self._slide(lines).show({**cell, "source": text})
        self._pending = []

    def add_part(self, cell: Mapping[str, Any], part: Part) -> None:
        self.flush()
        self._part = part.number
        if part.other_engines:
            self._notes.append(f"**Other engines.** {part.other_engines}")
        slide = self._slide()
        slide.show(_collapsed(cell))
        slide.notes.append(
            "Run this slide's hidden cell: it prepares the lab. A lecture can begin here."
        )

    def add_step(self, cell: Mapping[str, Any], step: Step) -> None:
        if step.ends_chapter:
            self.flush()
            self._title = "The end"
        lead: list[dict[str, Any]] = []
        while self._pending and not _DISPLAY.search(self._pending[-1]["source"]):
            lead.insert(0, self._pending.pop())
            if not step.gap:
                break
        self.flush(in_full=bool(step.task))
        slide = self._slide()
        for paragraph in lead:
            slide.show(paragraph)
        slide.weight += 1
        if step.question:
            self._ask(step)
            slide = self._slide()
        if step.gap:
            slide.weight += 3
            slide.notes += _gap_notes(step.gap)
            if not step.task:
                slide.show(text_cell(_code_block(step.shown)))
                slide = self._slide()
        slide.show(cell, is_fragment=bool(step.task))
        if "%lab view" in step.source:
            slide.lines += _MAX_LINES

    def _ask(self, step: Step) -> None:
        """Put a question to the room. The next slide's experiment answers it."""
        question, slide = read_question(step.question), self.slides[-1]
        lines, answer = [f"### {question.question}"], ""
        for letter, choice in zip(ascii_uppercase, question.choices, strict=False):
            lines.append(f"**{letter}.** {choice}")
            if choice == step.expected:
                answer = f"**Answer: {letter}.** {choice}"
        slide.show(text_cell("\n\n".join(lines)))
        slide.notes += [f"**Ask the room:** {question.question}", answer]
        slide.weight += 1

    def add_why(self, why: Why) -> None:
        """Put a why question to the room. The notes have the feedback on each choice."""
        self.flush()
        slide, lines = self._slide(), [f"**{why.question}**"]
        slide.notes.append(f"**Ask the room:** {why.question}")
        for letter, (choice, verdict) in zip(ascii_uppercase, why.verdicts.items(), strict=False):
            lines.append(f"**{letter}.** {choice}")
            slide.notes.append(f"**{letter}.** {verdict}")
        slide.show(text_cell("\n\n".join(lines)))
        slide.lines += _MAX_LINES
        slide.weight += 1

    def add_explanation(self, cell: Mapping[str, Any]) -> None:
        slide, points = self.slides[-1], []
        for block in _paragraphs(source_of(cell)):
            if _DISPLAY.search(block):
                self._slide(_height(block)).show(text_cell(block, cell))
            else:
                slide.notes.append(block)
                points.append(_key_points(block))
        if text := "\n\n".join(filter(None, points)):
            if slide.lines + _height(text) > _MAX_LINES:
                slide = self._slide(_height(text))
            slide.show(text_cell(text, cell), is_fragment=True)

    def finish(self) -> list[Slide]:
        self.flush()
        self.slides[-1].notes += self._notes
        return self.slides


def slides_of(lesson: Lesson, document: Mapping[str, Any]) -> list[Slide]:
    """Return the slides of a chapter. Its code cells keep their IDs, so the tutor knows them."""
    builder = _Builder(lesson)
    steps = {step.id: step for step in lesson.steps}
    parts = {part.id: part for part in lesson.parts}
    uses_seed = any(re.search(r"\bseed\b", step.source) for step in lesson.steps)
    for original in read_chapter_marks(document)["cells"]:
        if is_for_instructors(original):
            builder.add_note(original)
            continue
        [cell] = public_document({"cells": [original]})["cells"]
        tags, cell_id = cell["metadata"].get("tags", ()), cell.get("id")
        if "explanation" in tags:
            builder.add_explanation(cell)
        elif cell["cell_type"] == "markdown":
            builder.add_text(cell)
        elif cell_id in parts:
            builder.add_part(cell, parts[cell_id])
        elif cell_id in steps:
            builder.add_step(cell, steps[cell_id])
        elif cell_id in lesson.whys:
            builder.add_why(lesson.whys[cell_id])
        elif "parameters" in tags and uses_seed:
            builder.slides[-1].show(_collapsed(cell))
    return builder.finish()
