"""The declarations that drills and incidents are made of, for labkit's own and an instructor's.

docs/incidents.md explains them, and `scripts` describes the commands of a script. All text may hold
placeholders such as `<web>`, which `fill` replaces with a drill's values.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, Literal, NamedTuple

from labkit.base.lab.paths import LabPaths
from labkit.lessons.checks.availability import expect_available
from labkit.lessons.checks.checks import Check, Verdict, verdicts_of
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.instances import Platform, Shell, find_shells

Need = Literal["freezer", "gateway", "memory", "nodes", "upstream-kubernetes", "user-ids"]
"""What a lab must offer: `docker pause`, the Gateway API, memory limits, work on simulated nodes,
the real control plane, or users other than root."""
Draw = Callable[[Random, Mapping[str, str]], Mapping[str, object]]
"""A function that returns further values for the placeholders, or others, given the common ones."""
GoalFunction = Callable[["App"], bool | Verdict | Iterable[Verdict]]


def fill(text: str, values: Mapping[str, str]) -> str:
    """Return `text` with each known `<name>` replaced by its value."""
    return re.sub(r"<(\w+)>", lambda match: values.get(match[1], match[0]), text)


@dataclass(frozen=True)
class Goal:
    """A requirement on a drill's application: a check function, with placeholders in its texts.

    `symptom` is what a user would report if it is unmet, and `wait_s` is that of its check.
    """

    title: str
    symptom: str
    function: GoalFunction
    wait_s: float = 0.0
    added_after: str = ""
    """The last release whose incident did not have this goal: see `records.course.judged_by`."""

    @property
    def check(self) -> Check:
        hints = (self.symptom,)
        return Check(
            self.title, self.function, self.title, hints=hints, wait_s=self.wait_s, stop=True
        )

    def verdict(self, app: App) -> Verdict:
        """Return the first verdict that fails, or else the last. Each builds on those before it."""
        verdicts = list(verdicts_of(self.check, app))
        return verdicts[-1] if verdicts else Verdict(False, self.title, "nothing to examine")


def goal(title: str, *, wait_s: float = 0.0) -> Callable[[GoalFunction], Goal]:
    """Turn a function of an App into an incident's goal."""
    return lambda function: Goal(title, "", function, wait_s)


@dataclass(frozen=True)
class Companion:
    """An optional part of the topology, which the seed adds and no fault touches.

    It runs the shell `command` in busybox on `network`. `<url>` is the web tier's address.
    """

    role: str
    network: str
    command: str
    description: str
    listens: bool = True


@dataclass(frozen=True)
class Disturbance:
    """An everyday event that a repair must survive, and that touches only what is the drill's.

    `cause` brings it about and returns once it is over. `undo` removes what it has added, if any
    of that is there.
    """

    title: str
    cause: Callable[[App], None]
    undo: Callable[[App], None] = lambda _app: None


@dataclass(frozen=True)
class Relapse:
    """The way to inject a fault again after a stop of the lab has removed it. See `relapse`.

    The script `carrier` prints the IDs of the container or the Pods that have the fault; it is ""
    if neither has it. `script` injects it, and runs while the `files` have their broken content. A
    fault that `is_resumed` survives in a lesson's lab, which resumes its containers as they were.
    It is lost only in the learner's own lab, which starts as Docker does.
    """

    carrier: str
    script: str
    files: tuple[str, ...] = ()
    is_resumed: bool = False

    @classmethod
    def of_container(cls, name: str, script: str, **fields: Any) -> Relapse:
        return cls(f"docker ps -aq --no-trunc --filter name=^{name}$", script, **fields)


class Evidence(NamedTuple):
    """A question that shows whether a student has investigated an incident.

    The `answer` is drawn from the seed, and only the broken lab shows it: it is in the output of
    the script `command`, by default the diagnosis. The question must not give the cause away.
    """

    question: str
    answer: str
    command: str = ""
    also: str = ""
    """Other spellings or parts of the answer that prove as much, separated by spaces."""


_NO_EVIDENCE = Evidence(question="", answer="")


@dataclass(frozen=True)
class Variant:
    """One way in which a scene is broken, or something that the learner must add to it (`task`).

    Progress, hand-ins and editions refer to it by its name.
    """

    name: str
    _: KW_ONLY
    report: str = ""
    """What a user says, if not the goal's symptom. It must stay true if another fault masks it."""
    breaks: Goal
    edit: tuple[str, ...] = ()
    """Pairs of texts: one that occurs once in the scene's files, and its faulty replacement."""
    after: str = ""
    """The script that causes the fault, or its rest, once the scene is deployed."""
    diagnose: str
    """The shortest script that finds the fault. It is also the last hint."""
    shows: str = ""
    """A regular expression for its output while the fault lasts; by default, the evidence."""
    evidence: Evidence = _NO_EVIDENCE
    """Only an incident asks for it."""
    hint: str
    cause: str
    repair: str = ""
    """The script that repairs it. Without one, the scene is deployed again without the `edit`."""
    healthy: tuple[str, ...] = ()
    """The edit that the repaired files have instead, if any."""
    keeps: tuple[Goal, ...] = ()
    """Further goals, which removing the faulty object would violate."""
    needs: tuple[Need, ...] = ()
    extra: str = ""
    """Text that is appended to the scene's first file, before the `edit`."""
    undo: str = ""
    """The script that reverts its changes to what the scene has not created, such as a node."""
    relapse: Relapse | None = None
    disturbance: Disturbance | None = None
    """It is caused after the scene's own."""
    is_task: bool = False
    in_state: bool = False
    """Whether the `edit` is deployed, and then taken out of the learner's files."""
    has_history: bool = True
    """Whether the scene's `history` script runs."""

    # Where a drill is offered. An incident has one chapter and topic for all its variants.
    chapter: str = ""
    topic: str = "containers"
    """Its topic of practice, unless its scene is a topic of its own."""
    domain: str = ""
    """Its part of the exam."""
    alone: bool = False
    """Whether it needs the rest of the application intact."""
    cancels: tuple[str, ...] = ()
    """The faults whose symptom it would remove."""

    # What the shop's visitors get because of it, for which the build waits.
    spares_web: bool = False
    """Whether the web tier still answers, if only with an error."""
    spares_proxy: bool = True
    spares_api: bool = False
    """Whether they get a page, but a wrong one."""
    http_status: int | None = None
    """What the Ingress or Gateway answers."""

    def __post_init__(self) -> None:
        if not self.evidence.command:
            object.__setattr__(self, "evidence", self.evidence._replace(command=self.diagnose))
        if not self.shows:
            object.__setattr__(self, "shows", re.escape(self.evidence.answer))

    @property
    def statement(self) -> str:
        """What the student is told."""
        return self.report or self.breaks.symptom

    def edits(self, *, broken: bool) -> tuple[str, ...]:
        """Return the pairs of texts to replace in the files, before or after the repair."""
        return self.edit if broken else self.healthy


task = partial(Variant, is_task=True, diagnose="", cause="")
"""Declare a build-it task. The symptom of the goal that it `breaks` is the assignment."""


@dataclass(frozen=True, kw_only=True)
class Scene:
    """A working application, the goals that it meets, and the variants that break it.

    It is built in this order: `files` with the variant's edit, `prepare`, `deploy`, `history`, and
    the variant's `after`.
    """

    platform: Platform
    description: str
    first_hint: str
    """Where to look, whichever variant it is."""
    goals: Sequence[Goal]
    variants: Sequence[Variant] = ()
    files: Mapping[str, str] = field(default_factory=dict)
    prepare: str = ""
    deploy: str = ""
    """The script that runs again after a change to the files. A fault may make it fail."""
    history: str = ""
    redeploy: str = ""
    """The command with which the student applies the files. Without one, they get no files."""
    visit: str = ""
    """The command with which the student sees the symptom."""
    draw: Draw | None = None
    needs: tuple[Need, ...] = ()
    workers: int = 1
    """The size of the swarm that is started, if the lab has none, besides its manager."""
    disturbance: Disturbance | None = None
    loss: Callable[[App], str] | None = None
    """Returns a sentence on what a goal needs and the student has destroyed for good, or ""."""
    restoration: Callable[[App], str] | None = None
    """Returns the script that reverts the student's changes outside the scene's namespaces."""
    after_stop: str = ""
    """The script that brings back what a stop of the lab removes, before any fault is put back."""
    roles: Callable[[App, str], list[Shell]] | None = None
    """Returns the running instances of a role, if they are not those of its placeholder's value."""
    name: str = ""
    """What a drill's title calls it; by default, its platform."""
    url: str = ""
    """The address of the shop's web tier. With it, the seed adds companions, and `visit` is only
    the prefix of a command that is to run in the client."""
    companion: str = ""
    """The script that starts one Companion, given as `<name>`, `<network>` and `<command>`."""
    companion_service: str = ""
    """The script that follows it for a Companion that listens on a port."""

    def __post_init__(self) -> None:
        if not self.name:
            object.__setattr__(self, "name", self.platform)

    def shells(self, app: App, role: str) -> list[Shell]:
        """Return the running instances of a role: `<role>`, or in Compose `<role_service>`."""
        if self.roles:
            return self.roles(app, role)
        name = app[f"{role}_service" if self.platform == "compose" else role]
        return find_shells(app.world, self.platform, app["app"], name)


class Incident:
    """An exercise's level, in which each student gets one variant of its scenes.

    The incidents of one exercise differ in their `suffix`, a letter that ends their objects' names.
    `subjects` are the names of what its faults break apart from those objects, such as a node.
    labkit's own have a `chapter` and a `topic`, under which their variants can be practised.
    """

    def __init__(
        self,
        name: str,
        *scenes: Scene,
        suffix: str = "",
        subjects: tuple[str, ...] = (),
        chapter: str = "",
        topic: str = "",
    ) -> None:
        self.name, self.scenes, self.suffix, self.subjects = name, scenes, suffix, subjects
        self.chapter, self.topic = chapter, topic
        self.variants = {
            variant.name: (scene, variant) for scene in scenes for variant in scene.variants
        }
        """Each variant with its scene, by name."""
        for _, variant in self.variants.values():
            if not (variant.report and variant.evidence.answer):
                missing = "evidence" if variant.report else "report"
                raise TypeError(f"the variant {variant.name} needs the argument {missing!r}")
        self.file: Path | None = None
        """The instructor's file that declares it, or None for one of labkit's."""


@dataclass(frozen=True)
class App:
    """The application of a drill or an incident as it runs in a lab, for one round of judging."""

    world: World
    scene: Scene
    values: Mapping[str, str]
    paths: LabPaths | None = None
    """The lab's directories, where a Runner judges it."""
    _shells: dict[str, list[Shell]] = field(default_factory=dict)

    def __getitem__(self, name: str) -> str:
        return self.values[name]

    def fill(self, text: str) -> str:
        """Return `text` with the values in place of its placeholders."""
        return fill(text, self.values)

    def exec(self, name: str, script: str) -> ExecResult:
        """Run a shell script in one running instance of a container, service or workload.

        The student does not see the script, which would say where to look. Raises Missing.
        """
        name = self.fill(name)
        with recording():
            for shell in find_shells(self.world, self.scene.platform, self["app"], name):
                return shell(["sh", "-c", self.fill(script)])
        raise Missing(f"{name} runs", found=f"{name} is not running")

    def shells(self, role: str) -> list[Shell]:
        """Return the running instances of a role. The requirement fails if there is none."""
        if role not in self._shells:
            self._shells[role] = self.scene.shells(self, role)
        if shells := self._shells[role]:
            return shells
        raise Missing(f"{self[role]} runs", found=f"{self[role]} is not running")

    def run(self, role: str, script: str) -> list[ExecResult]:
        """Run a shell script in every running instance of a role."""
        return [shell(["sh", "-c", fill(script, self.values)]) for shell in self.shells(role)]

    def expect_available(self, arguments: str, text: str) -> Verdict:
        """Return whether each of the client's many requests gets a page with `text`."""
        client = self.shells("client")[0]
        return expect_available(client, fill(arguments, self.values), fill(text, self.values))
