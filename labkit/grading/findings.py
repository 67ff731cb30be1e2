"""What a result says about a replay besides its mark: failed cells, quotes, notes and doubts."""

from __future__ import annotations

import ast
import re
import sys
from pathlib import Path
from typing import Any, cast

from labkit.grading.cell_runner import ExecutionJournal, cell_number
from labkit.grading.replay.difference import first_difference
from labkit.grading.replay.saved_outputs import (
    unrun_sources,
)
from labkit.grading.reports.result import (
    Result,
)
from labkit.grading.reports.result_json import FailedCell, GradedCheck, GradedReport
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import Report, first_code_line
from labkit.lessons.recording.cell_source import HEADING
from labkit.records.course.notebook_file import Notebook

_OWN_NAMES = frozenset({"check", "expect", "World", "Verdict", "run_checks", "run_all"})
_MAX_QUOTE = 4000
_MAX_TROUBLE = 2000
_MAX_OUTPUT_TAIL = 1000


def record_cells(journal: ExecutionJournal, notebook: Notebook, result: Result) -> None:
    """Record the cells that failed, differed from their saved outputs, or printed too much."""
    result.troubles = _failed_cells(journal, notebook)
    # papermill's own cell has the number of the one above it, and comes second.
    outputs = {cell_number(notebook, i): o.outputs for i, o in reversed(journal.outcomes)}
    replayed = sorted((number, items) for number, items in outputs.items() if number)
    result.evidence = first_difference(notebook, replayed)
    for index, count in journal.dropped_bytes.items():
        number = cell_number(notebook, index)
        result.notes.append(f"cell {number} printed {count:,} bytes more than are kept")


def quoted_cells(notebook: Notebook, exercise: Exercise) -> dict[str, str]:
    """Return the student's cells that visible checks grade, by grade_id."""
    # A stage's cell only explains it: the work is in a file.
    grade_ids = {c.cell for c in exercise.checks if not c.hidden and c.stage is None}
    quotes = {}
    for name in sorted(grade_ids):
        cell, given = notebook.by_grade_id(name), exercise.notebook.by_grade_id(name)
        # An untouched cell is not the answer: the student may have written a file in the editor.
        if cell is not None and (given is None or cell.normal != given.normal):
            quotes[name] = cell.source[:_MAX_QUOTE]
    return quotes


def check_doubts(report: Report) -> list[str]:
    """Return the reasons for review that the checks give."""
    verdicts = (verdict for result in report.results for verdict in result.verdicts)
    return list(dict.fromkeys(verdict.doubt for verdict in verdicts if verdict.doubt))


def missing_images(troubles: list[FailedCell]) -> list[str]:
    """Return a reason for review for each cell whose pull may have worked for the student."""
    return [
        f"cell {trouble['cell']} needs an image that the grader lacks: if the name is right, add "
        "it to `images` in exercise.toml"
        for trouble in troubles
        if re.search(
            r"cannot pull |cannot build the \S+ stand-in|no stand-in for ", trouble["error"]
        )
    ]


def _failed_cells(journal: ExecutionJournal, notebook: Notebook) -> list[FailedCell]:
    errors, unrun = [], unrun_sources(notebook)
    if unrun.issuperset(cell.source for cell in notebook.code):  # its outputs were cleared
        unrun = set()
    for index, outcome in journal.outcomes:
        error = next((o for o in outcome.outputs if o["output_type"] == "error"), None)
        codes = [code for output in outcome.outputs if (code := _exit_code(output))]
        if error is not None:
            text = f"{error['ename']}: {error['evalue']}"
        elif outcome.is_interrupted:
            text = "the cell ran longer than is allowed and was interrupted"
        elif codes or outcome.exit_code:
            text = f"a command failed with exit code {(codes or [outcome.exit_code])[-1]}"
        else:
            continue
        tail = _output_tail(outcome.outputs)
        text = without_own_paths(f"{text}\n{tail}" if tail else text)[:_MAX_TROUBLE]
        number = cell_number(notebook, index)
        source = (
            first_code_line(without_own_paths(notebook.cells[number - 1].source)) if number else ""
        )
        errors.append(FailedCell(cell=number, error=text, source=source))
        cell_source = notebook.cells[number - 1].source
        if number and cell_source in unrun and not cell_source.startswith(HEADING):
            errors[-1]["is_unrun"] = True
    return errors[:20]


def _exit_code(output: dict[str, Any]) -> int:
    """Return the exit code that a magic displayed below a failed command, or 0."""
    text = str((output.get("data") or {}).get("text/plain", ""))
    match = re.fullmatch(r"exit code (\d+)", text.strip())
    return int(match[1]) if match else 0


def _output_tail(outputs: list[dict[str, Any]]) -> str:
    """Return the end of a cell's stderr, or of its stdout if stderr is empty."""
    texts: dict[str, str] = {"stderr": "", "stdout": ""}
    for output in outputs:
        if output["output_type"] == "stream":
            texts[output["name"]] = texts.get(output["name"], "") + output["text"]
    return (texts["stderr"].strip() or texts["stdout"].strip())[-_MAX_OUTPUT_TAIL:]


def without_own_paths(text: str) -> str:
    """Remove the grader's Python and labkit installation paths from `text`."""
    import labkit

    package = str(Path(labkit.__file__).resolve().parent.parent)
    for place in sorted({sys.prefix, sys.base_prefix, package}, key=len, reverse=True):
        if place not in ("/", "/usr"):
            text = text.replace(place, "…")
    return text


def redefinitions(notebook: Notebook) -> list[str]:
    """Return notes on cells that redefine grading names, which has no effect."""
    names: set[str] = set()
    for cell in notebook.code:
        try:
            tree = ast.parse(cell.source)
        except (SyntaxError, ValueError, RecursionError, MemoryError):
            continue
        for node in ast.walk(tree):
            if isinstance(node, ast.FunctionDef | ast.ClassDef) and node.name in _OWN_NAMES:
                names.add(node.name)
            elif isinstance(node, ast.Attribute | ast.Name) and isinstance(node.ctx, ast.Store):
                name = node.attr if isinstance(node, ast.Attribute) else node.id
                if name in _OWN_NAMES:
                    names.add(name)
    return [
        f"the notebook redefines {name}; checks run elsewhere, so this changes nothing"
        for name in sorted(names)
    ]


def report_json(report: Report) -> GradedReport:
    """Return a report as a Result stores it."""
    table = report.to_json()
    checks: list[GradedCheck] = []
    for check, result in zip(table["checks"], report.results, strict=True):
        for loss in check["losses"]:
            for key in ("expected", "found", "look"):
                loss[key] = without_own_paths(loss[key])
        check["commands"] = without_own_paths(check["commands"])
        checks.append({**check, "hidden": result.check.hidden, "cell": result.check.cell})
    return cast(GradedReport, {**table, "checks": checks})
