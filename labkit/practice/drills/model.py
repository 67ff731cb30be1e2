"""The declarations that drills are made of: scenarios, their goals, faults and build-it tasks.

All text may hold placeholders such as `<web>`, which `fill` replaces with a drill's values.
`scripts` describes the commands of a script, and `scene` has the declarations of incidents.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any, Literal, Protocol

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
    """The last release whose incident did not have this goal: see `coursefiles.judged_by`."""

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


@dataclass(frozen=True)
class Fault:
    """One way to break a drill's scenario.

    For example, `edit=("PORT=<api_port>\\n", "")` deletes a variable, so that the API listens on
    its default port. The fault `breaks` the goal that visitors get the page. Its `diagnose` is
    `docker exec <api> netstat -ltn`, and that `shows` `:8000`.

    Injection and repair:

    - `edit` has pairs of texts: one that occurs once in the scenario's files, and its replacement.
      `extra` is appended to the main file first. The script `after` runs after the deployment.
    - With `in_state`, the `edit` is deployed and then taken out of the learner's files.
    - `repair` is a script. Without one, the repair is to deploy again with the edit `healthy`,
      usually none, in place of `edit`.
    - The output of the script `diagnose` matches the regular expression `shows`.
    - `keeps` are further goals, which deleting the faulty object would violate. `disturbance` is
      caused after the scenario's own.

    What the learner sees:

    - `report` is a user's complaint, shown in place of the goal's symptom. It must stay true if
      another fault masks this one.
    - With `spares_web`, the web tier still answers, if only with an error, and with `spares_proxy`
      the proxy does. With `spares_api`, visitors get a page, but a wrong one.

    Where it can be used:

    - A fault that is `alone` needs the rest of the application intact. `cancels` names the faults
      whose symptom this one would remove.
    - Without `has_history`, the scenario's `history` script is not run.
    - `domain` is its part of the exam. `needs_memory_limit` adds "memory" to its `needs`.
    """

    name: str
    chapter: str
    breaks: Goal
    cause: str
    hint: str
    diagnose: str = ""
    shows: str = ""
    edit: tuple[str, ...] = ()
    healthy: tuple[str, ...] = ()
    extra: str = ""
    after: str = ""
    repair: str = ""
    keeps: tuple[Goal, ...] = ()
    cancels: tuple[str, ...] = ()
    alone: bool = False
    domain: str = ""
    needs_memory_limit: bool = False
    has_history: bool = True
    report: str = ""
    spares_web: bool = False
    spares_proxy: bool = True
    in_state: bool = False
    disturbance: Disturbance | None = None
    spares_api: bool = False
    topic: str = "containers"
    """Its topic of practice, unless its scenario is a topic of its own."""
    http_status: int | None = None
    """What the Ingress or Gateway answers because of it."""
    relapse: Relapse | None = None
    needs: tuple[Need, ...] = ()

    def __post_init__(self) -> None:
        if self.needs_memory_limit and "memory" not in self.needs:
            object.__setattr__(self, "needs", (*self.needs, "memory"))

    @property
    def statement(self) -> str:
        """What the learner is told."""
        return self.report or self.breaks.symptom

    def edits(self, *, broken: bool) -> tuple[str, ...]:
        """Return the pairs of texts to replace in the files, before or after the repair."""
        return self.edit if broken else self.healthy


@dataclass(frozen=True)
class BuildTask:
    """Something that the learner must add to a working scenario, in a drill or an exam.

    `breaks` is the goal that is not met yet, and its symptom is the assignment. The solution is the
    script `repair`, or else to deploy again with the edit `healthy`. Other fields are as in Fault.
    """

    name: str
    chapter: str
    breaks: Goal
    hint: str
    healthy: tuple[str, ...] = ()
    extra: str = ""
    repair: str = ""
    keeps: tuple[Goal, ...] = ()
    domain: str = ""
    disturbance: Disturbance | None = None
    topic: str = "containers"
    needs: tuple[Need, ...] = ()

    @property
    def statement(self) -> str:
        """What the learner is told."""
        return self.breaks.symptom

    def edits(self, *, broken: bool) -> tuple[str, ...]:
        """Return the pairs of texts to replace in the files, before or after the solution."""
        return () if broken else self.healthy


def task(name: str, chapter: str, goal: Goal, hint: str, **fields: Any) -> BuildTask:
    """Declare a build-it task. The symptom of its `goal` is the assignment."""
    return BuildTask(name, chapter, goal, hint, **fields)


@dataclass(frozen=True)
class Scenario:
    """The working application of a drill, on one platform.

    The script `prepare` runs once, and `deploy` again after each change to `files`, of which the
    first is the main file. The learner gets the files if `redeploy` says how to apply them.
    The script `companion` starts one Companion, given as `<name>`, `<network>` and `<command>`.
    The script `companion_service` follows it for a Companion that listens on a port.
    `shells` returns the running instances of a role: web, api, client or a companion's. `url` is
    the web tier's address, and `visit` the prefix of a command that is to run in the client.
    The script `history` stores the earlier orders after the first deployment.
    A scenario without a `url` has no companions, and its `visit`, if any, is a whole command.
    """

    name: str
    description: str
    files: Mapping[str, str]
    prepare: str
    companion: str
    deploy: str
    redeploy: str
    url: str
    visit: str
    first_hint: str
    shells: Callable[[App, str], list[Shell]]
    requirements: tuple[Goal, ...]
    faults: tuple[Fault | BuildTask, ...]
    disturbance: Disturbance | None = None
    history: str = ""
    companion_service: str = ""
    draw: Draw | None = None
    needs: tuple[Need, ...] = ("user-ids",)
    platform: Platform = "docker"


class Setting(Protocol):
    """What a goal may ask of a drill's Scenario or an incident's Scene."""

    @property
    def platform(self) -> Platform: ...

    @property
    def files(self) -> Mapping[str, str]: ...

    @property
    def shells(self) -> Callable[[App, str], list[Shell]]: ...


@dataclass(frozen=True)
class App:
    """The application of a drill or an incident as it runs in a lab, for one round of judging."""

    world: World
    scenario: Setting
    values: Mapping[str, str]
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
            for shell in find_shells(self.world, self.scenario.platform, self["app"], name):
                return shell(["sh", "-c", self.fill(script)])
        raise Missing(f"{name} runs", found=f"{name} is not running")

    def shells(self, role: str) -> list[Shell]:
        """Return the running instances of a role. The requirement fails if there is none."""
        if role not in self._shells:
            self._shells[role] = self.scenario.shells(self, role)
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
