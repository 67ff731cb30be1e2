"""The sentences about a load run's writes, which its report and its picture share."""

from __future__ import annotations

from typing import Final

from labkit.load.refusals import ERROR
from labkit.load.results import (
    ExplainedCause,
    LoadSummary,
    WriteCounts,
    WriteLoss,
    WriteTotals,
)


def write_losses(load: LoadSummary) -> list[WriteLoss]:
    """Return a run's lost writes by cause. Without --read, there are none."""
    return load["writes"]["causes"] if "writes" in load else []


def missing_counts(writes: WriteCounts) -> list[str]:
    """Return a text such as "3 lost" for each state of writes that were not found."""
    states: Final = ("lost", "inconsistent", "unfinished", "incompatible", "unread")
    return [f"{writes[state]} {state}" for state in states if writes.get(state)]


def totals_of(writes: WriteTotals) -> str:
    """Return what became of all the writes."""
    acknowledged, unread = writes["acknowledged"], writes["unread"]
    if writes["present"] == acknowledged:
        text = f"All {acknowledged} acknowledged writes were read back."
    else:
        present = [f"{writes['present']} present"] if writes["present"] else []
        counts = ", ".join(present + missing_counts(writes))
        text = f"Of {acknowledged} acknowledged writes: {counts}."
    if unread:
        text += f" Unread is not lost: {writes['problem'] or 'no read-back has covered them'}."
    if unknown := writes["unknown"]:
        text += (
            f" {unknown} more got an error or no answer, so whether they were stored is unknown."
        )
    return text


def notes_on(load: LoadSummary) -> list[str]:
    """Return what to do about unread writes, how writes have failed, and what is not tested."""
    writes, notes = load["writes"], []
    has_remedy = any(cause["remedy"] and not cause["unavoidable"] for cause in load["causes"])
    if writes["unread"] and writes.get("hint") and not has_remedy:
        notes.append(f"Next, {writes['hint']}.")
    errors = {reason: n for reason, n in load["failures"].items() if reason.startswith(ERROR)}
    if errors:
        notes.append(
            f"{count_of(sum(errors.values()), 'got')} {next(iter(errors)).rstrip('.')}. "
            "Clients take such a status for a success."
        )
    if count := writes.get("new_logins"):
        times = "once" if count == 1 else f"{count} times"
        notes.append(f"After refused requests, the setup was repeated {times} to log in again.")
    if writes["verdict"] == "passed" and writes.get("not_tested"):
        notes.append(f"Not tested: {'; '.join(writes['not_tested'])}.")
    return notes


def count_of(count: int, state: str) -> str:
    """Return such a text as "12 writes lost"."""
    return f"{count} write{'s' * (count != 1)} {state}"


def times_of(cause: WriteLoss, load: LoadSummary) -> str:
    """Return when the writes of a cause were sent, and what happened then."""
    began = load["started_at"]
    first, last = cause["spans"][0][0] - began, cause["spans"][-1][1] - began
    period = f"at {first:.1f} s" if last - first < 0.1 else f"from {first:.1f} s to {last:.1f} s"
    if cause["event_at"] is None:
        return f"Written {period}."
    return f"Written {period}. At {cause['event_at'] - began:.1f} s, {cause['event']}."


def heading_of(cause: WriteLoss, load: LoadSummary) -> str:
    """Return how many writes a cause has cost, and when."""
    return f"{count_of(cause['count'], cause['state'])} ({cause['label']}). {times_of(cause, load)}"


def explanation_of(cause: ExplainedCause) -> str:
    """Return the sentence and the remedy of a cause of lost writes or requests."""
    return f"{cause['sentence']} {cause['remedy']}".strip()
