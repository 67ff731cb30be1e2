"""A chapter's notebook, read as a lesson: parts, steps, questions, gaps.

The notebook in the repository holds everything, in reading order, so that it runs from top to
bottom and can be read anywhere. Marks on its cells say what a learner gets to see only later:

    %%ask                         a question and its choices
    (the experiment)              an ordinary cell
    %%outcome                     which choice came true, measured
    tag "explanation"             text that explains the outcome
    metadata labkit.gap           what is left out of this cell, and how to know that it is right
    # Task 01.2                   with a gap: the learner types everything below this line
    metadata labkit.expected      on %%outcome: the choice that the explanation describes
    metadata labkit.exit_status   the commands of this cell that are meant to fail, and their status
    metadata labkit.needs         the field of `docker info` without which those two do not hold
    tag "keep"                    what later parts need of this cell when they begin on their own
    labkit.part("01.2")           here a part begins; metadata labkit.minutes says how long it takes

A step, a question and a part are identified by the ID of their cell, which never changes.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from typing import Any

__all__ = ["BLANK", "Gap", "Lesson", "Part", "Step", "learners_form", "read_lesson", "source_of"]

BLANK = "____"
_PART = re.compile(r"""labkit\.(?:part|learn)\(["'](\d\d)\.(\d+)["']\)""")
_TASK = re.compile(r"^(# Task \d\d\.\w+).*\n?", re.MULTILINE)
_MARKUP = str.maketrans("", "", "`*")  # a title is shown as plain text in many places
_HEADING = re.compile(r"#{1,3} (?:\d+\. )?(.+)")
# A cell that is less similar than this is the learner's own, not one of the chapter's.
_SIMILAR = 0.72


@dataclass(frozen=True, slots=True)
class Gap:
    """A blank that the learner fills in. `holds` is a Python expression that verifies it.

    `mistakes` maps regular expressions for likely wrong answers to their explanations.
    """

    text: str
    holds: str
    nudge: str
    undo: str = ""
    mistakes: Mapping[str, str] = field(default_factory=dict, hash=False)

    def feedback(self, typed: str) -> str:
        """Return the explanation of the wrong answer `typed`, or else the general hint."""
        known = (text for pattern, text in self.mistakes.items() if re.search(pattern, typed))
        return next(known, self.nudge)


@dataclass(frozen=True, slots=True)
class Step:
    """One code cell that a learner runs, with what is shown after it."""

    id: str
    part: int
    source: str
    gap: Gap | None = None
    question: str = ""
    outcome: str = ""
    explanation: str = ""
    keep: bool = False
    may_fail: bool = False
    expected: str = ""
    exit_status: Mapping[str, int | list[int]] = field(default_factory=dict, hash=False)
    needs: str = ""
    question_id: str = ""

    @property
    def shown(self) -> str:
        """The cell's source as the learner sees it, with its gap blanked out."""
        if self.gap is None:
            return self.source
        if self.task and self.source.endswith(self.gap.text):
            return self.source.removesuffix(self.gap.text) + BLANK
        return self.source.replace(self.gap.text, BLANK, 1)

    @property
    def task(self) -> str:
        """The comment that identifies a task's cell, such as `# Task 15.2`, or ""."""
        return _task_label(self.source)

    def typed_in(self, text: str) -> str:
        """Return what the learner wrote in the gap, or all of `text` if the rest changed too."""
        before, _, after = self.shown.strip().partition(BLANK)
        return text.strip().removeprefix(before).removesuffix(after)

    def is_around(self, text: str) -> bool:
        """Return whether `text` is this cell with any text in its gap."""
        before, blank, after = self.shown.strip().partition(BLANK)
        long_enough = len(text) > len(before) + len(after)
        return bool(blank) and long_enough and text.startswith(before) and text.endswith(after)


def _task_label(source: str) -> str:
    match = _TASK.search(source)
    return match[1] if match else ""


def _most_similar(steps: Iterable[Step], text: str) -> Step | None:
    best, best_ratio = None, _SIMILAR
    match = SequenceMatcher(None, autojunk=False)
    match.set_seq2(text)
    for step in steps:
        match.set_seq1(step.source.strip())
        if match.real_quick_ratio() <= best_ratio or match.quick_ratio() <= best_ratio:
            continue
        if (ratio := match.ratio()) > best_ratio:
            best, best_ratio = step, ratio
    return best


@dataclass(frozen=True, slots=True)
class Part:
    """A section of a chapter that takes ten to fifteen minutes."""

    number: int
    title: str
    minutes: int
    id: str = ""


@dataclass(frozen=True, slots=True)
class Lesson:
    """A chapter: its number as two digits, its title, its parts and the steps in them."""

    number: str
    title: str
    parts: tuple[Part, ...]
    steps: tuple[Step, ...]

    def step_like(self, source: str) -> Step | None:
        """Return the step that matches a cell's source, allowing for small edits."""
        text = source.strip()
        task = _task_label(text)
        for step in self.steps:
            if (task and task == step.task) or text in (step.source.strip(), step.shown.strip()):
                return step
        # A wrong answer may make a cell resemble another step, whose explanation would be shown.
        around = [step for step in self.steps if step.is_around(text)]
        return _most_similar(around, text) or _most_similar(self.steps, text)

    def question_key(self, step: Step) -> str:
        """Return the key under which the prediction for `step` is stored."""
        return f"{self.number}/{step.question_id}"

    def kept_before(self, part: int) -> list[Step]:
        """Return the steps of earlier parts that `part` depends on."""
        return [step for step in self.steps if step.keep and step.part < part]


def source_of(cell: Mapping[str, Any]) -> str:
    """Return a cell's source; nbformat allows a list of lines or one string."""
    source = cell.get("source", "")
    return source if isinstance(source, str) else "".join(map(str, source))


def _tags(cell: Mapping[str, Any]) -> Sequence[str]:
    tags = cell.get("metadata", {}).get("tags", [])
    return tags if isinstance(tags, list) else []


def _labkit_metadata(cell: Mapping[str, Any]) -> Mapping[str, Any]:
    metadata = cell.get("metadata", {}).get("labkit", {})
    return metadata if isinstance(metadata, Mapping) else {}


def _is_outcome(cell: Mapping[str, Any]) -> bool:
    return cell.get("cell_type") == "code" and source_of(cell).startswith("%%outcome")


def _is_revealed_later(cell: Mapping[str, Any]) -> bool:
    return _is_outcome(cell) or "explanation" in _tags(cell)


def read_lesson(number: str, document: Mapping[str, Any]) -> Lesson:
    """Parse a notebook's JSON into a lesson. A chapter without part markers has no parts."""
    cells: list[Mapping[str, Any]] = list(document.get("cells", ()))
    parts: list[Part] = []
    steps: list[Step] = []
    title = heading = question = question_id = ""
    for index, cell in enumerate(cells):
        source = source_of(cell)
        if cell.get("cell_type") != "code":
            lines = map(_HEADING.match, source.splitlines())
            headings = [match[1].translate(_MARKUP) for match in lines if match]
            title = title or next(iter(headings), "")
            heading = headings[-1] if headings else heading
            continue
        if source.startswith("%%ask"):
            question, question_id = source, str(cell.get("id", ""))
            continue
        if _is_outcome(cell) or "parameters" in _tags(cell):
            continue
        if part_match := _PART.search(source):
            minutes = int(_labkit_metadata(cell).get("minutes", 15))
            parts.append(Part(int(part_match[2]), heading, minutes, str(cell.get("id", ""))))
            continue
        steps.append(_step(cell, cells[index + 1 :], len(parts), question, question_id))
        question = question_id = ""
    return Lesson(number, title, tuple(parts), tuple(steps))


def _step(
    cell: Mapping[str, Any],
    following: Iterable[Mapping[str, Any]],
    part: int,
    question: str,
    question_id: str,
) -> Step:
    outcome, expected, explanation = "", "", []
    for later in following:
        if not _is_revealed_later(later):
            break
        if _is_outcome(later):
            outcome = source_of(later).partition("\n")[2]
            expected = _labkit_metadata(later).get("expected", "")
        else:
            explanation.append(source_of(later))
    gap = _labkit_metadata(cell).get("gap")
    if isinstance(gap, Mapping) and (label := _TASK.search(source_of(cell))):
        gap = {"text": source_of(cell)[label.end() :], **gap}
    return Step(
        str(cell.get("id", "")),
        part,
        source_of(cell),
        Gap(**gap) if isinstance(gap, Mapping) else None,
        question,
        outcome,
        "\n\n".join(explanation),
        "keep" in _tags(cell),
        "raises-exception" in _tags(cell),
        expected,
        _labkit_metadata(cell).get("exit_status", {}),
        _labkit_metadata(cell).get("needs", ""),
        question_id,
    )


def learners_form(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the learner's version of a notebook, without outcomes and explanations."""
    lesson = read_lesson("", document)
    uses_seed = any("seed" in step.source for step in lesson.steps)
    by_id = {step.id: step for step in lesson.steps}
    cells = []
    for cell in document["cells"]:
        original_metadata = cell.get("metadata", {})
        # The grader needs an exercise's cells unchanged.
        is_seed = "parameters" in _tags(cell) and "nbgrader" not in original_metadata
        if _is_revealed_later(cell) or (is_seed and not uses_seed):
            continue
        if not lesson.parts:
            cells.append(cell)
            continue
        metadata = {
            key: value for key, value in original_metadata.items() if key not in ("labkit", "tags")
        }
        changed = {**cell, "metadata": metadata}
        if cell.get("cell_type") == "code":
            source = source_of(cell)
            if source.startswith("%%ask"):  # the widget shows the question
                metadata["jupyter"] = {"source_hidden": True}
            step = by_id.get(str(cell.get("id")))
            changed["source"] = (
                step.shown if step else source.replace("labkit.part(", "labkit.learn(")
            )
        cells.append(changed)
    return {**document, "cells": cells}
