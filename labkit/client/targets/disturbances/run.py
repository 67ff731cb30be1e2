"""The course of `load --disturb`: for each disturbance, change, wait, restore and read back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import product
from shlex import quote
from typing import NamedTuple

from labkit.base.errors import Conflict, InvalidParameter, Unavailable
from labkit.client.targets.disturbances.data_files import find_data_files
from labkit.client.targets.disturbances.guard import guarded
from labkit.client.targets.disturbances.selection import open_workload
from labkit.client.targets.disturbances.workload import BLOCKED_S, NotApplicable, Plan, Workload
from labkit.client.targets.running_load import BASELINE_S, RunningLoad
from labkit.client.targets.source import PublicApiSource
from labkit.load.record import Replica
from labkit.load.results import LoadProgress

# A drain crowds the replicas onto fewer nodes. It therefore follows the node's failure, and the
# rollout spreads them again.
_DISTURBANCES = ("crash", "delete", "scale", "node", "drain", "rollout")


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
    """Take the workloads at which the load aims through the disturbances. Raises LabkitError."""
    load.wait_for_requests()
    load.mark("prepare", names=names)
    summary = load.summary()
    if isinstance(load.source, PublicApiSource):
        aims, target = ", ".join(summary["aims"]), load.source.target
        load.report(f"Disturbing {aims} outside the lab, on {target.description}")
    service, sender = summary["service"], next(reversed(summary["sent_from"]), "")
    # All workloads of a cluster share one journal, so any of them can restore the others.
    with (
        closing(open_workload(load.source, service, namespace, sender)) as front,
        front.journal,
        guarded(
            front.journal,
            operand,
            service,
            namespace,
            sender,
            load.path,
            selection=load.source.selection,
        ),
    ):
        for entry in front.journal.entries():
            load.report(f"restoring {entry['what']}, which an earlier run left changed")
        front.restore()
        _require_baseline(load, service)
        reads_back, steps = "writes" in summary, list(product(summary["aims"], names))
        if reads_back:
            load.read_back()
        for number, (aim, name) in enumerate(steps, 1):
            title = f"[{number}/{len(steps)}] {name}" + ("" if aim == service else f" {aim}")
            with closing(open_workload(load.source, aim, namespace, sender)) as workload:
                if reads_back and name == names[0]:
                    _locate_writes(load, workload, aim)
                if not _run_step(load, workload, _Step(aim, name, title), reads_back=reads_back):
                    return


class _Step(NamedTuple):
    aim: str
    name: str
    title: str


def _require_baseline(load: RunningLoad, service: str) -> None:
    """Raise Conflict unless the application answers, and has settled."""
    load.require_success()
    if problem := _settle(load, BASELINE_S):
        raise Conflict(
            f"cannot test {service}: even before any disturbance, {problem}",
            hint="check --port, --path and --timeout, or run: labkit explain "
            + quote(service.removeprefix("compose/")),
        )


def _ready_replicas(progress: LoadProgress) -> dict[str, list[Replica]]:
    return {
        name: [Replica(**fields) for fields in replicas if fields["is_ready"]]
        for name, replicas in progress["workloads"].items()
    }


def _locate_writes(load: RunningLoad, workload: Workload, aim: str) -> None:
    """Record in which files a workload has the writes, while those files still exist."""
    progress, files = load.progress(), dict[str, str]()
    for replica in _ready_replicas(progress)[aim]:
        if (engine := workload.engine_of(replica)) is None:
            return
        with closing(engine):
            found = find_data_files(engine, replica.container, progress["id_prefix"])
        if found is None:
            return
        files |= {path: max(newest, files.get(path, "")) for path, newest in found.items()}
    load.mark("files", workload=aim, files=files)


def _plan(load: RunningLoad, workload: Workload, step: _Step) -> Plan:
    workloads = _ready_replicas(load.progress())
    if not (replicas := workloads[step.aim]):
        raise NotApplicable("no replica is ready")
    if step.name == "node":
        return workload.plan_node(replicas, _store_nodes(workloads, load.summary()["service"]))
    plans = {
        "crash": workload.plan_crash,
        "delete": workload.plan_delete,
        "scale": workload.plan_scale,
        "drain": workload.plan_drain,
        "rollout": workload.plan_rollout,
    }
    return plans[step.name](replicas)


def _store_nodes(workloads: Mapping[str, Sequence[Replica]], front: str) -> set[str]:
    return {
        replica.node
        for name, replicas in workloads.items()
        for replica in replicas
        if name != front and (replica.has_volume or name.startswith("statefulset/"))
    }


def _run_step(load: RunningLoad, workload: Workload, step: _Step, *, reads_back: bool) -> bool:
    """Disturb a workload and restore it. Return whether the application is back to normal."""
    try:
        plan = _plan(load, workload, step)
    except NotApplicable as reason:
        load.report(f"{step.title}: skipped")
        load.mark("begin", name=step.name, workload=step.aim, action=str(reason), skipped=True)
        load.mark("end", problem="")
        return True
    if reads_back:  # a store must have fresh writes to lose
        load.resume()
        _settle(load, BLOCKED_S)
    try:
        problem = _perform(load, plan, step)
    except KeyboardInterrupt:
        load.report("interrupted: restoring what was changed")
        raise
    finally:
        has_changes = bool(workload.journal.entries())
        workload.restore()
    if has_changes or (not problem and load.progress()["unsettled"]):
        problem = _settle(load, BLOCKED_S)
    if reads_back:
        load.read_back()
    if problem:
        load.report(f"stopping: the application has not returned to normal: {problem}")
    return not problem


def _perform(load: RunningLoad, plan: Plan, step: _Step) -> str:
    """Make a change and wait for its effects. Return what has not settled, if anything."""
    load.report(f"{step.title}: {plan.action}")
    load.mark("begin", name=step.name, workload=step.aim, action=plan.action, victim=plan.victim)
    problem = plan.perform() or ""
    unsettled = "" if problem else _settle(load, BLOCKED_S)
    load.mark("end", problem=f"it did not recover: {unsettled}" if unsettled else problem)
    return unsettled


def _settle(load: RunningLoad, timeout_s: float) -> str:
    unsettled = load.settle(timeout_s)
    if not load.progress()["running"]:
        problem = load.summary()["problem"] or "the load was stopped"
        raise Unavailable(f"cannot finish the disturbances: {problem}", hint="run them again")
    return unsettled
