"""The planner's data types: current state, desired state, and the actions between them.

Nothing here performs I/O. A `Plan` is a list of steps, each with the indexes of the steps that must
finish before it; independent steps may run in parallel. Planning again after all steps have run
gives an empty plan, and after only some have run it gives the remainder
(`test_plan_properties.py`). That is why `up` after a `kill -9` reaches the same state as an
uninterrupted one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

STARTED = "service_started"
HEALTHY = "service_healthy"
COMPLETED = "service_completed_successfully"
# The condition of `up --wait`: healthy if the service has a health check, else running.
READY = "ready"


# -- current state -------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Container:
    """A container of the project, as the engine lists it. `networks` maps names to ids."""

    id: str
    name: str
    service: str
    number: int
    state: str = "running"
    config_hash: str = ""
    image: str = ""
    networks: Mapping[str, str] = field(default_factory=dict)
    network_mode: str = ""
    is_one_off: bool = False
    is_interim: bool = False
    mounts: tuple[Mapping[str, Any], ...] = ()
    depends_on: tuple[str, ...] = ()

    @property
    def is_up(self) -> bool:
        """Return whether the container is running, restarting or paused."""
        return self.state in ("running", "restarting", "paused")


@dataclass(frozen=True, slots=True)
class State:
    """The current state on the engine: the project's containers, and all networks and volumes.

    `networks` maps names to (id, configuration hash) and `volumes` maps names to the hash. The hash
    is "" for an object that Compose did not create.
    """

    containers: tuple[Container, ...] = ()
    networks: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    volumes: Mapping[str, str] = field(default_factory=dict)


# -- desired state -------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Resource:
    """A network or volume: its key in the file, its engine name and its configuration hash."""

    key: str
    name: str
    config_hash: str = ""


@dataclass(frozen=True, slots=True)
class Dependency:
    """A `depends_on` entry. With `restart`, the dependent restarts when the dependency does."""

    condition: str = STARTED
    restart: bool = False
    required: bool = True


@dataclass(frozen=True, slots=True)
class ServiceGoal:
    """The desired state of one service.

    `networks` and `volumes` are the engine names of what its containers attach to and mount.
    `pattern` is the format of container names. `joins` lists the services whose namespaces or
    volumes it shares. `recreate` is `changed`, `always` or `never`.
    """

    name: str
    scale: int = 1
    config_hash: str = ""
    image: str = ""
    networks: tuple[str, ...] = ()
    depends_on: Mapping[str, Dependency] = field(default_factory=dict)
    volumes: tuple[str, ...] = ()
    joins: tuple[str, ...] = ()
    joins_network_of: str = ""
    pattern: str = "{service}-{number}"
    recreate: str = "changed"

    def container_name(self, number: int) -> str:
        """Return the name of the service's container with this number."""
        return self.pattern.format(service=self.name, number=number)


# -- steps ---------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class CreateNetwork:
    key: str
    name: str


@dataclass(frozen=True, slots=True)
class RemoveNetwork:
    name: str


@dataclass(frozen=True, slots=True)
class CreateVolume:
    key: str
    name: str


@dataclass(frozen=True, slots=True)
class RemoveVolume:
    name: str


@dataclass(frozen=True, slots=True)
class RemoveImage:
    name: str


@dataclass(frozen=True, slots=True)
class Create:
    """Create a container. It replaces `instead_of` and inherits its anonymous volumes."""

    service: str
    number: int
    name: str
    instead_of: Container | None = None


@dataclass(frozen=True, slots=True)
class Stop:
    """Stop a container. With `quietly` it is not reported, being part of another action."""

    container: Container
    quietly: bool = False


@dataclass(frozen=True, slots=True)
class Remove:
    """Remove a container, and its anonymous volumes if `volumes` is true."""

    container: Container
    volumes: bool = False
    quietly: bool = False


@dataclass(frozen=True, slots=True)
class Rename:
    """Rename a recreated container from its temporary name `old` to its final name."""

    old: str
    name: str


@dataclass(frozen=True, slots=True)
class Start:
    """Start the container `name`, or unpause it if `is_paused`."""

    service: str
    name: str
    is_paused: bool = False


@dataclass(frozen=True, slots=True)
class Wait:
    """Wait until every container in `names` meets `condition`."""

    service: str
    condition: str
    names: tuple[str, ...]
    required: bool = True


Action = (
    CreateNetwork
    | RemoveNetwork
    | CreateVolume
    | RemoveVolume
    | RemoveImage
    | Create
    | Stop
    | Remove
    | Rename
    | Start
    | Wait
)


@dataclass(frozen=True, slots=True)
class Step:
    """An action that may start once the steps with the indexes in `after` have finished."""

    action: Action
    after: frozenset[int] = frozenset()


@dataclass(slots=True)
class Plan:
    """A list of steps, each of which depends only on earlier ones.

    The first `making` steps are the create phase and the rest the start phase, which runs after it.
    `making` is None if there is only one phase.
    """

    steps: list[Step] = field(default_factory=list)
    making: int | None = None

    def add(self, action: Action, after: Iterable[int] = ()) -> int:
        """Append a step and return its index."""
        self.steps.append(Step(action, frozenset(after)))
        return len(self.steps) - 1

    def split_phases(self) -> tuple[Plan, Plan]:
        """Return the create phase and the start phase as separate plans."""
        boundary = len(self.steps) if self.making is None else self.making
        later = [
            Step(
                step.action,
                frozenset(index - boundary for index in step.after if index >= boundary),
            )
            for step in self.steps[boundary:]
        ]
        return Plan(self.steps[:boundary]), Plan(later)

    def __len__(self) -> int:
        return len(self.steps)

    def __iter__(self) -> Iterator[Step]:
        return iter(self.steps)

    @property
    def actions(self) -> list[Action]:
        """The actions, in a valid sequential order."""
        return [step.action for step in self.steps]


def topological_order(needs: Mapping[str, Iterable[str]]) -> list[str]:
    """Sort names so that each follows its dependencies. Dependencies that are not keys are skipped.

    A validated file has no cycles; if there is one, its closing edge is ignored.
    """
    order: list[str] = []
    visited: set[str] = set()
    for root in sorted(needs):
        stack: list[tuple[str, Iterator[str]]] = []
        if root not in visited:
            visited.add(root)
            stack.append((root, iter(sorted(needs[root]))))
        while stack:
            name, remaining = stack[-1]
            unvisited = next(
                (
                    dependency
                    for dependency in remaining
                    if dependency in needs and dependency not in visited
                ),
                None,
            )
            if unvisited is None:
                order.append(name)
                stack.pop()
            else:
                visited.add(unvisited)
                stack.append((unvisited, iter(sorted(needs[unvisited]))))
    return order


def dependency_closure(needs: Mapping[str, Iterable[str]], names: Iterable[str]) -> set[str]:
    """Return `names` and all their direct and indirect dependencies."""
    closure: set[str] = set()
    pending = list(names)
    while pending:
        if (name := pending.pop()) not in closure:
            closure.add(name)
            pending += needs.get(name, ())
    return closure


def dependents(needs: Mapping[str, Iterable[str]], names: Sequence[str]) -> set[str]:
    """Return `names` and all services that depend on them, directly or indirectly."""
    closure = set(names)
    for name in topological_order(needs):
        if not closure.isdisjoint(needs[name]):
            closure.add(name)
    return closure
