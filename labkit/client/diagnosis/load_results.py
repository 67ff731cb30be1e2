"""What the last run of `load` found out about a workload."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from copy import deepcopy
from enum import auto
from typing import TypeVar

from labkit.base.errors import LabkitError
from labkit.client import LabClient
from labkit.client.diagnosis.findings import Finding, Kind, Section, Subject, ago
from labkit.client.diagnosis.lost_writes import explanation_of, write_losses
from labkit.client.selection import Selection
from labkit.client.targets.views import load_source
from labkit.load.results import DisturbanceResult, LoadSummary
from labkit.records.help_policy import Help, HelpPolicy

_TIMEOUT_S = 10.0
_Load = TypeVar("_Load", bound=LoadSummary)


class LoadKind(Kind):
    """What the last load test has shown. Why it lost a request is a `load.causes.Kind`."""

    REQUESTS_LOST = auto()
    WRITES_LOST = auto()
    DISTURBANCE_PROBLEM = auto()
    LOAD_PASSED = auto()


def as_shown(load: _Load, policy: HelpPolicy) -> _Load:
    """Return a run's result, without its causes while finding them is the learner's task."""
    has_causes = any(item.get("causes") for item in _results_of(load)) or write_losses(load)
    if not has_causes or policy.allows(Help.DIAGNOSIS):
        return load
    shown = deepcopy(load)
    _remove_causes(shown)
    shown["causes_withheld"] = True
    return shown


def _results_of(load: LoadSummary) -> list[LoadSummary | DisturbanceResult]:
    return [load, *load.get("disturbances", [])]


def _remove_causes(load: LoadSummary) -> None:
    for result in _results_of(load):
        result["causes"] = []
        if writes := result.get("writes"):
            writes["causes"] = []


def title_of(result: DisturbanceResult, load: LoadSummary) -> str:
    """Return a disturbance's name, with its workload unless that is the one with the requests."""
    workload = result.get("workload", load["service"])
    return result["name"] if workload == load["service"] else f"{result['name']} {workload}"


def with_load_notes(
    examine: Callable[[], Section],
    selection: Selection,
    subject: Subject,
    uid: str,
    generation: int,
) -> Section:
    """Return a workload's section, with notes on the last load that was sent to it."""
    section, service = examine(), f"{subject.kind.lower()}/{subject.name}"
    with suppress(LabkitError), closing(LabClient(selection, timeout_s=_TIMEOUT_S)) as lab:
        source = load_source(service, lambda: lab, selection=selection)
        loads: list[LoadSummary] = source.client.json("GET", "/v1/loads")
        own = [load for load in loads if load.get("uid") == uid and not load["running"]]
        if own:
            section.findings += load_notes(subject, as_shown(own[-1], selection.help), generation)
    return section


def load_notes(subject: Subject, load: LoadSummary, generation: int) -> Iterator[Finding]:
    """Yield a note for each avoidable loss. None is a fault: the workload may be healthy now."""
    when = f"in the load test {ago(load['ended_at'])}"
    if load["generation"] != generation:
        when += ", before the latest change"
    for kind, text in (*_losses(load, when), *_outcomes(load, when)):
        yield subject.note(kind, text, f"labkit view rollout {load['id']}")


def _losses(load: LoadSummary, when: str) -> Iterator[tuple[LoadKind, str]]:
    """Yield a sentence for each avoidable cause, from the last time that it struck."""
    results = load.get("disturbances", ())
    causes = (
        [cause for result in results for cause in result["causes"]] if results else load["causes"]
    )
    avoidable = {cause["cause"]: cause for cause in causes if not cause["unavoidable"]}
    for cause in avoidable.values():
        outcome = "requests were lost" if cause["failed"] else "replicas were restarted"
        text = f"{outcome} {when}. {explanation_of(cause)}"
        yield LoadKind.REQUESTS_LOST, text.rstrip(".")
    for loss in {loss["cause"]: loss for loss in write_losses(load)}.values():
        text = f"acknowledged writes were missing {when}. {explanation_of(loss)}"
        yield LoadKind.WRITES_LOST, text.rstrip(".")


def _outcomes(load: LoadSummary, when: str) -> Iterator[tuple[LoadKind, str]]:
    results = load.get("disturbances", ())
    for result in results:
        if result["problem"]:
            text = f"{title_of(result, load)} {when}: {result['problem']}"
            yield LoadKind.DISTURBANCE_PROBLEM, text
    if load.get("verdict") == "passed":
        names = ", ".join(title_of(result, load) for result in results if not result["skipped"])
        request = f"{load.get('method', 'GET')} {load.get('path')}"
        tested = f"{request} during {names}" if load.get("path") else names
        yield LoadKind.LOAD_PASSED, f"there was no avoidable loss {when} ({tested})"
