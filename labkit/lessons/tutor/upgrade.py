"""The upgrade of chapters that were written for releases 0.1.0 to 0.3.0.

Those had no checks file. A gap's requirements, hint and undo, and a cell's waits, were code and
text in the cell's metadata:

    "gap": {"text": "-d", "setup": "ids = %docker ps -q", "undo": "…", "nudge": "…",
            "requires": [{"title": "it runs", "holds": "len(ids) == 1", "wait": 5}]}

A chapter has no version number, so these keys identify the format. The notebook stays as it is. The
lesson gets what a checks file would have given it, unless a checks file has given it already.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any

from labkit.lessons.cells.execution import evaluate, execute
from labkit.lessons.checks.checks import Check, Verdict, expect
from labkit.lessons.outline.lesson import Gap, Lesson, Step, Wait
from labkit.lessons.tutor.attempt import Attempt
from labkit.records.course.upgrade_imports import upgrade_imports

_NEEDS = {"MemoryLimit": "memory-limit", "CpuCfsQuota": "cpu-limit", "PidsLimit": "pids-limit"}
"""0.2.0 named a need by its field in `docker info`."""


def upgrade_lesson(lesson: Lesson, document: Mapping[str, Any]) -> Lesson:
    """Return the lesson of a notebook, with what only the notebook's metadata says."""
    metadata = {str(cell.get("id", "")): _metadata(cell) for cell in document["cells"]}
    return replace(
        lesson,
        parts=tuple(replace(part, needs=_needs(part.needs)) for part in lesson.parts),
        steps=tuple(_step(step, metadata[step.id]) for step in lesson.steps),
        retired=lesson.retired | frozenset(_metadata(document).get("retired", ())),
    )


def _metadata(cell: Mapping[str, Any]) -> Mapping[str, Any]:
    metadata = cell.get("metadata", {}).get("labkit")
    return metadata if isinstance(metadata, Mapping) else {}


def _needs(needs: str) -> str:
    return " ".join(_NEEDS.get(need, need) for need in needs.split())


def _step(step: Step, metadata: Mapping[str, Any]) -> Step:
    gap, waits = step.gap, metadata.get("wait", [])
    if gap is not None and isinstance(metadata.get("gap"), Mapping):
        gap = _gap(gap, metadata["gap"])
    if not isinstance(waits, list):
        waits = [waits]
    waits = step.waits or tuple(map(_wait, waits))
    return replace(step, gap=gap, waits=waits, needs=_needs(step.needs))


def _wait(entry: Mapping[str, Any]) -> Wait:
    return Wait(
        entry["for"],
        entry["command"],
        entry["until"],
        entry.get("count"),
        entry.get("timeout", 60),
        "line" if "line" in entry else entry.get("when", "before"),
        entry.get("line", ""),
    )


def _gap(gap: Gap, stored: Mapping[str, Any]) -> Gap:
    undo = (_undo(stored["undo"]),) if stored.get("undo") else ()
    return replace(
        gap,
        nudge=gap.nudge or stored.get("nudge", ""),
        mistakes=gap.mistakes or stored.get("mistakes", {}),
        checks=gap.checks or _checks(json.dumps(stored)),
        undo_actions=undo + gap.undo_actions,
    )


# These two are cached, so that the parts of a chapter get equal lessons.
@cache
def _undo(code: str) -> Callable[[Attempt], None]:
    def undo(world: Attempt) -> None:
        with suppress(Exception):  # after a wrong answer, what it refers to need not exist
            execute(world.shell, upgrade_imports(code), world.variables)

    return undo


@cache
def _checks(gap_json: str) -> tuple[Check, ...]:
    stored = json.loads(gap_json)
    setup, entries = upgrade_imports(stored.get("setup", "")), stored.get("requires", [])
    is_lone = bool(stored.get("holds")) and not entries
    if is_lone:
        entries = [{"title": "the answer has the intended effect", "holds": stored["holds"]}]
    code = "\n".join([setup, *(entry["holds"] for entry in entries)])
    # The tutor notes whether a check reads the output, which work in a terminal does not have.
    evidence = set(re.findall(r"\b(?:output|statuses|typed)\b", code))
    names: dict[str, Any] = {}

    def judge(entry: Mapping[str, Any], world: Attempt) -> Verdict:
        try:
            if entry is entries[0] or not names:
                names.clear()
                names.update(world.variables)
                # A lone `holds` predates the evidence, whose names must not hide its variables.
                for name in evidence - names.keys() if is_lone else evidence:
                    names[name] = getattr(world, name)
                execute(world.shell, setup, names)
            holds = evaluate(world.shell, upgrade_imports(entry["holds"]), names)
        except Exception:  # noqa: BLE001 - in that format, this means a missing object
            holds = False
        if not holds:
            names.clear()  # a wait repeats the setup
        hint = entry.get("hint", stored.get("nudge", ""))
        return expect(holds, expected=entry["title"], found="it does not hold", hint=hint)

    return tuple(
        Check("holds", partial(judge, entry), entry["title"], wait_s=entry.get("wait", 0))
        for entry in entries
    )
