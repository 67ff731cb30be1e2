"""The course of `load --disturb` and `--release`: for each step, change, wait and read back."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from itertools import product
from shlex import quote

from labkit.base.errors import Conflict, InvalidParameter, Unavailable
from labkit.base.polling import wait_until
from labkit.client.targets.disturbances.absence import plan_hang, plan_outage
from labkit.client.targets.disturbances.data_files import find_data_files
from labkit.client.targets.disturbances.guard import guarded
from labkit.client.targets.disturbances.selection import open_workload
from labkit.client.targets.disturbances.versions import Version
from labkit.client.targets.disturbances.workload import (
    BLOCKED_S,
    RESTORE_S,
    NotApplicable,
    Plan,
    Release,
    Workload,
)
from labkit.client.targets.running_load import BASELINE_S, RunningLoad
from labkit.client.targets.source import PublicApiSource
from labkit.load.record import Replica
from labkit.load.results import LoadTimeline
from labkit.load.steps import ABSENCES, HANG, MIGRATE, OUTAGE, PREPARE, RELEASE, REPLACE, ROLLBACK
from labkit.load.storage import scope_of

# A drain crowds the replicas onto fewer nodes. It therefore follows the node's failure, and the
# rollout spreads them again.
_DISTURBANCES = ("crash", "delete", "scale", "node", "drain", "rollout", *ABSENCES)
_ENDING_A_PROCESS = ("crash", "delete", "rollout", OUTAGE)
_RUNNING = "the version that ran before"


@dataclass(frozen=True, kw_only=True)
class Course:
    """What is to happen under load: the disturbances, and then the release."""

    disturbances: Sequence[str] = ()
    """Their names as the user wrote them, perhaps with `all`."""
    first: Version | None = None
    """The version over which `second` is released, or None for the one that runs."""
    second: Version | None = None

    def steps(self, service: str, aims: Sequence[str]) -> list[tuple[str, str]]:
        """Return the aim and the name of each disturbance, in order.

        Only a dependency is taken away. If none is aimed at, a step that was asked for by name
        stays, so that the result says why it was skipped.
        """
        asked, has_dependency = self.disturbances, any(aim != service for aim in aims)
        names = [name for name in _DISTURBANCES if name in asked or "all" in asked]
        return [
            (aim, name)
            for aim, name in product(aims, names)
            if aim != service or name not in ABSENCES or (name in asked and not has_dependency)
        ]


def parse_disturbances(text: str) -> list[str]:
    """Return the names in a list with commas. Raises InvalidParameter."""
    names = text.split(",")
    for name in names:
        if name not in ("all", *_DISTURBANCES):
            raise InvalidParameter(
                f"--disturb: there is no disturbance {name!r}",
                hint=f"write all, or some of {','.join(_DISTURBANCES)}",
            )
    return names


def disturb(
    load: RunningLoad,
    course: Course,
    operand: str,
    namespace: str,
    on_result: Callable[[LoadTimeline], None],
) -> None:
    """Take an application through a course. Raises LabkitError.

    `on_result` gets the run so far, as soon as the result of its latest step is known.
    """
    load.wait_for_requests()
    summary = load.summary()
    if isinstance(load.source, PublicApiSource):
        aims, target = ", ".join(summary["aims"]), load.source.target
        load.report(f"Disturbing {aims} outside the lab, on {target.description}")
    service, sender = summary["service"], next(reversed(summary["sent_from"]), "")
    with ExitStack() as stack:
        workloads = {
            name: stack.enter_context(closing(open_workload(load.source, name, namespace, sender)))
            for name in dict.fromkeys([*load.replicas(), *summary["aims"]])
        }
        conductor = _Conductor(load, course, summary, workloads, on_result)
        # All workloads of a cluster share one journal, so any of them can restore the others.
        front, arguments = workloads[service], (operand, service, namespace, sender, load.path)
        stack.enter_context(front.journal)
        stack.enter_context(guarded(front.journal, *arguments, selection=load.source.selection))
        for entry in front.journal.entries():
            load.report(f"restoring {entry['what']}, which an earlier run left changed")
        front.restore()
        try:
            conductor.run()
        except KeyboardInterrupt:
            load.report("interrupted: restoring what was changed")
            raise
        finally:
            front.restore()


class _Stopped(Exception):
    """The reason why no further step can be judged."""


class _Conductor:
    def __init__(
        self,
        load: RunningLoad,
        course: Course,
        summary: LoadTimeline,
        workloads: Mapping[str, Workload],
        on_result: Callable[[LoadTimeline], None],
    ) -> None:
        self._load, self._course, self._workloads = load, course, workloads
        self._on_result = on_result
        self._service, self._reads_back = summary["service"], "writes" in summary
        self._front = workloads[self._service]
        self._steps = course.steps(self._service, summary["aims"])
        self._planned = [name for _, name in self._steps]
        self._planned += [RELEASE, ROLLBACK] if course.second else []
        self._number = 0
        self._files: dict[str, Mapping[str, str] | None] = {}
        """By workload, the files that hold writes, or None if they cannot be searched."""
        self._ended: set[str] = set()
        """The workloads of which a process was ended on purpose."""
        self._older: set[tuple[str, str, int]] = set()
        """The processes that ran when the latest step began. One of them may have a cache."""
        self._is_replaced = False
        load.mark("prepare", names=self._planned)

    def run(self) -> None:
        self._load.require_success()
        if problem := self._settle(BASELINE_S):
            raise Conflict(
                f"cannot test {self._service}: even before any disturbance, {problem}",
                hint="check --port, --path and --timeout, or run: labkit explain "
                + quote(self._service.removeprefix("compose/")),
            )
        self._check_versions()
        if self._reads_back:
            self._load.read_back()
        try:
            for aim, name in self._steps:
                self._disturb(aim, name)
            if self._course.second:
                self._release(self._course.first, self._course.second)
            if self._reads_back and self._older and not self._is_replaced:
                self._replace_servers()
        except _Stopped as reason:
            self._load.report(f"stopping: {reason}")

    # -- one step ----------------------------------------------------------------------------------

    def _add_step(self, name: str) -> None:
        self._planned.append(name)
        self._load.mark("prepare", names=self._planned)

    def _begin(self, aim: str, name: str, action: str, **fields: object) -> None:
        self._number += 1
        title = name if aim == self._service else f"{name} {aim}"
        text = "skipped" if fields.get("skipped") else action
        self._load.report(f"[{self._number}/{len(self._planned)}] {title}: {text}")
        self._load.mark("begin", name=name, workload=aim, action=action, **fields)

    def _skip(self, aim: str, name: str, reason: str) -> None:
        self._begin(aim, name, reason, skipped=True)
        self._load.mark("end", problem="")

    def _write_first(self) -> None:
        """End the pause of a read-back. A store must have fresh writes to lose."""
        if self._reads_back:
            self._load.resume()
            self._load.wait_for_responses()

    def _perform(self, aim: str, name: str, plan: Plan) -> tuple[str, str]:
        """Make a change and wait for its effects. Return its problem, and what has not settled."""
        self._older = _processes(self._load.ready_replicas().values())
        self._begin(aim, name, plan.action, victim=plan.victim)
        problem = plan.perform() or ""
        unsettled = "" if problem else self._settle()
        if unhealthy := plan.unhealthy():
            unsettled = unsettled or self._settle()
        problem = problem or plan.check()
        text = problem or (unsettled and f"it did not recover: {unsettled}")
        self._load.mark("end", problem=text, unhealthy=unhealthy)
        return problem, unsettled

    def _conclude(self, *, may_sample: bool = False) -> None:
        """Read the writes back, and show the step's result. The last read-back reads them all."""
        if self._reads_back and self._number == len(self._planned):
            replicas = self._load.ready_replicas()
            servers = _processes(replicas[name] for name in {self._service, *self._servers()})
            self._is_replaced = self._older.isdisjoint(servers)
        if self._reads_back:
            may_sample = may_sample and not self._is_replaced
            self._load.read_back(after_replacement=self._is_replaced, may_sample=may_sample)
        load = self._load.summary()
        self._on_result(load)
        if self._reads_back and (unreadable := load["writes"]["unreadable"]):
            raise _Stopped(f"no further write can be read back: {unreadable['reason']}")

    def _settle(self, timeout_s: float = BLOCKED_S) -> str:
        unsettled = self._load.settle(timeout_s)
        if not self._load.progress()["running"]:
            problem = self._load.summary()["problem"] or "the load was stopped"
            raise Unavailable(f"cannot finish the disturbances: {problem}", hint="run them again")
        return unsettled

    # -- disturbances ------------------------------------------------------------------------------

    def _disturb(self, aim: str, name: str) -> None:
        """Disturb a workload and restore it."""
        self._locate_writes(aim)
        try:
            plan = self._plan(aim, name)
        except NotApplicable as reason:
            self._skip(aim, name, str(reason))
            return
        self._write_first()
        _, unsettled = self._perform(aim, name, plan)
        if name in _ENDING_A_PROCESS:
            self._ended.add(aim)
        has_changes = bool(self._front.journal.entries())
        self._front.restore()
        if has_changes or (not unsettled and self._load.progress()["unsettled"]):
            unsettled = self._settle()
        self._conclude(may_sample=not unsettled)
        if unsettled:
            raise _Stopped(f"the application has not returned to normal: {unsettled}")

    def _plan(self, aim: str, name: str) -> Plan:
        workloads, workload = self._load.ready_replicas(), self._workloads[aim]
        if not (replicas := workloads[aim]):
            raise NotApplicable("no replica is ready")
        if name in ABSENCES and aim == self._service:
            raise NotApplicable("it takes a dependency away; name that with --aim")
        if name == OUTAGE:
            return plan_outage(self._load, aim, self._workloads)
        if name == HANG:
            return plan_hang(self._load, aim, workload)
        if name == "node":
            stores = [
                key for key in workloads if key != self._service and _is_store(key, workloads)
            ]
            nodes = {replica.node for key in stores for replica in workloads[key]}
            return workload.plan_node(replicas, nodes)
        plans = {
            "crash": workload.plan_crash,
            "delete": workload.plan_delete,
            "scale": workload.plan_scale,
            "drain": workload.plan_drain,
            "rollout": workload.plan_rollout,
        }
        return plans[name](replicas)

    def _locate_writes(self, aim: str) -> None:
        """Record in which files a workload has the writes, while those files still exist."""
        if not self._reads_back or aim in self._files:
            return
        self._files[aim], files = None, dict[str, str]()
        if not (prefix := self._load.progress()["id_prefix"]):
            return
        for replica in self._load.ready_replicas()[aim]:
            if (engine := self._workloads[aim].engine_of(replica)) is None:
                return
            with closing(engine):
                found = find_data_files(engine, replica.container, prefix)
            if found is None:
                return
            files |= {path: max(newest, files.get(path, "")) for path, newest in found.items()}
        self._files[aim] = files
        self._load.mark("files", workload=aim, files=files)

    # -- a release ---------------------------------------------------------------------------------

    def _plan_release(self, version: Version) -> Release:
        return self._front.plan_release(version, self._load.ready_replicas())

    def _check_versions(self) -> None:
        """Raise LabkitError before anything is changed, if a version cannot be released."""
        versions = list(filter(None, (self._course.first, self._course.second)))
        releases = [self._plan_release(version) for version in versions]
        if releases and not any(item.changed for item in releases) and not releases[-1].migrations:
            raise Conflict(
                f"cannot release {versions[-1].label}: it would change nothing in the application",
                hint="write --release RUNNING,NEW with the image that runs and another, or two "
                "directories of manifests",
            )
        if releases:
            first = self._course.first
            running = first.label if first and not releases[0].changed else _RUNNING
            self._load.mark("phase", name=running)

    def _release(self, first: Version | None, second: Version) -> None:
        self._locate_writes(self._service)
        name_of_first = first.label if first else _RUNNING
        if first and (setup := self._plan_release(first)).changed:
            self._add_step(PREPARE)
            plan = Plan(f"start with {first.label}", setup.perform, check=setup.check)
            if problem := self._release_step(PREPARE, plan, name_of_first):
                raise _Stopped(f"the first version does not work: {problem}")
        kept, release = len(self._front.journal.entries()), self._plan_release(second)
        for _ in release.migrations:
            self._add_step(MIGRATE)
        self._write_first()
        for plan in release.migrations:
            # The first version may fail from now on, so the writes are read only by the second.
            problem, _ = self._perform(self._service, MIGRATE, plan)
            if problem:
                self._conclude()
                raise _Stopped("nothing was released; run the migration yourself to read its log")
            self._on_result(self._load.summary())
        action = f"release {second.label} to {', '.join(release.changed) or 'no workload'}"
        self._release_step(
            RELEASE, Plan(action, release.perform, check=release.check), second.label
        )
        action = f"go back to {name_of_first}"
        action += ", on the migrated data" if release.migrations else ""
        plan = Plan(action, partial(self._front.restore, keep=kept))
        if problem := self._release_step(ROLLBACK, plan, name_of_first):
            raise _Stopped(f"the application has not returned to normal: {problem}")
        if kept:  # the writes were read under the first version, and a third must not read them
            self._is_replaced = True
            self._load.report(f"restoring {_RUNNING}")
            self._front.restore()
            self._load.wait_for_replicas(RESTORE_S)

    def _release_step(self, name: str, plan: Plan, label: str) -> str:
        """Change to the version `label`, and let it read every write. Return what went wrong."""
        self._write_first()
        self._load.mark("phase", name=f"the {name}")
        problem, unsettled = self._perform(self._service, name, plan)
        self._load.mark("phase", name=label)
        if self._reads_back:  # some writes must be this version's alone
            self._load.wait_for_responses()
        self._conclude()
        return problem or unsettled

    # -- the last read-back ------------------------------------------------------------------------

    def _servers(self) -> list[str]:
        """Return the workloads that may have a cache, and whose replacement loses no data.

        Another workload than the first may be a store that keeps everything in memory. It counts
        as a server only if one of its processes has ended, and no write was lost.
        """
        replicas, writes = self._load.ready_replicas(), self._load.summary()["writes"]
        names = [] if self._would_lose_data(replicas[self._service]) else [self._service]
        others = [] if writes["verdict"] == "failed" else sorted(self._ended - {self._service})
        return names + [key for key in others if not (self._files[key] or _is_store(key, replicas))]

    def _would_lose_data(self, replicas: Sequence[Replica]) -> bool:
        if self._service.startswith("compose/"):  # a restart keeps a container's files
            return False
        self._locate_writes(self._service)
        if (files := self._files[self._service]) is None:
            return self._service not in self._ended
        return any(scope_of(path, item) != "lasting" for path in files for item in replicas)

    def _replace_servers(self) -> None:
        """Replace the servers while no request is sent, and read every write once more."""
        self._add_step(REPLACE)
        replicas, names = self._load.ready_replicas(), self._servers()
        try:
            if self._service not in names:
                raise NotApplicable(f"{self._service} may keep data outside a lasting volume")
            replacements = [self._workloads[name].plan_replace(replicas[name]) for name in names]
        except NotApplicable as reason:
            self._skip(self._service, REPLACE, str(reason))
            self._load.read_back()
            return

        def are_replaced() -> bool:
            current = self._load.ready_replicas()
            is_complete = all(len(current[name]) >= len(replicas[name]) for name in names)
            return is_complete and self._older.isdisjoint(
                _processes(map(current.__getitem__, names))
            )

        def replace() -> None:
            for replacement in replacements:
                replacement()
            wait_until(are_replaced, RESTORE_S, every_s=0.2)
            if self._front.journal.entries():
                self._front.restore()
                self._load.wait_for_replicas(RESTORE_S)
            self._load.resume()  # without a readiness probe, only an answer shows that they listen

        action = f"replace the servers of {', '.join(names)}, so that no cache can answer"
        self._perform(self._service, REPLACE, Plan(action, replace))
        self._conclude()


def _processes(workloads: Iterable[Sequence[Replica]]) -> set[tuple[str, str, int]]:
    """Return a key for each replica that changes when its process is replaced."""
    return {(item.name, item.container, item.crashes) for items in workloads for item in items}


def _is_store(name: str, workloads: Mapping[str, Sequence[Replica]]) -> bool:
    return name.startswith("statefulset/") or any(item.has_volume for item in workloads[name])
