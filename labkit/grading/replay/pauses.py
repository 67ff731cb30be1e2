"""The student's pauses between typed commands, which a second run repeats where they mattered.

A student starts a database, and uses it 20 seconds later:

    # Typed in a terminal [a1]
    %docker run -d --name db redis

    # Typed in a terminal [b2], after a pause of 20 s
    %docker exec db redis-cli set votes 0

Nothing records whether the student was waiting for Redis or just thinking. Most pauses are not
needed, so the first run skips them all. Here the second command may then fail, although its heading
shows that it had succeeded. Such a command is called *early*.

Retrying it in the same lab could change the result, if it had partly succeeded. So the grader
starts a second run in a new lab, and sleeps for the 20 seconds before that command.
"""

from __future__ import annotations

import re
from collections.abc import Collection

from labkit.lessons.checks.exercise import Limits
from labkit.lessons.recording.cell_source import HEADING_LINE
from labkit.records.course.notebook_file import Notebook

_RUNS_PROGRAM = re.compile(r"\b(exec|run|cp|host|finish)\b")


def early_commands(notebook: Notebook, failed_cells: Collection[int]) -> set[str]:
    """Return the IDs of the typed commands that succeeded for the student but failed here.

    `failed_cells` are the numbers, from 1, of the cells that failed in the replay.
    """
    ids = set()
    for number, cell in enumerate(notebook.cells, 1):
        for heading in HEADING_LINE.finditer(cell.source):
            if number in failed_cells and not heading["failure"]:
                ids.add(heading["id"])
    return ids


def plan_pauses(notebook: Notebook, early: Collection[str], limits: Limits) -> dict[str, float]:
    """Return the seconds to sleep before typed commands in a second run, by their IDs.

    An `early` command gets the sum of all pauses since the previous sleep, up to a cell's time
    limit. If no command failed, one may still have run too early and given another result. Then
    each command that runs a program gets its pauses, and these share one cell's time limit. The
    total never exceeds the notebook's time limit.
    """
    headings, awaited = [], set(early)
    for cell in notebook.code:
        for heading in HEADING_LINE.finditer(cell.source):
            headings.append(heading)
            if not early and _RUNS_PROGRAM.search(cell.source):
                awaited.add(heading["id"])
    longest_s = limits.cell_s if early else limits.cell_s / max(len(awaited), 1)
    pauses, behind_s, left_s = {}, 0.0, limits.total_s
    for heading in headings:
        behind_s += int(heading["pause_s"] or 0)
        wait_s = min(behind_s, longest_s, left_s)
        if heading["id"] in awaited and heading["id"] not in pauses and wait_s > 0:
            pauses[heading["id"]] = wait_s
            behind_s, left_s = 0.0, left_s - wait_s
    return pauses


def with_pauses(source: str, pauses: dict[str, float]) -> tuple[str, float]:
    """Return a cell with a sleep after each heading that has a pause, and their total seconds.

    Those pauses are removed from `pauses`, so that a copy of the cell does not sleep again.
    """
    total_s = 0.0
    for heading in reversed(list(HEADING_LINE.finditer(source))):
        if wait_s := pauses.pop(heading["id"], 0.0):
            wait = f"\n__import__('time').sleep({wait_s:.1f})"
            source = source[: heading.end()] + wait + source[heading.end() :]
            total_s += wait_s
    return source, total_s
