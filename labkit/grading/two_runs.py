"""Whether a notebook is replayed a second time, and which of the two results counts.

One replay can lose points through no fault of the student. Suppose that Check showed Ada 4 points,
and the first replay gives 2, because her database was not ready on an overloaded grader.
`plan_second_run` asks for another replay, with no other notebook beside it. That gives 4, so
`choose_result` enters 4, and lists her for review because the two runs differ. If the machine had
been overloaded again, she would get no mark, and never a mark that the load has lowered.

`Grader` runs the replays. The functions here only decide, and tests/unit/grading/test_two_runs.py
has a table of cases for each.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass
from enum import Enum, auto

from labkit.grading.replay.receipts import points_below
from labkit.grading.replay.saved_outputs import SavedCheck
from labkit.grading.replay.second_run import better_run, could_be_timing, is_confirmed
from labkit.grading.reports.result import Result
from labkit.grading.seen_marks import SeenMarks


@dataclass(frozen=True)
class GradedRun:
    """The result of one replay, and how busy the machine was meanwhile."""

    result: Result
    was_slowed: bool = False
    """Whether the machine was so busy that another run may end differently."""
    overload: str = ""
    """A sentence on how the load may have cost points, if there is a sign that it did."""


class SecondRun(Enum):
    """Whether a second replay is needed, and whether other notebooks may run meanwhile."""

    NONE = auto()
    BESIDE_OTHERS = auto()
    ALONE = auto()


def plan_second_run(
    first: GradedRun, seen: SeenMarks, *, at_least: float, has_early_command: bool
) -> SecondRun:
    """Decide whether the first replay's result is final.

    `at_least` is what the student's own lab earned in an exam. `has_early_command` says that a
    typed command failed only in the replay, and that the student had paused before it.
    """
    result = first.result
    if result.status == "forbidden":
        return SecondRun.NONE
    has_less = points_below(result, seen.receipt) > 0 or (result.score or 0) < at_least
    was_busy = first.was_slowed or bool(first.overload)
    marks = list(seen.checks)
    if seen.receipt_score is not None:
        marks.append(SavedCheck(seen.receipt_score, {}))
    may_earn_more = (
        has_less
        or (has_early_command and result.status != "ok")
        or could_be_timing(result, marks, was_active=was_busy)
    )
    if not may_earn_more:
        return SecondRun.NONE
    # Running alone holds up the whole class, so it needs a sign that the machine was at fault.
    if _is_unreliable(first) or (first.was_slowed and has_less):
        return SecondRun.ALONE
    return SecondRun.BESIDE_OTHERS


def choose_result(
    first: GradedRun, second: GradedRun, seen: SeenMarks, *, had_pauses: bool
) -> Result:
    """Return the result that counts. `had_pauses`: the second run waited where the student had."""
    earlier, later = deepcopy(first.result), deepcopy(second.result)
    if had_pauses and (later.score or 0) > (earlier.score or 0):
        # The pauses explain the difference, so it is no reason for review.
        result = later
        result.notes.append("this mark is from a second run, with the student's pauses")
    else:
        result = better_run(earlier, later)
    result.seconds = round(first.result.seconds + second.result.seconds, 2)

    if result.score is None or not (_is_unreliable(first) and _is_unreliable(second)):
        return result
    if is_confirmed(result, seen.checks, seen.receipt_score):
        return result  # the student's own lab lost the same points, so the load cost none
    result.reason = (
        f"could not judge: {second.overload or first.overload}. It gets at least "
        f"{result.score:g}; grade it again when the machine is less busy"
    )
    result.status, result.score = "not-gradable-here", None
    return result


def _is_unreliable(run: GradedRun) -> bool:
    """Return whether a run gave no mark, or one that an overloaded machine may have lowered."""
    return bool(run.overload) or run.result.score is None
