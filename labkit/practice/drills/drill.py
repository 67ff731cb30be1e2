"""A drill: the scene, faults and values that a seed selects, and its verdict on a lab."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import combinations, permutations
from pathlib import Path
from random import Random

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.lessons.checks.checklist import Checklist, evaluate_all
from labkit.lessons.checks.checks import Check, CheckResult, Verdict, evaluate, eventually, expect
from labkit.lessons.checks.state.commands import record_command
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.world import World
from labkit.lessons.progress.store import TOPICS
from labkit.practice.drills.assigned_faults import ASSIGNED_FAULTS
from labkit.practice.drills.catalog import FAULTS, INCIDENT_OF
from labkit.practice.drills.catalog.shop import (
    COMPANIONS_RUN,
    PAGE,
    companions_of,
    draw_values,
    entry_url,
)
from labkit.practice.drills.catalog.starters import STARTER
from labkit.practice.drills.model import (
    App,
    Disturbance,
    Goal,
    Incident,
    Need,
    Scene,
    Variant,
    fill,
)

MAX_FAULTS = 3
_RECONNECT_S = 15.0
DEPLOY_SCRIPT = "deploy.sh"
_FIRST_HINT_BY_HAND = (
    "Start with what runs (docker ps -a), then read the logs of each tier in turn. docker inspect "
    "shows how a container was started: read it before you remove one."
)


@dataclass(frozen=True)
class Judgement:
    """The results of a drill's goals, and then of its disturbances.

    `lost` has the verdict on each goal that was met until a disturbance.
    """

    goals: dict[Goal, CheckResult]
    disturbances: list[CheckResult]
    lost: dict[Goal, Verdict]

    @property
    def checklist(self) -> Checklist:
        return Checklist((*self.goals.values(), *self.disturbances))


@dataclass(frozen=True)
class Drill:
    """One generated problem. The seed and the faults' names determine all of it.

    A `suffix` makes a copy with other object names, which can run beside the original.
    With `shows_all_files`, the learner gets the files exactly as they were deployed, as in assigned
    drills.
    """

    seed: int
    names: tuple[str, ...]
    suffix: str = ""
    shows_all_files: bool = False
    parent: Path | None = None
    """Where the directory of its files is, if not in the usual place."""
    declared_in: Incident | None = None
    """The incident that has its variant. Without it, labkit's catalog has the names."""
    paths: LabPaths | None = field(default=None, compare=False)
    """The lab in which it is built, which `<files>` and `<kubeconfig>` depend on."""

    def in_lab(self, paths: LabPaths) -> Drill:
        """Return this drill with the directories of a lab."""
        return replace(self, paths=paths)

    def app(self, world: World) -> App:
        """Return its application, for one round of judging."""
        return App(world, self.scene, self.values, self.paths)

    @property
    def incident(self) -> Incident | None:
        """The incident of which this is a variant, if any."""
        return self.declared_in or INCIDENT_OF.get(self.names[0])

    @property
    def is_incident(self) -> bool:
        return self.incident is not None

    @property
    def scene(self) -> Scene:
        return self._declarations[self.names[0]][0]

    @property
    def faults(self) -> list[Variant]:
        return [self._declarations[name][1] for name in self.names]

    @property
    def _declarations(self) -> Mapping[str, tuple[Scene, Variant]]:
        return self.incident.variants if self.incident else FAULTS

    @property
    def is_task(self) -> bool:
        return all(fault.is_task for fault in self.faults)

    @property
    def variant(self) -> Variant:
        """The only fault of an incident."""
        [variant] = self.faults
        return variant

    @property
    def needs(self) -> set[Need]:
        return {need for fault in self.faults for need in (*self.scene.needs, *fault.needs)}

    @property
    def is_in_state(self) -> bool:
        """Whether a fault is only in the running objects, and in none of the learner's files."""
        return not self.shows_all_files and any(fault.in_state for fault in self.faults)

    @property
    def is_by_hand(self) -> bool:
        """Whether deploy.sh is withheld, because it would reveal the faults or undo them."""
        return self.is_in_state and DEPLOY_SCRIPT in self.scene.files

    @property
    def first_hint(self) -> str:
        """Where to look, whichever fault it is."""
        return self.fill(_FIRST_HINT_BY_HAND if self.is_by_hand else self.scene.first_hint)

    @property
    def disturbances(self) -> list[Disturbance]:
        own = (fault.disturbance for fault in self.faults)
        return list(filter(None, (self.scene.disturbance, *own)))

    @cached_property
    def values(self) -> dict[str, str]:
        random = Random(f"values {self.seed}")  # noqa: S311 - must be repeatable
        values = draw_values(random)
        if self.scene.draw:
            values |= {key: str(value) for key, value in self.scene.draw(random, values).items()}
        app = values["app"]
        values = {name: text.replace(app, app + self.suffix) for name, text in values.items()}
        values["directory"] = f"drill-{values['app']}"
        if not self.scene.url:
            for companion in companions_of(values):
                del values[companion.role]
            if parent := self.parent or (self.paths and self.paths.home / "drills"):
                values["files"] = shlex.quote(str(parent / values["directory"]))
            if self.paths:
                values["kubeconfig"] = shlex.quote(str(self.paths.kubeconfig))
        return values

    @property
    def namespaces(self) -> list[str]:
        """The namespaces of a drill on Kubernetes: `<app>`, and each value `<…_namespace>`."""
        others = (text for name, text in self.values.items() if name.endswith("_namespace"))
        return list(dict.fromkeys([self.values["app"], *others]))

    @property
    def requirements(self) -> list[Goal]:
        added = (extra for fault in self.faults for extra in (fault.breaks, *fault.keeps))
        companions = [COMPANIONS_RUN] if companions_of(self.values) else []
        return list(dict.fromkeys([*self.scene.goals, *companions, *added]))

    @property
    def description(self) -> str:
        companions = (companion.description for companion in companions_of(self.values))
        return " ".join([self.scene.description, *companions])

    @property
    def prepare(self) -> str:
        """The script that creates everything except the two tiers."""
        scripts = [self.scene.prepare]
        for companion in companions_of(self.values):
            fields = {
                "name": f"<{companion.role}>",
                "network": companion.network,
                "command": fill(companion.command, {"url": self.scene.url}),
            }
            scripts.append(fill(self.scene.companion, fields))
            if companion.listens:
                scripts.append(fill(self.scene.companion_service, fields))
        return "\n".join(scripts)

    @property
    def visit(self) -> str:
        """The command that requests the shop's page as a visitor."""
        if not self.scene.url:
            return self.scene.visit
        return f"{self.scene.visit} timeout 3 wget -qO- {entry_url(self.scene.url, self.values)}"

    def fill(self, text: str) -> str:
        """Return `text` with this drill's values."""
        return fill(text, self.values)

    def files(self, *, broken: bool) -> dict[str, str]:
        """Return the application's files. Raises Conflict if two faults edit the same text."""
        files = dict(self.scene.files)
        if extra := "".join(fault.extra for fault in self.faults):
            files[next(iter(files))] += extra
        for fault in self.faults:
            edit = fault.edits(broken=broken)
            for old, new in zip(edit[::2], edit[1::2], strict=True):
                if sum(text.count(old) for text in files.values()) != 1:
                    raise Conflict(
                        f"{fault.name}: {old!r} does not occur exactly once in the files"
                    )
                files = {name: text.replace(old, new) for name, text in files.items()}
        return {self.fill(name): self.fill(text) for name, text in files.items()}

    def given_files(self, *, broken: bool) -> dict[str, str]:
        """Return the files that the learner has."""
        files = self.files(broken=broken and not self.is_in_state)
        return {n: text for n, text in files.items() if n != DEPLOY_SCRIPT or not self.is_by_hand}

    def evaluate(self, world: World, goals: list[Goal], wait_s: float = 0.0) -> Checklist:
        """Return the results of `goals`, once all are met together or `wait_s` has passed."""
        met: dict[Goal, CheckResult] = {}

        def are_met() -> Verdict:
            nonlocal met
            met = self._met_so_far(world, goals)
            return expect(len(met) == len(goals), expected=len(goals), found=len(met))

        if wait_s and eventually(are_met, wait_s).passed:
            return Checklist(tuple(met[goal] for goal in goals))
        return evaluate_all(map(self._check_of, goals), self.app(world))

    def evaluate_after(
        self, world: World, disturbance: Disturbance, goals: list[Goal]
    ) -> Checklist:
        """Cause a disturbance, and return the results of `goals` after it."""
        app = self.app(world)
        try:
            disturbance.cause(app)
            return self.evaluate(world, goals, _RECONNECT_S)
        finally:
            disturbance.undo(app)

    def judge_all(
        self, world: World, *, wait_s: float = 0.0, optional: Collection[Goal] = ()
    ) -> Judgement:
        """Judge every goal. Then cause each disturbance, and judge the goals that were met again.

        A disturbance happens only if a fault is repaired, and every unmet goal is `optional`.
        """
        goals, broken = self.requirements, {fault.breaks for fault in self.faults}
        results = self.evaluate(world, goals, wait_s).results
        judgement = Judgement(dict(zip(goals, results, strict=True)), [], {})
        met = [goal for goal in goals if judgement.goals[goal].outcome == "met"]
        is_decided = True
        for disturbance in self.disturbances:
            met = [goal for goal in met if goal not in judgement.lost]
            survives = partial(self._survives, disturbance, met, judgement.lost)
            check = Check("survives", survives, disturbance.title)
            result = CheckResult(check, "skipped", 0.0)
            if is_decided and broken & set(met) and set(goals) <= {*met, *optional}:
                result = evaluate(check, world)
                is_decided = result.outcome != "not judged"
                if result.outcome == "unmet" and judgement.lost.keys().isdisjoint(met):
                    # The disturbance itself has missed something, such as a container.
                    judgement.lost.update(dict.fromkeys(met, verdict_of(result)))
            judgement.disturbances.append(result)
        return judgement

    def _survives(
        self, disturbance: Disturbance, goals: list[Goal], lost: dict[Goal, Verdict], world: World
    ) -> Verdict | bool:
        """Return whether goals hold after a disturbance, and add those that do not to `lost`."""
        checklist = self.evaluate_after(world, disturbance, goals)
        for goal, result in zip(goals, checklist.results, strict=True):
            if result.outcome == "unmet":
                found = f"no longer true: {result.check.title}\n{verdict_of(result).found}"
                lost[goal] = expect(False, expected=disturbance.title, found=found)
        if unmet := checklist.first_unmet:
            for command in unmet.commands:
                record_command(command.command, command.status, command.output)
            return next(lost[goal] for goal in goals if goal in lost)
        if checklist.first_not_judged:
            raise CannotJudge(checklist.first_not_judged.problem)
        return True

    def judge(self, requirement: Goal, world: World) -> Verdict:
        """Return the verdict on one requirement. Raises CannotJudge."""
        return verdict_of(self.evaluate(world, [requirement]).results[0])

    def verdicts(self, world: World) -> list[Verdict]:
        """Return the verdicts on all requirements. Raises CannotJudge."""
        return list(map(verdict_of, self.evaluate(world, self.requirements).results))

    def is_solved(self, world: World) -> bool:
        """Return whether all requirements are met. It stops at the first that is not."""
        return len(self._met_so_far(world, self.requirements)) == len(self.requirements)

    def _met_so_far(self, world: World, goals: list[Goal]) -> dict[Goal, CheckResult]:
        """Return the results before the first goal that is not met, trying broken ones first."""
        app = self.app(world)
        suspects = [fault.breaks for fault in self.faults]
        met = {}
        for goal in sorted(goals, key=lambda goal: goal not in suspects):
            result = evaluate(self._check_of(goal), app, wait=False)
            if result.outcome != "met":
                break
            met[goal] = result
        return met

    def _check_of(self, goal: Goal) -> Check:
        def function(app: App) -> Verdict:
            if goal.wait_s:  # an App remembers the containers that it has seen
                app = self.app(app.world)
            verdict = goal.verdict(app)
            expected, found = self.fill(verdict.expected), self.fill(verdict.found)
            return replace(verdict, expected=expected, found=found)

        return replace(goal.check, function=function, title=self.fill(goal.title))


def verdict_of(result: CheckResult) -> Verdict:
    """Return a requirement's result as a verdict of a larger check. Raises CannotJudge."""
    if result.outcome == "not judged":
        raise CannotJudge(f"cannot judge “{result.check.title}”: {result.problem}")
    title = result.check.title
    if not result.losses:
        is_met = result.outcome == "met"
        return expect(is_met, expected=title, found="" if is_met else "not checked yet")
    loss = result.losses[0]
    expected = title if loss.expected in ("", title) else f"{title} ({loss.expected})"
    found = "\n".join(map(for_terminal, loss.found.splitlines()))
    return expect(False, expected=expected, found=found)


def topic_of_fault(name: str) -> str:
    """Return the topic under which a fault is offered and counted."""
    if name in INCIDENT_OF:
        return INCIDENT_OF[name].topic
    scene, fault = FAULTS[name]
    return scene.name if scene.name in TOPICS else fault.topic


def choose_drill(
    seed: int, topic: str = "", count: int = 0, *, build: bool = False, assigned: bool = False
) -> Drill:
    """Return the drill of a seed: `count` faults (by default one to three), or one task.

    Raises InvalidParameter for an unknown topic or an impossible count.
    """
    if topic and topic not in TOPICS:
        raise InvalidParameter(f"there is no topic {topic!r}", hint=f"one of: {', '.join(TOPICS)}")
    if not 0 <= count <= (1 if build else MAX_FAULTS):
        raise InvalidParameter(f"a drill has 1 to {MAX_FAULTS} faults, or one build-it task")
    random = Random(f"faults {seed}")  # noqa: S311 - must be repeatable
    names = _random_kinds(build=build, assigned=assigned)
    topics = sorted({topic_of_fault(name) for name in names})
    topic = topic or random.choice(topics)
    names = sorted(name for name in names if topic_of_fault(name) == topic)
    if not names:
        raise InvalidParameter(
            f"the topic {topic} has no build-it task", hint=f"these have one: {', '.join(topics)}"
        )
    random.shuffle(names)
    count = count or (1 if build else random.choice((1, 1, 1, 2, 2, 3)))
    if count > 1:
        names = [name for name in names if not FAULTS[name][1].alone]
    drills = (Drill(seed, chosen, "", assigned) for chosen in combinations(names, count))
    drill = next(filter(_is_consistent, drills))
    # An outage comes first in reports and hints, because it hides the other faults.
    ordered = sorted(drill.names, key=lambda name: FAULTS[name][1].breaks is not PAGE)
    return replace(drill, names=tuple(ordered))


def _random_kinds(*, build: bool, assigned: bool) -> list[str]:
    """Return the faults or tasks that a seed can select. Starters would change every seed's."""
    return [
        name
        for name, (scene, fault) in FAULTS.items()
        if fault.is_task == build and scene.name != STARTER
        if name in ASSIGNED_FAULTS or not assigned
    ]


def _is_consistent(drill: Drill) -> bool:
    """Return whether no fault of a drill edits the same text as another, or cancels it."""
    # Deploying the repair of a file would undo a fault in the running state.
    faults = drill.faults
    if drill.is_in_state and not all(fault.in_state for fault in faults):
        return False
    for fault, other in permutations(faults, 2):
        overlaps = any(old in text for old in fault.edit[::2] for text in other.edit[::2])
        if overlaps or other.name in fault.cancels or (fault.extra and other.extra):
            return False
    try:
        for broken in (True, False):
            drill.files(broken=broken)
    except Conflict:
        return False
    return True
