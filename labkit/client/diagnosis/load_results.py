"""What the last run of `load` found out about a workload."""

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
    has_causes = load.get("causes") or load.get("writes", {}).get("causes")
    if not has_causes or not is_diagnosis_withheld():
        return load
    shown = {**_without_causes(load), "causes_withheld": True}
    if "disturbances" in load:
        shown["disturbances"] = [_without_causes(result) for result in load["disturbances"]]
    return shown


def _without_causes(result: JsonDict) -> JsonDict:
    writes = {"writes": _without_causes(result["writes"])} if "writes" in result else {}
    return {**result, **writes, "causes": []}


def title_of(result: Json, load: Json) -> str:
    """Return a disturbance's name, with its workload unless that is the one with the requests."""
    workload = result.get("workload", load["service"])
    return str(result["name"] if workload == load["service"] else f"{result['name']} {workload}")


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
    for cause in {
        item["cause"]: item for item in load.get("writes", {}).get("causes", ())
    }.values():
        text = f"acknowledged writes were missing {when}. {cause['sentence']} {cause['remedy']}"
        yield note(text.rstrip(". "), command)
    for result in results:
        if result["problem"]:
            yield note(f"{title_of(result, load)} {when}: {result['problem']}", command)
    if load.get("verdict") == "passed":
        names = ", ".join(title_of(result, load) for result in results if not result["skipped"])
        request = f"{load.get('method', 'GET')} {load.get('path')}"
        tested = f"{request} during {names}" if "path" in load else names
        yield note(f"there was no avoidable loss {when} ({tested})", command)
