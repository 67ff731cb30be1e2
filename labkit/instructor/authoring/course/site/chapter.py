"""A chapter's cells as Markdown, with the outputs and the views of its run."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping, Sequence
from html import escape
from typing import Any

from labkit.base.output.sanitize import strip_ansi
from labkit.base.types import JsonDict
from labkit.instructor.authoring.course.site.figures import Figures
from labkit.instructor.authoring.course.site.pages import Pages
from labkit.instructor.authoring.course.site.questions import part_anchor
from labkit.instructor.authoring.course.site.recorder import WIDGET
from labkit.instructor.authoring.course.site.run import Run
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.outline.question import question_before
from labkit.lessons.tutor.predictions import Outcome
from labkit.lessons.tutor.why_question import why_html
from labkit.records.course.markup import source_of, tags_of
from labkit.records.course.pictures import source_with_pictures
from labkit.views.common.output import NEEDS_TERMINAL
from labkit.views.common.style import CSS, as_code

Cell = Mapping[str, Any]
RUN_IT = "run-it-for-real"
"""The anchor of a page's last section."""
_TRY_IN_LAB = (
    f'<p class="aside">A recording cannot do what this text invites you to try. '
    f'For that, <a href="#{RUN_IT}">run the chapter for real</a>.</p>'
)
_ACT_BELOW = (
    '<p class="aside">This page cannot run the cell. '
    "Act in the view below it, which then plays a recording.</p>"
)
_NO_TERMINAL = '<p class="aside">In the lab, a terminal opens here. It was not recorded.</p>'
_HEADING = re.compile(r"(?m)^#{1,3} ")
_LAST_SECTION = re.compile(r"(?s:.*\n)?## .*")
"""A text up to the end of its last heading with `##`."""
_LATER_HEADING = re.compile(r"\n(?=#{2,} )")
_PREDICTION_NOTES = {
    "open": "Predict first, and then see what happened.",
    "chosen": "Now see what happened, below.",
}
_PHONE_COLUMNS, _MAX_LINES = 35, 18
_LAB_LINK = re.compile(r"<a href='[^']*'[^>]*>(.*?)</a>")
# The page came from a container. It may load nothing, and the sandbox stops its scripts and links.
_PAGE_HEAD = (
    '<meta http-equiv="Content-Security-Policy" '
    """content="default-src 'none'; style-src 'unsafe-inline'"><base target="_blank">"""
)


def code_block(source: str) -> str:
    """Return a cell's source as a block of Markdown."""
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", source))])
    return f"{fence}ipython\n{source}\n{fence}"


def _question_html(fallback: str, **traits: object) -> str:
    """Return a question for site.js, which draws the lab's widget with these traits."""
    return f'<div class="question" data-question="{escape(json.dumps(traits))}">{fallback}</div>'


class ChapterText:
    """The writer of one chapter's cells. Without a run, they have no outputs."""

    def __init__(self, pages: Pages, lesson: Lesson, run: Run | None) -> None:
        self._embed = pages.embed
        self._lesson = lesson
        self._run = run or Run("")
        self.figures = Figures(pages, self._run, lesson.number, "notebooks", lesson.steps)
        self._steps = {step.id: step for step in lesson.steps}
        self._asked = {step.question_id: step for step in lesson.steps if step.question}
        self._parts = {part.id: part for part in lesson.parts}

    def markdown(self, cells: Sequence[Cell]) -> str:
        """Return these cells. What answers a question or fills a gap is folded away.

        The answer to a diagnosis lasts until the next heading, because the repair gives it away.
        """
        blocks: list[str] = []
        is_folded = is_in_diagnosis = False
        for cell in self._with_anchors(cells):
            if is_folded and not self._is_answer(cell):
                blocks.append(self._embed("</details>"))
                is_folded = False
            if is_in_diagnosis and self._begins_section(cell):
                blocks.append(self._embed("</details>"))
                is_in_diagnosis = False
            step = self._steps.get(cell.get("id", ""))
            if step is None:
                blocks += self._other_cell(cell)
                continue
            blocks += self._step(step)
            if step.gap and step.is_diagnosis and not is_in_diagnosis:
                is_in_diagnosis = True
            else:
                is_folded = bool(self._fold_title(step))
        blocks += [self._embed("</details>")] * (is_folded + is_in_diagnosis)
        return "\n\n".join(blocks)

    def _with_anchors(self, cells: Sequence[Cell]) -> list[Cell]:
        """Give each part its anchor, at the end of the heading above it."""
        result, above = list(cells), None
        for index, cell in enumerate(cells):
            if cell["cell_type"] == "markdown" and _LAST_SECTION.match(source_of(cell)):
                above = index
            elif (part := self._parts.get(cell.get("id", ""))) and above is not None:
                anchor = f'\\g<0> <span id="{part_anchor(part.number)}"></span>'
                source = _LAST_SECTION.sub(anchor, source_of(cells[above]), count=1)
                result[above], above = {**cells[above], "source": source}, None
        return result

    def _begins_section(self, cell: Cell) -> bool:
        if cell["cell_type"] == "markdown":
            return not self._is_answer(cell) and bool(_HEADING.search(source_of(cell)))
        return cell.get("id") in self._parts

    def _is_answer(self, cell: Cell) -> bool:
        """Return whether a cell may name the result of the step above it."""
        is_why = cell.get("id") in self._lesson.whys
        return is_why or "explanation" in tags_of(cell) or source_of(cell).startswith("%%outcome")

    def _other_cell(self, cell: Cell) -> list[str]:
        cell_id = cell.get("id", "")
        if cell["cell_type"] == "markdown":
            text = source_with_pictures(cell)
            if "try-in-lab" not in tags_of(cell):
                return [text]
            invitation, *next_section = _LATER_HEADING.split(text, maxsplit=1)
            return [invitation, self._embed(_TRY_IN_LAB), *next_section]
        if cell["cell_type"] != "code" or "parameters" in tags_of(cell):
            return []
        if part := self._parts.get(cell_id):  # as students see it; its other code prepares the lab
            call = f'import labkit; labkit.learn("{self._lesson.number}.{part.number}")'
            note = [f"**Other engines.** {part.other_engines}"] if part.other_engines else []
            return [*note, code_block(call)]
        if why := self._lesson.whys.get(cell_id):
            traits = {"question": why.question, "choices": why.choices, "verdicts": why.verdicts}
            return [self._embed(_question_html(why_html(why), **traits))]
        if step := self._asked.get(cell_id):
            return [self._embed(self._prediction(step))]
        if source_of(cell).startswith("%%outcome"):
            return self._outputs(cell_id)
        return [code_block(source_of(cell)), *self._outputs(cell_id)]

    def _prediction(self, step: Step) -> str:
        _, question, choices, _ = question_before(self._lesson, step)
        items = "".join(f"<li>{as_code(choice)}</li>" for choice in choices)
        fallback = f"<p><strong>Predict:</strong> {as_code(question)}</p><ul>{items}</ul>"
        return _question_html(
            fallback, id=step.id, question=question, choices=choices, notes=_PREDICTION_NOTES
        )

    def _fold_title(self, step: Step) -> str:
        if step.gap:
            return "You can type only in the lab. Think of your answer, then show ours"
        if step.question or (step.actions and step.id in self.figures.after_cell):
            return "Show what happened"
        return ""

    def _step(self, step: Step) -> list[str]:
        figure = self.figures.after_cell.get(step.id, "")
        blocks = [code_block(step.shown)]
        if step.actions and figure:  # it opens before the action, so it gives nothing away
            blocks.insert(0, self._embed(_ACT_BELOW))
            blocks.append(self._embed(f'<div class="action">{figure}</div>'))
        if title := self._fold_title(step):
            blocks.append(self._embed(f'<details class="answer"><summary>{title}</summary>'))
        if step.gap:
            blocks.append(code_block(step.source))
        blocks += self._outputs(step.id)
        if figure and not step.actions:
            blocks.append(self._embed(figure))
        if step.question and (verdicts := self._verdicts(step)):
            blocks.append(self._embed(verdicts))
        return blocks

    def _outputs(self, cell_id: str) -> list[str]:
        blocks = []
        for output in self._run.outputs.get(cell_id, []):
            data = output.get("data", {})
            if data.get("text/plain", "").startswith(NEEDS_TERMINAL):
                blocks.append(_NO_TERMINAL)  # the rest tells how to reach a lab that is gone
                break
            widget = data.get(WIDGET, {}).get("model_id", "")
            if not _outcome_in(output):
                blocks.append(self.figures.of_widget.get(widget) or output_html(output))
        return [self._embed(html) for html in blocks if html]

    def _verdicts(self, step: Step) -> str:
        """Return the lab's verdict on each possible prediction. site.js shows the reader's."""
        outputs = self._run.outputs.get(step.id, []) + self._run.outputs.get(step.outcome_id, [])
        happened = next(filter(None, map(_outcome_in, outputs)), "")
        if not happened:
            usual = f"The usual result is: {as_code(step.expected)}."
            return f'<p class="aside">{usual}</p>' if step.expected else ""
        verdicts = [f'<div data-choice="">{Outcome(None, happened)._repr_html_()}</div>']
        for choice in question_before(self._lesson, step).choices:
            verdict = Outcome(choice, happened)._repr_html_()
            verdicts.append(f'<div data-choice="{escape(choice)}" hidden>{verdict}</div>')
        attributes = f'data-verdicts="{escape(step.id)}" role="status" data-search-exclude'
        return f"<div {attributes}>{''.join(verdicts)}</div>"


def _outcome_in(output: Mapping[str, Any]) -> str:
    """Return the choice that came true, if this output is the tutor's verdict on a prediction."""
    return str(output.get("metadata", {}).get("labkit", {}).get("outcome", ""))


def output_html(output: JsonDict) -> str:
    """Return an output's richest form, or "" if it is empty."""
    data = output.get("data", {})
    text = escape(strip_ansi(output.get("text") or data.get("text/plain", "")).rstrip())
    description = " ".join(text.split())
    if "image/svg+xml" in data:
        # In an <img>, the drawing's style sheet cannot affect the page.
        image = base64.b64encode(data["image/svg+xml"].encode()).decode()
        html = f'<img src="data:image/svg+xml;base64,{image}" alt="{description}">'
    elif "image/png" in data:
        html = f'<img src="data:image/png;base64,{data["image/png"].strip()}" alt="{description}">'
    elif "text/html" in data:
        html = data["text/html"].replace(f"<style>{CSS}</style>", "")  # the site has it once
    else:
        may_scroll = text.count("\n") + len(text) // _PHONE_COLUMNS > _MAX_LINES
        focus = ' tabindex="0"' if may_scroll else ""  # so that the keyboard can scroll it
        html = f"<pre{focus}>{text}</pre>" if text else ""
    if "page" in output:
        html = _LAB_LINK.sub(r"\1", html) + _opened_page(output["page"])
    return html and f'<div class="output" data-search-exclude>{html}</div>'


def _opened_page(page: str) -> str:
    if not page:
        return '<p class="aside">This address existed only in the lab.</p>'
    return (
        '<p class="aside">This address existed only in the lab. Its page was:</p>'
        '<iframe class="opened" sandbox title="The recorded page" '
        f'srcdoc="{escape(_PAGE_HEAD + page)}"></iframe>'
    )
