"""Identification of the chapter's cell that a kernel is asked to run.

JupyterLab and Notebook 7 send the cell's ID from the notebook file. VS Code sends a URI of its
own and the cell's metadata, in which a learner's copy repeats the ID. papermill and nbclient send
nothing. Once one ID of the chapter has arrived, a cell with any other ID is the learner's own,
whatever its text. Until then, only the exact text counts.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from labkit.lessons.outline.lesson import Lesson, Step
from labkit.records.course.markup import without_marks


@dataclass(frozen=True, slots=True)
class ChapterCell:
    """A cell of the chapter: a step's code, or its prediction, outcome or why question."""

    role: Literal["step", "question", "outcome", "why"]
    step: Step


def _comparable(source: str) -> str:
    """Return a cell's text; for a question, without the order of its choices."""
    text = source.strip()
    return "\n".join(sorted(text.splitlines())) if text.startswith("%%ask") else text


class CellMatcher:
    """The identification of the cells that one kernel runs."""

    def __init__(self, lesson: Lesson) -> None:
        self.lesson = lesson
        self.position = -1
        """The index of the step that ran last."""
        self._has_ids = False
        self._aliases: dict[str, ChapterCell] = {}
        self._uris: dict[str, str] = {}
        """The first URI under which VS Code ran each cell since the part began, by cell ID."""

    def id_in_file(self, sent: str | None, metadata: Mapping[str, Any], source: str) -> str | None:
        """Return a cell's ID in the notebook file, given the ID that the front end has `sent`.

        Only VS Code's differs: it sends a URI, and the real ID is in the request's metadata.
        """
        ours = metadata.get("labkit")
        if not (sent and sent.startswith("vscode-notebook-cell:") and isinstance(ours, Mapping)):
            return sent
        cell_id, cells = str(ours.get("id")), self._cells()
        if any(part.id == cell_id for part in self.lesson.parts):
            self._uris.clear()
            return cell_id
        if cell_id not in cells:
            return sent
        if self._uris.setdefault(cell_id, sent) == sent:
            return cell_id
        # A pasted cell has a new URI and the old metadata, whether it was cut or copied.
        cell, texts = cells[cell_id]
        is_intact = _comparable(source) in texts or cell.step.is_around(source.strip())
        return cell_id if is_intact else sent

    def match(self, cell_id: str | None, source: str) -> ChapterCell | None:
        """Return the chapter's cell that this is, or None for any other."""
        cells = self._cells()
        if cell_id and cell_id in cells:
            return cells[cell_id][0]
        if self._has_ids:
            return None
        text = without_marks(source).strip()
        same = [cell for cell, texts in cells.values() if _comparable(text) in texts]
        alias = self._aliases.get(cell_id or "")
        if same and alias not in same:
            # Several cells may have one text, such as `%docker ps`.
            steps = self.lesson.steps
            return next((c for c in same if steps.index(c.step) > self.position), same[-1])
        return alias or self._filled_gap(text)

    def note(self, cell_id: str | None, cell: ChapterCell | None) -> None:
        """Note that a cell runs, so that it is known again after an edit."""
        part_ids = {part.id for part in self.lesson.parts}
        if cell_id and (cell_id in part_ids or cell_id in self._cells()):
            self._has_ids = True
        elif cell_id and cell is not None:
            self._aliases[cell_id] = cell
        if cell is not None and cell.role == "step":
            self.position = self.lesson.steps.index(cell.step)

    def _cells(self) -> dict[str, tuple[ChapterCell, tuple[str, ...]]]:
        cells: dict[str, tuple[ChapterCell, tuple[str, ...]]] = {}
        for step in self.lesson.steps:
            if step.question:
                cells[step.question_id] = (
                    ChapterCell("question", step),
                    (_comparable(step.question),),
                )
            cells[step.id] = ChapterCell("step", step), (step.source.strip(), step.shown.strip())
            if step.outcome:
                texts = (f"%%outcome\n{step.outcome}".strip(),)
                cells[step.outcome_id] = ChapterCell("outcome", step), texts
            if step.why:
                cells[step.why.id] = ChapterCell("why", step), (step.why.source, step.why.shown)
        return cells

    def _filled_gap(self, text: str) -> ChapterCell | None:
        """Return the task that `text` names, or the current gap if only its blank differs."""
        steps = self.lesson.steps
        current = [steps[self.position]] if self.position >= 0 else []
        upcoming = [step for step in steps[self.position + 1 :] if step.gap][:1]
        taken = [cell.step for cell in self._aliases.values() if cell.role == "step"]
        # Several tasks may have one caption.
        ahead_first = (*steps[self.position + 1 :], *steps[: self.position + 1])
        candidates = [step for step in ahead_first if step.is_task(text)]
        candidates += [s for s in (*current, *upcoming) if s.is_around(text) and s not in taken]
        return ChapterCell("step", candidates[0]) if candidates else None
