"""The course of `load --disturb`: for each disturbance, change, wait, judge and restore."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from shlex import quote

from labkit.base.errors import Conflict, InvalidParameter, Unavailable
from labkit.base.types import JsonDict
from labkit.client.targets.disturbances.guard import guarded
from labkit.client.targets.disturbances.selection import open_workload
from labkit.client.targets.disturbances.workload import BLOCKED_S, NotApplicable, Plan, Workload
from labkit.client.targets.running_load import RunningLoad
from labkit.client.targets.source import PublicApiSource
from labkit.load.record import Replica

# A drain crowds the replicas onto fewer nodes. It therefore follows the node's failure, and the
# rollout spreads them again.
_DISTURBANCES: dict[str, Callable[[Workload, Sequence[Replica]], Plan]] = {
    "crash": lambda workload, replicas: workload.plan_crash(replicas),
    "delete": lambda workload, replicas: workload.plan_delete(replicas),
    "scale": lambda workload, replicas: workload.plan_scale(replicas),
    "node": lambda workload, replicas: workload.plan_node(replicas),
    "drain": lambda workload, replicas: workload.plan_drain(replicas),
    "rollout": lambda workload, replicas: workload.plan_rollout(replicas),
}
_BASELINE_S = 40.0


def parse_disturbances(text: str) -> list[str]:
    """Return the disturbances in a list with commas, in their order. Raises InvalidParameter."""
    names = text.split(",")
    for name in names:
        if name not in ("all", *_DISTURBANCES):
            raise InvalidParameter(
                f"--disturb: there is no disturbance {name!r}",
                hint=f"write all, or some of {','.join(_DISTURBANCES)}",
            )
    return [name for name in _DISTURBANCES if name in names or "all" in names]


def disturb(load: RunningLoad, names: list[str], operand: str, namespace: str) -> None:
    """Take the load's workload through the disturbances. Raises LabkitError."""
    if isinstance(load.source, PublicApiSource):
        load.report(f"Disturbing {operand} outside the lab, on {load.source.target.description}")
    load.mark("prepare", names=names)
    load.wait_for_requests()
    summary = load.source.json("GET", load.path)
    service, sender = summary["service"], next(reversed(summary["sent_from"]), "")
    with (
        closing(open_workload(load.source, service, namespace, sender)) as workload,
        workload.journal,
        guarded(workload.journal, operand, service, namespace, sender, load.path),
    ):
        for entry in workload.journal.entries():
            load.report(f"restoring {entry['what']}, which an earlier run left changed")
        workload.restore()
        _require_baseline(load, summary)
        for number, name in enumerate(names, 1):
            try:
                _run_one(load, workload, name, f"[{number}/{len(names)}]")
            except KeyboardInterrupt:
                load.report("interrupted: restoring what was changed")
                raise
            finally:
                has_changes = bool(workload.journal.entries())
                workload.restore()
            needs_wait = has_changes or load.progress()["unsettled"]
            if needs_wait and (problem := _settle(load, BLOCKED_S)):
                load.report(f"stopping: {service} has not returned to normal: {problem}")
                return


def _require_baseline(load: RunningLoad, summary: JsonDict) -> None:
    """Raise Conflict unless the application answers, and has settled."""
    service = summary["service"]
    if untested := load.wait_for_success(_BASELINE_S):
        problem, hint = f"for GET {summary['path']}, {untested['reason']}", untested["hint"]
    elif problem := _settle(load, _BASELINE_S):
        hint = f"check --port, --path and --timeout, or run: labkit explain {quote(service)}"
    else:
        return
    raise Conflict(f"cannot test {service}: even before any disturbance, {problem}", hint=hint)


def _run_one(load: RunningLoad, workload: Workload, name: str, position: str) -> None:
    replicas = [Replica(**fields) for fields in load.progress()["replicas"] if fields["is_ready"]]
    try:
        if not replicas:
            raise NotApplicable("no replica is ready")
        plan = _DISTURBANCES[name](workload, replicas)
    except NotApplicable as reason:
        load.report(f"{position} {name}: skipped")
        load.mark("begin", name=name, action=str(reason), skipped=True)
        load.mark("end", problem="")
        return
    load.report(f"{position} {name}: {plan.action}")
    load.mark("begin", name=name, action=plan.action, victim=plan.victim)
    problem = plan.perform() or ""
    if not problem and (unsettled := _settle(load, BLOCKED_S)):
        problem = f"it did not recover: {unsettled}"
    load.mark("end", problem=problem)


def _settle(load: RunningLoad, timeout_s: float) -> str:
    unsettled = load.settle(timeout_s)
    if not load.progress()["running"]:
        problem = load.source.json("GET", load.path)["problem"] or "the load was stopped"
        raise Unavailable(f"cannot finish the disturbances: {problem}", hint="run them again")
    return unsettled
