"""A part of the learner's version, run in JupyterLab and written as Markdown for a git host.

Git hosts run no scripts and remove styles, so outputs become plain text and views become pictures.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import nbformat
from nbconvert.filters import strip_ansi

from labkit.lessons.outline.lesson import Step, read_lesson
from labkit.lessons.tutor.questions import read_question
from labkit.lessons.tutor.why_question import why_html
from labkit.records.course.files import chapter_document
from tests.browser.lessons.test_tutor_display import RUN
from tests.support.browser.workbench import NOTEBOOK, Workbench, save_picture

INTRODUCTION = """<!-- Written by tests/browser/screenshots.py. To change it, edit the chapter. -->

# {part.title}

> A sample of [the labkit course](../../README.md#the-course): part {part.number} of chapter
> *{lesson.title}*, with the outputs of a real run. In JupyterLab it takes about {part.minutes}
> minutes: you run the cells, the views are live, and the lab checks what you type for `____`."""
INLINE_VIEW = ".jp-Cell.jp-mod-active .jp-OutputArea section"
DOCKED_VIEW = ".lk-dock section"


def fenced(text: str, language: str) -> str:
    lines = [line.rstrip() for line in text.strip("\n").splitlines()]
    return "\n".join([f"```{language}", *lines, "```"])


def quoted(text: str) -> str:
    return "\n".join(f"> {line}".rstrip() for line in text.splitlines())


class SamplePage:
    def __init__(self, workbench: Workbench, target: Path) -> None:
        self.workbench = workbench
        self.page = workbench.page
        self.target = target
        self.picture_count = 0

    def write(self, chapter: str, part_number: int) -> None:
        lesson = read_lesson(chapter, chapter_document(chapter))
        part = lesson.parts[part_number - 1]
        steps = {step.id: step for step in lesson.steps if step.part == part_number}
        (path,) = self.workbench.lab.folder.glob(f"notebooks/{chapter}-*.ipynb")
        cells = nbformat.read(path, as_version=4).cells
        indexes = [index for index, cell in enumerate(cells) if cell.id in (part.id, *steps)]

        # A docked view gets half of the window, and needs as much room as a view in a cell.
        docks = any("--dock" in step.source for step in steps.values())
        self.page.set_viewport_size({"width": 1900 if docks else 1400, "height": 1000})
        self.workbench.open(f"notebooks/{path.name}")
        blocks = [INTRODUCTION.format(lesson=lesson, part=part)]
        for index in range(indexes[0], indexes[-1] + 1):
            cell = cells[index]
            if cell.cell_type == "markdown":
                blocks.append(re.sub(r"(?m)^###", "##", cell.source))
            elif cell.id in steps:
                blocks += self.step_blocks(index, steps[cell.id])
            elif cell.id in lesson.whys:
                blocks.append(why_html(lesson.whys[cell.id]))
            else:
                self.run(index, cell.source)
        blocks.append("---\n\nTo run this part yourself, [install labkit](../../README.md).\n")
        text = "\n\n".join(blocks).replace("](diagrams/", "](../../notebooks/diagrams/")
        self.workbench.assert_anonymous(text)
        self.target.write_text(text, encoding="utf-8")

    def run(self, index: int, source: str) -> list[dict[str, Any]]:
        self.page.evaluate(RUN, [index, source])
        outputs = self.page.evaluate(f"{NOTEBOOK}.widgets[{index}].model.toJSON().outputs")
        assert not [output for output in outputs if output["output_type"] == "error"]
        return outputs

    def step_blocks(self, index: int, step: Step) -> Iterator[str]:
        """Run a step. What answers its question or fills its gap is folded away."""
        results = list(self.output_blocks(self.run(index, step.source)))
        if step.question:
            question = read_question(step.question)
            yield f"**Predict:** {question.question}"
            yield "\n".join(f"- {choice}" for choice in question.choices)
            if self.page.locator(DOCKED_VIEW).count():
                results.append(self.picture(DOCKED_VIEW, "The docked view after this experiment"))
        yield fenced(step.shown, "ipython")
        if step.gap:
            assert "✓ Correct" in "".join(results), results
            results.insert(0, fenced(step.source, "ipython"))
        if step.gap or step.question:
            summary = "Show a solution" if step.gap else "Show the result"
            yield f'<details markdown="1"><summary>{summary}</summary>'
            results.append("</details>")
        yield from results

    def output_blocks(self, outputs: list[dict[str, Any]]) -> Iterator[str]:
        """Yield what the commands printed, and then the views and what the tutor added."""
        printed, additions = "", []
        for output in outputs:
            data = output.get("data", {})
            text = strip_ansi(output.get("text") or data.get("text/plain", ""))
            if "text/markdown" in data:
                if "#cell-id=" not in data["text/markdown"]:  # the other parts are not on this page
                    additions.append(data["text/markdown"])
            elif "image/svg+xml" in data:
                is_docked = "dock" in output["metadata"].get("labkit", {})
                selector = DOCKED_VIEW if is_docked else INLINE_VIEW
                additions.append(self.picture(selector, text.splitlines()[0]))
            elif text.startswith(("✓", "Result:")):
                verdict, *checks = text.splitlines()
                additions.append("<br>\n".join([f"**{verdict}**", *map(str.strip, checks)]))
            elif text.startswith("try next:"):
                additions.append(text)
            else:
                printed += text
        if printed:
            yield quoted(fenced(printed, "text"))  # the bar tells an output from a command
        yield from additions

    def picture(self, selector: str, description: str) -> str:
        self.picture_count += 1
        name = f"{self.target.stem}-{self.picture_count}.png"
        self.page.locator(selector).first.scroll_into_view_if_needed()
        self.page.locator(f"{selector} svg").first.wait_for()
        self.workbench.settle()
        save_picture(self.workbench.shoot(selector, name), self.target.with_name(name))
        return f"![{description}]({name})"
