"""The first cell whose result in a replay differs from the one that the student saved."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from typing import Any

from labkit.grading.replay.saved_outputs import output_text, saved_outputs, unrun_sources
from labkit.grading.reports.result_json import CellDifference, ReviewEvidence
from labkit.grading.sandbox.plan import HOSTNAME
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.recording.cell_source import HEADING
from labkit.records.course.notebook_file import Notebook

_Outputs = Sequence[Mapping[str, Any]]
_MAX_TEXT = 4000
# What differs between any two runs: a pull's progress, and words with IDs, names, times and sizes.
_NOISY_LINE = re.compile(
    r"Unable to find image|Digest:|Stand-in:|Status:|labkit \S+ is loaded"
    r"|\(\w+ in line \d+ missed the cache"
    r"|(Writing|Overwriting) \S+$"
    r"|Fetching the image|docker\.io/\S+$|try next:|overall progress:|verify: Waiting"
    r"|\S+: (Pull|Download|Wait|Verif|Extract|Already)"
)
_NOISY_WORD = re.compile(r"[\d_]|^(Less|than|About|an?|(second|minute|hour)s?)$")
_TRUNCATED = "more bytes of output were not kept"
_FAILURE = re.compile(r"^exit code \d+$", re.MULTILINE)


def first_difference(
    notebook: Notebook, replayed: Iterable[tuple[int, list[dict[str, Any]]]]
) -> ReviewEvidence:
    """Return the first cell whose replayed output differs, and the first that fails only here.

    `replayed` has the outputs by cell number, from 1. The two may be the same cell. Words that vary
    between any two runs, such as IDs and times, are ignored. So is a cell that the student never
    ran, and the given cells above the first answer count only if they fail.
    """
    saved_by_source, unrun = saved_outputs(notebook), unrun_sources(notebook)
    cells: list[CellDifference] = []
    first_answer = _first_answer(notebook)
    for number, outputs in replayed:
        source = notebook.cells[number - 1].source
        if not saved_by_source.get(source) or source.startswith(("%handin", "%rehearse")):
            continue
        saved = saved_by_source[source].pop(0)
        if source in unrun and not source.startswith(HEADING):
            continue
        if _has_data(outputs, MIME_TYPE):
            continue
        is_failure = _fails_only_in_replay(source, saved, outputs)
        if is_failure or (number >= first_answer and _has_other_output(source, saved, outputs)):
            cells.append(
                {
                    "cell": number,
                    "source": source[:_MAX_TEXT],
                    "saved": _text(saved),
                    "replay": _text(outputs),
                    "is_failure": is_failure,
                }
            )
    first_failure = next((cell for cell in cells if cell["is_failure"]), None)
    if first_failure is None or first_failure is cells[0]:
        return {"cells": cells[:1]}
    return {"cells": [cells[0], first_failure]}


def _first_answer(notebook: Notebook) -> int:
    """Return the number of the first cell with the student's own work, or 0."""
    for number, cell in enumerate(notebook.cells, 1):
        if cell.does_something and (cell.solution or not cell.grade_id):
            return number
    return 0


def _fails_only_in_replay(source: str, saved: _Outputs, replay: _Outputs) -> bool:
    if source.startswith(HEADING) and not saved:  # it ran in a terminal, as its heading records
        return _has_failed(replay) and "exit code" not in source.partition("\n")[0]
    return _has_failed(replay) and not _has_failed(saved)


def _has_other_output(source: str, saved: _Outputs, replay: _Outputs) -> bool:
    if source.startswith(HEADING) and not saved:  # it never ran as a cell
        return False
    # A view is saved as the student last saw it.
    if _has_data(saved, "image/svg+xml") or _TRUNCATED in _text(replay):
        return False
    return not _is_alike(_text(saved), _text(replay))


def _has_data(outputs: _Outputs, mime_type: str) -> bool:
    return any(isinstance(o.get("data"), dict) and mime_type in o["data"] for o in outputs)


def _text(outputs: _Outputs) -> str:
    errors = [f"{o.get('ename')}: {o.get('evalue')}" for o in outputs if "ename" in o]
    return "\n".join([output_text(outputs).strip(), *errors]).strip()[-_MAX_TEXT:]


def _is_alike(saved: str, replay: str) -> bool:
    """Compare two outputs, in which the lab host has the student's hostname and the sandbox's."""
    hostnames: set[str] = set()
    missing = set(chain(*_essence(saved))).difference(replay.split())
    if HOSTNAME in replay.split() and len(missing) <= 1:
        hostnames = {HOSTNAME, *missing}
    return _essence(saved, hostnames) == _essence(replay, hostnames)


def _essence(text: str, ignored: Collection[str] = ()) -> list[list[str]]:
    """Return the words of each line that do not vary between runs, with the lines sorted.

    Their order depends on random names and on timing.
    """
    rows = []
    for line in text.splitlines():
        words = [w for w in line.split() if w not in ignored and not _NOISY_WORD.search(w)]
        if words and not _NOISY_LINE.match(line):
            rows.append(words)
    return sorted(rows)


def _has_failed(outputs: _Outputs) -> bool:
    return any("ename" in output for output in outputs) or bool(_FAILURE.search(_text(outputs)))
