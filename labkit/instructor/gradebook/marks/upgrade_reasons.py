"""Decisions of 0.10.0 and earlier, which knew a reason only by its words."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labkit.instructor.gradebook.marks.decisions import Standing
from labkit.instructor.gradebook.record.facts import Replay


def with_upgraded_reasons(standing: Standing, replays: Sequence[Replay]) -> Standing:
    """Let a decision from 0.10.0 or earlier settle the same reason in a later replay.

    Those releases kept a reason's words, and none of the facts that make its `key` today.
    """
    if not standing.seen or not replays[1:]:
        return standing
    work = replays[-1].work
    decided = {
        reason.partition("; ")[0]
        for replay in replays[:-1]
        for reason in replay.result.review
        if not reason.facts and (work, reason.key) in standing.seen
    }
    same = (r for r in replays[-1].result.review if r.partition("; ")[0] in decided)
    return replace(standing, seen=standing.seen | {(work, reason.key) for reason in same})
