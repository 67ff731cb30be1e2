"""The line that says what a stop of a lesson's lab has changed, as the lab reports it."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict


def describe_resume(lab_name: str, restarted: JsonDict, lost: Sequence[str]) -> str:
    """Return the line for a lab that has restarted these `containers`, `pods` and `tasks`."""
    sentences = [f"The lab {lab_name} had stopped, and has resumed.", describe_restarts(restarted)]
    if lost:
        sentences.append(describe_lost(lost))
    return for_terminal(" ".join(filter(None, sentences)))


def describe_restarts(restarted: JsonDict) -> str:
    """Return the sentences on what a resume has restarted, and what that has cost, or ""."""
    lists = []
    for kind, noun in (("containers", "container"), ("pods", "Pod"), ("tasks", "task")):
        if names := restarted[kind]:
            lists.append(f"{noun}{'s' * (len(names) > 1)} {abbreviate(names)}")
    if not lists:
        return ""
    losses = ["what they had in memory"]
    if restarted["pods"] or restarted["tasks"]:
        losses.append(f"the {'Pods' if restarted['pods'] else 'tasks'}' files outside volumes")
    return f"Restarted: {'; '.join(lists)}. Gone: {', and '.join(losses)}."


def describe_lost(lost: Sequence[str]) -> str:
    """Return the sentence about the boxes and links that a stop has taken."""
    return f"To restore {abbreviate(lost, 6)}, repeat the cells or commands that built that."
