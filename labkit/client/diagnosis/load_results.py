"""What the last run of `load` found out about a Deployment or a Swarm service."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from labkit.base.errors import LabkitError
from labkit.base.types import Json, JsonDict
from labkit.client import LabClient
from labkit.client.diagnosis.findings import Finding, Section, ago, note
from labkit.client.diagnosis.practice import is_diagnosis_withheld
from labkit.client.targets.views import load_source

_TIMEOUT_S = 10.0


def as_shown(load: JsonDict) -> JsonDict:
    """Return a run's result, without its causes while finding them is the learner's task."""
    if not load.get("causes") or not is_diagnosis_withheld():
        return load
    shown = {**load, "causes": [], "causes_withheld": True}
    if "disturbances" in load:
        shown["disturbances"] = [{**result, "causes": []} for result in load["disturbances"]]
    return shown


def with_last_load(
    examine: Callable[[], Section], service: str, uid: str, generation: int
) -> Section:
    """Return a workload's section, with notes on the last load that was sent to it."""
    section = examine()
    with suppress(LabkitError), closing(LabClient(timeout_s=_TIMEOUT_S)) as lab:
        loads = load_source(service, lambda: lab).client.json("GET", "/v1/loads")
        own = [load for load in loads if load.get("uid") == uid and not load["running"]]
        if own:
            section.findings += load_notes(as_shown(own[-1]), generation)
    return section


def load_notes(load: Json, generation: int) -> Iterator[Finding]:
    """Yield a note for each avoidable loss. None is a fault: the workload may be healthy now."""
    when = f"in the load test {ago(load['ended_at'])}"
    if load["generation"] != generation:
        when += ", before the latest change"
    command = f"labkit view rollout {load['id']}"
    results = load.get("disturbances", ())
    causes = (
        [cause for result in results for cause in result["causes"]] if results else load["causes"]
    )
    avoidable = {cause["cause"]: cause for cause in causes if not cause["unavoidable"]}
    for cause in avoidable.values():
        text = f"requests were lost {when}. {cause['sentence']} {cause['remedy']}"
        yield note(text.rstrip(". "), command)
    for result in results:
        if result["problem"]:
            yield note(f"{result['name']} {when}: {result['problem']}", command)
    if load.get("verdict") == "passed":
        names = ", ".join(result["name"] for result in results if not result["skipped"])
        tested = f"GET {load['path']} during {names}" if "path" in load else names
        yield note(f"there was no avoidable loss {when} ({tested})", command)
