"""The declarations that drills are made of: scenarios, their requirements, and faults.

All text may hold placeholders such as `<web>`, which `fill` replaces with a drill's values.
A script is a sequence of `docker`, `kubectl`, `helm` and `labkit` command lines. The line
`labkit until PATTERN -- COMMAND` waits like `%lab until`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, NamedTuple

from labkit.judging.availability import expect_available
from labkit.judging.checks import Check, Missing, Verdict, verdicts_of
from labkit.judging.state.world import ExecResult, World

__all__ = [
    "App",
    "Companion",
    "Disturbance",
    "Evidence",
    "Fault",
    "Goal",
    "Incident",
    "Scenario",
    "Shell",
    "fill",
    "task",
]

Shell = Callable[[Sequence[str]], ExecResult]
"""A function that runs a command in one running container."""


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
    function: Callable[[App], Verdict | Iterable[Verdict]]
    wait_s: float = 0.0
    added_after: str = ""
    """The last release whose incident did not have this goal, such as "0.8.0"."""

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
    """How to put back a fault that a stop of the lab heals.

    `carrier` prints the IDs of the container or the Pods that have the fault, and is empty if
    something else has it. `script` runs while the `files` have their broken content. A fault that
    `is_resumed` heals only in the learner's own lab, which starts as Docker does.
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
    the script `command`. The question must not give the cause away.
    """

    question: str
    answer: str
    command: str
    also: str = ""
    """Other spellings or parts of the answer that prove as much, separated by spaces."""


@dataclass(frozen=True)
class Fault:
    """One way to break a scenario, or a build-it task if it has no `cause`.

    `edit` holds pairs of texts: one that occurs once in the scenario's files, and its replacement.
    `extra` is appended to the main file first, and the script `after` runs once it is deployed.
    The output of `diagnose` matches the regular expression `shows`. Without a `repair` script, the
    repair is to deploy again with the edit `healthy`, usually none, in place of `edit`. A fault
    that is `alone` needs the rest of the application intact. `domain` is its part of the exam.
    `keeps` are further requirements, which deleting the faulty object would violate. `cancels`
    names the faults whose symptom this one would remove. `needs_memory_limit` marks a fault that
    shows only where the lab enforces memory limits. A fault without `has_history` leaves no room
    for the scenario's `history`.

    `report` is what a user says about it, in place of the requirement's symptom. It must stay true
    if another fault masks this one. With `spares_web`, the web tier keeps answering, if only with
    an error, and with `spares_proxy` the proxy does. With `spares_api`, visitors get a page, but a
    wrong one. A fault `in_state` is in no file that the learner gets: its `edit` is deployed and
    then taken out of the files. A `disturbance` follows the scenario's.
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
    evidence: Evidence | None = None
    """Only an incident's variants have it."""
    undo: str = ""
    """The script that reverts its changes to what the drill has not created, such as a node."""

    @property
    def needs_freezer(self) -> bool:
        return re.search(r"\bdocker (compose )?pause ", self.after) is not None

    @property
    def is_task(self) -> bool:
        return not self.cause


def task(name: str, chapter: str, goal: Goal, hint: str, **fields: Any) -> Fault:
    """Declare a build-it task. The symptom of its `goal` is the assignment."""
    return Fault(name, chapter, goal, "", hint, alone=True, **fields)


@dataclass(frozen=True)
class Scenario:
    """The working application on one platform.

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
    faults: tuple[Fault, ...]
    disturbance: Disturbance | None = None
    history: str = ""
    companion_service: str = ""
    draw: Callable[[Random, Mapping[str, str]], Mapping[str, object]] | None = None
    """Returns further values for the placeholders, or others, given those that every drill has."""
    needs_user_ids: bool = True
    """Whether anything in it runs as, or belongs to, another user than root."""
    loss: Callable[[App], str] | None = None
    """Returns a sentence on what a goal needs and the learner has destroyed for good, or ""."""
    restoration: Callable[[App], str] | None = None
    """Returns the script that reverts the learner's changes outside the drill's namespaces."""
    after_stop: str = ""
    """The script that brings back what a stop of the lab removes, before any fault is put back."""

    def variant(self, fault: str, name: str, evidence: Evidence, **changes: Any) -> Scenario:
        """Return the scenario with only one of its faults, as the variant `name` of an incident."""
        [original] = [candidate for candidate in self.faults if candidate.name == fault]
        return replace(self, faults=(replace(original, name=name, evidence=evidence, **changes),))


class Incident:
    """An exercise's level. Each fault of its scenarios is a variant, and a student gets one.

    The incidents of one exercise differ in their `suffix`, a letter that ends their objects' names.
    `subjects` are the names of what its faults break apart from those objects, such as a node.
    """

    def __init__(
        self, name: str, *scenarios: Scenario, suffix: str = "", subjects: tuple[str, ...] = ()
    ) -> None:
        self.name, self.scenarios, self.suffix, self.subjects = name, scenarios, suffix, subjects
        self.kinds = [fault.name for scenario in scenarios for fault in scenario.faults]


@dataclass(frozen=True)
class App:
    """A drill's application as it runs in a lab, for one round of judging."""

    world: World
    scenario: Scenario
    values: Mapping[str, str]
    _shells: dict[str, list[Shell]] = field(default_factory=dict)

    def __getitem__(self, name: str) -> str:
        return self.values[name]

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
