"""A chapter's notebook, read as a lesson: parts, steps, questions, gaps.

The notebook in the repository holds everything, in reading order, so that it runs from top to
bottom and can be read anywhere. Marks on its cells say what a learner gets to see only later:

    %%ask                         a question and its choices
    (the experiment)              an ordinary cell
    tag "explanation"             text that explains the outcome
    %%why                         a question on the cause, after its evidence (why.py)
    tag "diagnosis"               from this text to the next heading, the learner finds a cause
    tag "keep"                    what later parts need of this cell when they begin on their own
    tag "resume"                  what a new kernel runs again, such as the definition of a class
    labkit.part("01.2")           here a part begins; the cell's other code runs unseen
    #| KEY: VALUE                 tasks, gaps, expected failures and needs (markup.py)

A step, a question and a part are identified by the ID of their cell, which never changes.
Requirements, waits and outcomes come from the checks file (chapter_checks.py).

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.why import WHY, Why, parse_why, shuffled
from labkit.records.course.markup import (
    BLANK,
    DIAGNOSIS_TAG,
    PART_CALL,
    headings_of,
    marks_of,
    read_marks,
    source_of,
    tags_of,
)
from labkit.records.course.pictures import source_with_pictures
from labkit.records.course.upgrade_marks import upgrade_marks
from labkit.records.course.writefile_cell import parse_writefile

if TYPE_CHECKING:
    from labkit.lessons.checks.checks import Check


_WORKDIR = re.compile(r"^[^#\n]*\bworkdir\(\)", re.MULTILINE)
_WHY_PREVIEW = "**Why?** *After the experiment above, run this cell to see a question about it.*"
"""The question itself would give away the experiment's result."""


@dataclass(frozen=True, slots=True)
class WrongAnswer:
    """An answer for tests, and the title of the requirement that refuses it, or "" if it fails."""

    typed: str
    unmet: str = ""


@dataclass(frozen=True, slots=True)
class Gap:
    """A blank that the learner fills in.

    `checks` are what a right answer achieves, and `nudge` is the general hint. `mistakes` maps
    regular expressions for likely wrong answers to their explanations.
    """

    text: str
    nudge: str = ""
    mistakes: Mapping[str, str] = field(default_factory=dict, hash=False)
    checks: tuple[Check, ...] = ()
    undo_actions: tuple[str | Callable[[Any], str | None], ...] = ()
    right: tuple[str, ...] = ()
    wrong: tuple[WrongAnswer, ...] = ()

    @property
    def takes_time(self) -> bool:
        """Whether a right answer takes effect only after a while, which later cells rely on."""
        return any(check.wait_s for check in self.checks)

    def explain(self, typed: str) -> str:
        """Return the explanation of the wrong answer `typed`, or "" if it is no known mistake."""
        known = (text for pattern, text in self.mistakes.items() if re.search(pattern, typed))
        return next(known, "")


@dataclass(frozen=True, slots=True)
class Wait:
    """A wait for `subject`: until a line of `command`'s output matches, or `count` lines do.

    `when` is `before` or `after` the cell, or `line`: before its first line that contains `line`.
    The wait ends at once if `container` has exited, and shows its log.
    """

    subject: str
    command: str
    until: str
    count: int | None = None
    timeout_s: float = 60
    when: str = "before"
    line: str = ""
    container: str = ""

    def before_line(self, text: str) -> Wait:
        """Return this wait, moved to before the cell's first line that contains `text`."""
        return replace(self, when="line", line=text)

    def after_cell(self) -> Wait:
        """Return this wait, moved to after the cell."""
        return replace(self, when="after")


@dataclass(frozen=True, slots=True)
class Premise:
    """A condition on the lab that a step assumes, and that a learner's experiment can break.

    `need` completes the sentence "This step needs …". `holds` receives an `Attempt`, and must be
    true as soon as the step above has finished; use a `Wait` for what takes time.
    """

    need: str
    holds: Callable[[Any], object]


@dataclass(frozen=True, slots=True)
class Step:
    """One code cell that a learner runs, with what is shown after it.

    `needs` is separated by spaces, and includes the needs of the step's part.
    """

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
    outcome_id: str = ""
    waits: tuple[Wait, ...] = ()
    read_outcome: Callable[[Any], str | None] | None = None
    name: str = ""
    resumes: bool = False
    actions: tuple[str, ...] = ()
    """The patterns of the commands that the learner may run in a view instead."""
    why: Why | None = None
    """The why question that follows this step."""
    is_diagnosis: bool = False
    """Whether it stands in a section in which the learner is to find a cause."""
    premises: tuple[Premise, ...] = ()
    invites_experiments: bool = False
    """Whether the text below it asks the learner to break something of their choice in a view."""
    task: str = ""
    """What the checks file and messages call a task, such as `Task 15.2`."""
    caption: str = ""
    """The comment above a task's answer, in the author's words."""
    edited_file: str = ""
    """The file that the learner changes in the editor, as a part of the task."""
    choice_names: Mapping[str, list[str]] = field(default_factory=dict, hash=False)
    """The names that the author gave the question's choices, by their words."""

    @property
    def title(self) -> str:
        """The step as messages name it: by its label, its goal, its file or its first line."""
        checks = self.gap.checks if self.gap else ()
        # A valid file is only a precondition.
        goals = [check.title for check in checks if " is valid" not in check.title]
        return self.title_with(goals[0] if goals else "")

    def title_with(self, goal: str) -> str:
        """Return the title, with `goal` as the requirement that names an unlabelled gap."""
        if self.task:
            return self.task.lower()
        written = parse_writefile(self.shown)
        if self.gap is None:
            lines = _code_lines(self.source) or [""]
            return f"the cell that writes `{written.name}`" if written else f"`{lines[0].strip()}`"
        step = f"the step “{goal}”" if goal else "the step with the gap"
        return f"{step} in `{written.name}`" if written else step

    @property
    def shown(self) -> str:
        """The cell's source as the learner sees it, with its gap blanked out."""
        if self.gap is None:
            return self.source
        if self.task and self.source.endswith(self.gap.text):
            return self.source.removesuffix(self.gap.text) + BLANK
        return self.source.replace(self.gap.text, BLANK, 1)

    @property
    def ends_chapter(self) -> bool:
        """Whether this is the cell that removes the chapter's objects."""
        return re.search(r"(?m)^%lab leave\b", self.source) is not None

    def is_task(self, text: str) -> bool:
        """Return whether `text` has this task's caption, up to a colon."""
        labels = [line.partition(":")[0].rstrip() for line in text.splitlines()]
        return bool(self.caption) and self.caption.partition(":")[0].rstrip() in labels

    def is_changed(self, text: str) -> bool:
        """Return whether `text` differs from this cell by more than comments and blank lines."""
        return _code_lines(text) != _code_lines(self.source)

    def unexpected(self, statuses: Iterable[tuple[str, int]]) -> list[tuple[str, int]]:
        """Return the commands whose exit status is not 0, or not the one that is marked."""

        def allowed(command: str) -> list[int]:
            marked = next((v for text, v in self.exit_status.items() if text in command), 0)
            return marked if isinstance(marked, list) else [marked]

        return [(command, status) for command, status in statuses if status not in allowed(command)]

    def typed_in(self, text: str) -> str:
        """Return what the learner wrote in the gap, or all of `text` if the rest changed too."""
        before, _, after = self.shown.strip().partition(BLANK)
        return text.strip().removeprefix(before).removesuffix(after)

    def is_around(self, text: str) -> bool:
        """Return whether `text` is this cell with any text in its gap."""
        before, blank, after = self.shown.strip().partition(BLANK)
        if PART_CALL.search(text):  # otherwise a cell that is all gap would match it
            return False
        long_enough = len(text) > len(before) + len(after)
        return bool(blank) and long_enough and text.startswith(before) and text.endswith(after)


def _code_lines(source: str) -> list[str]:
    lines = (line.rstrip() for line in source.strip().splitlines())
    return [line for line in lines if line and not line.lstrip().startswith("# ")]


def without_opening_comment(source: str) -> str:
    """Remove the comments above a cell magic or a lone command, which must come first."""
    if comments := re.match(r"(\s*#.*\n)+\s*", source):
        code = source[comments.end() :]
        if code.startswith("%%") or len(code.strip().splitlines()) == 1:
            return code
    return source


@dataclass(frozen=True, slots=True)
class Part:
    """A section of a chapter for one sitting."""

    number: int
    title: str
    minutes: int
    id: str = ""
    needs: str = ""
    preamble: str = ""
    """The other code in the part's first cell, such as imports."""
    names: Mapping[str, Any] = field(default_factory=dict, hash=False)
    pulls: tuple[str, ...] = ()
    is_optional: bool = False
    other_engines: str = ""
    """In the first part: what of the chapter works on an engine besides the lab's."""
    answers: Mapping[str, list[str]] = field(default_factory=dict, hash=False)
    """The questions that people search for and that this part answers, each with its drills."""


@dataclass(frozen=True, slots=True)
class Lesson:
    """A chapter: its number as two digits, its title, its parts and the steps in them."""

    number: str
    title: str
    parts: tuple[Part, ...]
    steps: tuple[Step, ...]
    retired: frozenset[str] = frozenset()
    """The IDs of cells that were released and then deleted."""

    @property
    def required_parts(self) -> tuple[Part, ...]:
        """The parts that finish the chapter: those that are not optional, or else all."""
        return tuple(part for part in self.parts if not part.is_optional) or self.parts

    def calls_workdir(self, part: int, steps: int) -> bool:
        """Return whether the first `steps` steps or the parts up to `part` call `workdir()`."""
        sources = [earlier.preamble for earlier in self.parts[:part]]
        sources += [step.source for step in self.steps[:steps]]
        return any(_WORKDIR.search(source) for source in sources)

    def needs_workdir(self, step: Step) -> bool:
        """Return whether `step` starts in the chapter's work directory."""
        return not step.ends_chapter and self.calls_workdir(step.part, self.steps.index(step))

    def question_key(self, step: Step) -> str:
        """Return the key under which the prediction for `step` is stored."""
        return f"{self.number}/{step.question_id}"

    def why_key(self, why: Why) -> str:
        """Return the key under which the answer to a why question is stored."""
        return f"{self.number}/{why.id}"

    @property
    def whys(self) -> dict[str, Why]:
        """The why questions, by the IDs of their cells."""
        return {step.why.id: step.why for step in self.steps if step.why}

    def kept_before(self, part: int) -> list[Step]:
        """Return the steps of earlier parts that `part` depends on."""
        return [step for step in self.steps if step.keep and step.part < part]


def _is_outcome(cell: Mapping[str, Any]) -> bool:
    return cell.get("cell_type") == "code" and source_of(cell).startswith("%%outcome")


def _is_revealed_later(cell: Mapping[str, Any]) -> bool:
    return _is_outcome(cell) or "explanation" in tags_of(cell)


def read_chapter_marks(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a chapter of any release with its marks as metadata. Raises InvalidParameter."""
    return read_marks(upgrade_marks(document))


def read_lesson(number: str, document: Mapping[str, Any]) -> Lesson:
    """Parse a notebook's JSON into a lesson. A chapter without part markers has no parts."""
    cells: list[Mapping[str, Any]] = read_chapter_marks(document)["cells"]
    parts: list[Part] = []
    steps: list[Step] = []
    title = heading = question = question_id = question_needs = expected = ""
    is_diagnosis, choice_names = False, {}
    for index, cell in enumerate(cells):
        source = source_of(cell)
        if cell.get("cell_type") != "code":
            headings = headings_of(cell)
            title = title or next(iter(headings), "")
            heading = headings[-1] if headings else heading
            is_diagnosis = DIAGNOSIS_TAG in tags_of(cell) or (is_diagnosis and not headings)
            continue
        if source.startswith("%%ask"):
            question_id = str(cell.get("id", ""))
            is_ordered = marks_of(cell).get("ordered")
            question = source if is_ordered else _shuffled(source, question_id)
            question_needs = _needs(cell)
            expected = marks_of(cell).get("expected", "")
            choice_names = marks_of(cell).get("choices", {})
            continue
        if source.startswith(WHY):
            if "id" in marks_of(cell):  # a learner's copy has only the wording
                continue
            if not steps or steps[-1].part != len(parts) or steps[-1].why:
                raise InvalidParameter(
                    f"cell {index + 1}: this {WHY} has no experiment of its own above it",
                    hint="move it below a code cell of its part that shows the evidence",
                )
            steps[-1] = replace(steps[-1], why=_why(cell, parts[-1].needs if parts else ""))
            continue
        if _is_outcome(cell) or "parameters" in tags_of(cell):
            continue
        if part_match := PART_CALL.search(source):
            metadata = marks_of(cell)
            parts.append(
                Part(
                    int(part_match[2]),
                    heading,
                    int(metadata.get("minutes", 15)),
                    str(cell.get("id", "")),
                    _needs(cell),
                    PART_CALL.sub("None", source),
                    metadata.get("names", {}),
                    tuple(metadata.get("pulls", ())),
                    bool(metadata.get("optional")),
                    metadata.get("other engines", ""),
                    metadata.get("answers", {}),
                )
            )
            continue
        step = _step(cell, cells[index + 1 :], len(parts), question, question_id)
        part_needs = parts[-1].needs if parts and not step.ends_chapter else ""
        needs = f"{part_needs} {question_needs} {step.needs}".strip()
        step = replace(step, needs=needs, expected=step.expected or expected)
        steps.append(replace(step, is_diagnosis=is_diagnosis, choice_names=choice_names))
        question = question_id = question_needs = expected = ""
        choice_names = {}
    return Lesson(number, title, tuple(parts), tuple(steps))


def part_places(cells: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the argument, such as "07.2", of each cell that starts a part."""
    matches = (PART_CALL.search(source_of(cell)) for cell in cells if cell["cell_type"] == "code")
    return [f"{match[1]}.{match[2]}" for match in matches if match]


def chapter_number(document: Mapping[str, Any]) -> str:
    """Return the number of the chapter whose parts a notebook starts, or "" for any other."""
    places = part_places(document["cells"])
    return places[0].partition(".")[0] if places else ""


def _shuffled(question: str, question_id: str) -> str:
    """Return a question with its choices in an order that depends on its ID, not on its author."""
    lines = question.strip().splitlines()
    choices = shuffled((line for line in lines if line.startswith("- ")), question_id)
    return "\n".join([*(line for line in lines if line not in choices), *choices])


def _why(cell: Mapping[str, Any], part_needs: str) -> Why:
    return parse_why(
        source_of(cell),
        str(cell.get("id", "")),
        needs=f"{part_needs} {_needs(cell)}".strip(),
        is_ordered=bool(marks_of(cell).get("ordered")),
        names=marks_of(cell).get("choices", {}),
    )


def _needs(cell: Mapping[str, Any]) -> str:
    needs = marks_of(cell).get("needs", "")
    return needs if isinstance(needs, str) else " ".join(needs)


def _step(
    cell: Mapping[str, Any],
    following: Iterable[Mapping[str, Any]],
    part: int,
    question: str,
    question_id: str,
) -> Step:
    outcome, outcome_id, expected, explanation = "", "", "", []
    for later in following:
        if not _is_revealed_later(later):
            break
        if _is_outcome(later):
            outcome = source_of(later).partition("\n")[2]
            outcome_id = str(later.get("id", ""))
            expected = marks_of(later).get("expected", "")
        else:
            explanation.append(source_with_pictures(later))
    gap, task = marks_of(cell).get("gap"), marks_of(cell).get("task")
    return Step(
        str(cell.get("id", "")),
        part,
        source_of(cell),
        Gap(gap["text"]) if isinstance(gap, Mapping) else None,
        question,
        outcome,
        "\n\n".join(explanation),
        "keep" in tags_of(cell),
        "raises-exception" in tags_of(cell),
        expected,
        marks_of(cell).get("exit_status", {}),
        _needs(cell),
        question_id,
        outcome_id,
        name=marks_of(cell).get("name", ""),
        resumes="resume" in tags_of(cell),
        actions=tuple(marks_of(cell).get("actions", ())),
        task=f"Task {task}" if task else "",
        caption=marks_of(cell).get("caption", ""),
        edited_file=marks_of(cell).get("edit", ""),
    )


def _question_preview(question: str) -> dict[str, Any]:
    """Return the output that shows a question until its cell, whose source is hidden, has run."""
    lines = question.strip().splitlines()[1:]
    choices = [line for line in lines if line.startswith("- ")]
    wording = " ".join(line for line in lines if line not in choices)
    # Below the choices, an instruction to run something would seem to mean the experiment.
    how = "*Click this question and press Shift+Enter to choose your answer.*"
    return _text_output("\n".join([how, "", f"**Predict:** {wording}", "", *choices]))


def _text_output(text: str) -> dict[str, Any]:
    data = {"text/markdown": text, "text/plain": text}
    return {"output_type": "display_data", "data": data, "metadata": {}}


def learners_form(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the learner's version of a notebook, without outcomes and explanations."""
    lesson = read_lesson("", document)
    uses_seed = any(re.search(r"\bseed\b", step.source) for step in lesson.steps)
    if lesson.parts:
        document = read_chapter_marks(document)
    # Nothing reads this mark, but a copy that lost it would be reported to its learner as updated.
    has_lab_mark = any("lab" in marks_of(cell) for cell in document["cells"])
    by_id = {step.id: step for step in lesson.steps}
    questions = {step.question_id: step.question for step in lesson.steps if step.question}
    cells = []
    for cell in document["cells"]:
        original_metadata = cell.get("metadata", {})
        # The grader needs an exercise's cells unchanged.
        is_seed = "parameters" in tags_of(cell) and "nbgrader" not in original_metadata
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
            metadata["labkit"] = {"id": cell.get("id")}  # VS Code sends the metadata, not the ID
            step = by_id.get(str(cell.get("id")))
            changed["source"] = step.shown if step else source
            if part := PART_CALL.search(source):
                changed["source"] = f'import labkit; labkit.learn("{part[1]}.{part[2]}")'
                if has_lab_mark:
                    metadata["labkit"]["lab"] = "own"
            if source.startswith("%%ask"):
                metadata["jupyter"] = {"source_hidden": True}
                changed["source"] = questions.get(str(cell.get("id")), source)
                changed["outputs"] = [_question_preview(changed["source"])]
            elif why := lesson.whys.get(str(cell.get("id"))):
                metadata["jupyter"] = {"source_hidden": True}
                changed["source"] = why.shown
                changed["outputs"] = [_text_output(_WHY_PREVIEW)]
        cells.append(changed)
    return {**document, "cells": cells}
