"""The stored state of the learner's practice exam."""

from __future__ import annotations

from typing import NotRequired, TypedDict, cast

from labkit.lessons.progress.store import load_state
from labkit.practice.drills import session

STATE_NAME = "exam"

_LATER_LISTS = ("building", "kept")
_LATER_TABLES = (
    "shares",
    "unmet",
    "diagnoses",
    "observations",
    "outputs",
    "expected",
    "not_judged",
)


class PracticeState(TypedDict):
    """A practice exam. Tasks are numbered from 1, and a dictionary's key is that number as text."""

    seeds: list[int]
    names: list[str]
    """The seed and the kind of each task's drill."""
    ends: int
    """The deadline, in seconds since the epoch."""
    open: int
    """The task that the learner works on, or 0."""
    results: dict[str, bool]
    """Whether a task is solved. Every task that was opened has an entry."""
    building: list[int]
    """The tasks whose build has begun but not ended."""
    kept: list[int]
    """The tasks that were recorded as solved before they were built again."""
    shares: dict[str, float]
    """The fraction of its points that a task earned."""
    unmet: dict[str, list[list[str]]]
    """The title of each unmet requirement, paired with what was found."""
    expected: dict[str, dict[str, str]]
    """What each unmet requirement expected, by its title."""
    not_judged: dict[str, str]
    """Why a task has no result."""
    diagnoses: dict[str, str]
    """The output of the command that shows a task's fault."""
    observations: dict[str, str]
    """The response that a visitor got from the broken application."""
    outputs: dict[str, str]
    """The output of the solution of a missed task."""
    finished: NotRequired[bool]
    attempted: NotRequired[list[int]]
    solved: NotRequired[list[int]]
    """The last three are set together, when the exam is finished."""
    score: NotRequired[str]
    """The total as `exam finish` shows it, for the course panel, which does not load the drills."""


def load_practice_state() -> PracticeState | None:
    """Return the state of the current or finished exam, or None if there is no valid one."""
    state = load_state(STATE_NAME, seeds=list, names=list, ends=int, open=int, results=dict)
    if not state or not session.is_known(state["names"]):
        return None
    if len(state["seeds"]) != len(state["names"]):
        return None
    # A new exam has none of these fields yet.
    for name in _LATER_LISTS:
        if not isinstance(state.get(name), list):
            state[name] = []
    for name in _LATER_TABLES:
        if not isinstance(state.get(name), dict):
            state[name] = {}
    return cast(PracticeState, state)
