"""Reading the outputs that a student saved in their notebook. They never earn points."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Any

from labkit.lessons.checks.report import MIME_TYPE
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.notebook_file import Notebook, output_records


@dataclass(frozen=True, slots=True)
class SavedCheck:
    """A saved result of `%check`: its score, and the image IDs of the student's lab by name."""

    score: float
    images: dict[str, str]
    scores: dict[str, float] = field(default_factory=dict)
    """The points of each check, by its name."""
    warnings: tuple[str, ...] = ()
    """The work that Check found missing from the notebook, if the saved output lists any."""
    objects: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """For each warning, the names of the objects that the lab recorded for that work."""
    judged_by: JudgedBy = field(default_factory=JudgedBy)


def saved_checks(notebook: Notebook, exercise: str) -> list[SavedCheck]:
    """Return the saved results of `%check` for this exercise, in the notebook's order."""
    checks = []
    for cell in _dicts(notebook.document.get("cells")):
        for output in _dicts(cell.get("outputs")):
            report = _dict(_dict(output.get("data")).get(MIME_TYPE))
            score = report.get("score")
            if report.get("exercise") == exercise and _is_number(score):
                images = {name: str(id_) for name, id_ in _dict(report.get("images")).items()}
                scores = {
                    str(entry.get("name")): float(entry["score"])
                    for entry in _dicts(report.get("checks"))
                    if _is_number(entry.get("score"))
                }
                warnings = _warnings(report)
                record = JudgedBy.parse(report.get("judged_by"))
                checks.append(
                    SavedCheck(
                        float(report["score"]), images, scores, tuple(warnings), warnings, record
                    )
                )
    return checks


def _warnings(report: dict[str, Any]) -> dict[str, tuple[str, ...]]:
    warnings = {}
    for entry in _dicts(report.get("unsaved"))[:20]:
        text = f"{_text(entry.get('reason'))}: {_text(entry.get('code'))}"[:500].strip(": \n")
        names = entry.get("objects")
        warnings[text or "?"] = tuple(map(_text, names)) if isinstance(names, list) else ()
    return warnings


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and abs(value) < 1e9 and math.isfinite(value)


def saved_ids(notebook: Notebook) -> list[dict[str, Any]] | None:
    """Return the records of pasted IDs, or None if the notebook's kernel recorded none."""
    lists = [
        holder["pasted"]
        for cell in _dicts(notebook.document.get("cells"))
        for output in _dicts(cell.get("outputs"))
        for holder in (
            _dict(_dict(output.get("metadata")).get("labkit")),
            _dict(_dict(output.get("data")).get(MIME_TYPE)),
        )
        if "pasted" in holder
    ]
    return [record for records in lists for record in _dicts(records)] if lists else None


def saved_replies(notebook: Notebook) -> dict[str, list[str]]:
    """Return what the student replied to each yes-or-no question, in the notebook's order."""
    replies: dict[str, list[str]] = {}
    for record in output_records(notebook):
        if "reply" in record:
            question = _text(record.get("question")).strip()
            replies.setdefault(question, []).append(_text(record["reply"]))
    return replies


def saved_texts(notebook: Notebook) -> dict[str, list[str]]:
    """Return the text that each code cell printed, by source; equal sources share a list."""
    return {
        source: list(map(output_text, runs)) for source, runs in saved_outputs(notebook).items()
    }


def saved_outputs(notebook: Notebook) -> dict[str, list[list[dict[str, Any]]]]:
    """Return the outputs of each code cell, by source; equal sources share a list."""
    outputs: dict[str, list[list[dict[str, Any]]]] = {}
    for cell in _dicts(notebook.document.get("cells")):
        if cell.get("cell_type") == "code":
            outputs.setdefault(_text(cell.get("source")), []).append(_dicts(cell.get("outputs")))
    return outputs


def unrun_sources(notebook: Notebook) -> set[str]:
    """Return the code of the cells that show no sign of a run: no output, and no prompt number."""
    sources, run_sources = set(), set()
    for cell in _dicts(notebook.document.get("cells")):
        if cell.get("cell_type") == "code":
            sources.add(_text(cell.get("source")))
            if cell.get("outputs") or cell.get("execution_count") is not None:
                run_sources.add(_text(cell.get("source")))
    return sources - run_sources


def output_text(outputs: Any) -> str:
    """Return the plain text of a cell's outputs."""
    return "".join(
        _text(output.get("text")) or _text(_dict(output.get("data")).get("text/plain")) + "\n"
        for output in _dicts(outputs)
    )


def _text(value: Any) -> str:
    parts = value if isinstance(value, list) else [value]
    return "".join(part for part in parts if isinstance(part, str))


def _dict(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _dicts(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []
