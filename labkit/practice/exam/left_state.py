"""The state in which a student left a task's lab, and its comparison with the replay.

A replay can fail to repeat what a student did, for example in an interactive shell. The recorded
state shows that. But it comes from the student's machine, and could be forged. So if it earns more
than the replay, the mark is withheld for review, and is never raised.
"""

from __future__ import annotations

import json
import zlib
from base64 import b64decode, b64encode
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from labkit.base.output.sanitize import replace_surrogates
from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import GradedCheck, StateComparison
from labkit.lessons.checks.checks import CheckResult, Verdict, expect
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import Report, format_points, run_all
from labkit.lessons.checks.state.snapshot import snapshot_world
from labkit.lessons.checks.state.waiting import SharedWaits
from labkit.practice.exam.attempt import ExamEntry

_MAX_BYTES = 32 << 20
_MAX_VERDICTS = 50
_EPSILON = 1e-4


def pack_state(state: dict[str, Any]) -> str:
    """Return the `data` of an entry: a drill's `verdicts`, or another task's `snapshot`."""
    return b64encode(zlib.compress(json.dumps(state).encode())).decode()


def judge_state(exercise: Exercise, work: Sequence[ExamEntry], seed: int) -> Report | None:
    """Return what a task's checks give for the recorded state, or None without a usable one."""
    entries = [entry for entry in work if entry["kind"] == "state"]
    if not entries or work[0]["seed"] != seed:
        return None
    checks = exercise.checks
    try:
        data = zlib.decompressobj().decompress(b64decode(entries[-1]["data"]), _MAX_BYTES)
        state = dict(replace_surrogates(json.loads(data)))
        world = snapshot_world(dict(state.get("snapshot", {})), seed)
        if "verdicts" in state:
            verdicts = list(map(_read_verdict, state["verdicts"][:_MAX_VERDICTS]))
            checks = (replace(checks[0], function=lambda _: verdicts),)
    except (ValueError, TypeError, LookupError, RecursionError, zlib.error):
        return None
    with SharedWaits(limit_s=0).applied():
        return run_all(exercise.name, checks, world)


def _read_verdict(fields: dict[str, Any]) -> Verdict:
    if not 0 < fields["weight"] <= 1:
        raise ValueError(fields["weight"])
    texts = {name: fields[name] for name in ("expected", "found")}
    return expect(fields["passed"], weight=fields["weight"], **texts)


def compare_with_state(result: Result, state: Report | None, failed_step: str) -> None:
    """Withhold a task's mark if its replay may have earned less than the student's lab held.

    That is so if the recorded `state` earns more. It is also so if a step that had succeeded in the
    exam failed in the replay (`failed_step`), and the state cannot confirm the lost points.
    """
    if result.status in ("ok", "forbidden"):
        return
    if state is None:
        result.notes.append("the state in which it was left was not recorded")
    left = {outcome.check.name: outcome for outcome in state.results} if state else {}
    rows, shortfall, is_conclusive = [], 0.0, True
    for entry in result.checks:
        outcome = left.get(entry["name"])
        if outcome is None or outcome.outcome == "not judged":
            is_conclusive &= not entry["losses"]
            continue
        shortfall += max(outcome.score - entry["score"], 0)
        rows.append(_row(result.exercise, entry, outcome))
    result.evidence = {"states": rows}
    if result.score is None:
        return
    reason = f"the replay earns {format_points(result.score)}, but "
    if shortfall > _EPSILON:
        reason += f"the state that the student left earns {format_points(shortfall)} more"
    elif failed_step and not is_conclusive:
        reason += "it could not repeat a step, and the state that was left is unknown"
    else:
        return
    result.status, result.score, result.reason = "not-gradable-here", None, reason


def _row(task: str, replayed: GradedCheck, left: CheckResult) -> StateComparison:
    def describe(score: float, findings: list[str]) -> str:
        return "; ".join([f"{format_points(score)} of {format_points(replayed['max'])}", *findings])

    return {
        "check": f"{task}: {replayed['title']}",
        "left": describe(left.score, [loss.found for loss in left.losses]),
        "replay": describe(replayed["score"], [loss["found"] for loss in replayed["losses"]]),
    }
