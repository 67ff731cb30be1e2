"""The planner of `up`, `create` and `scale`.

The order is: remove obsolete objects, create networks and volumes, create or recreate containers,
and only when all that has succeeded start them in dependency order. An error in one service
therefore stops nothing that is running.

A changed container is recreated without losing its anonymous volumes: the new one is created under
a temporary name, the old one is stopped and removed, and the new one is renamed. After an
interruption the planner finds either both (it removes the temporary one) or only the temporary one
(it renames it).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace

from labkit.commands.compose.planning.plan import (
    COMPLETED,
    HEALTHY,
    READY,
    Container,
    Create,
    CreateNetwork,
    CreateVolume,
    Plan,
    Remove,
    RemoveNetwork,
    RemoveVolume,
    Rename,
    Resource,
    ServiceGoal,
    Start,
    State,
    Stop,
    Wait,
    topological_order,
)


@dataclass(frozen=True, slots=True)
class Goal:
    """The desired state for `up`: services, and the networks and volumes that they use.

    `orphans` are containers to remove, and `renewed` names volumes to recreate empty. If `start` is
    false, containers are only created. With `wait`, the plan ends when they are ready.
    """

    services: Sequence[ServiceGoal]
    networks: Sequence[Resource] = ()
    volumes: Sequence[Resource] = ()
    orphans: Sequence[Container] = ()
    renewed: Collection[str] = ()
    start: bool = True
    wait: bool = False


def plan_up(goal: Goal, state: State) -> Plan:
    """Return the plan that leads from `state` to `goal`, which is empty if they match."""
    return _Planner(goal, state).plan()


@dataclass(slots=True)
class _ServicePlan:
    """The planner's working state for one service."""

    goal: ServiceGoal
    kept: list[Container] = field(default_factory=list)
    made: list[str] = field(default_factory=list)  # names of the containers that will be created
    steps: list[int] = field(default_factory=list)  # the steps that create or recreate them
    is_replaced: bool = False
    started: list[int] = field(default_factory=list)

    @property
    def names(self) -> tuple[str, ...]:
        return (*(container.name for container in self.kept), *self.made)


class _Planner:
    def __init__(self, goal: Goal, state: State) -> None:
        self.goal = goal
        self.state = state
        self.result = Plan()
        self.services = {service.name: _ServicePlan(service) for service in goal.services}
        self.needs = {
            service.name: [*service.depends_on, *service.joins, *_network_owner(service)]
            for service in goal.services
        }
        self.ground: list[int] = []  # steps that create networks and volumes
        self.rebuilt: set[str] = set()  # networks that are recreated
        self.stopped: dict[str, int] = {}  # the stop step of each container, by id
        self.waits: dict[Wait, int] = {}  # the step of each wait
        self.removed: set[str] = {orphan.id for orphan in goal.orphans}

    def plan(self) -> Plan:
        for container in self.goal.orphans:
            self._remove(container)
        self._plan_networks()
        self._plan_volumes()
        order = topological_order(self.needs)
        for name in order:
            self._plan_containers(self.services[name])
        if self.goal.start:
            self.result.making = len(self.result)  # the create phase ends here
            for name in order:
                self._start(self.services[name])
            if self.goal.wait:
                for name in order:
                    self._wait_until_ready(self.services[name])
        return self.result

    def _stop(
        self, container: Container, after: Iterable[int] = (), *, quietly: bool = False
    ) -> int:
        if container.id not in self.stopped:
            self.stopped[container.id] = self.result.add(Stop(container, quietly), after)
        return self.stopped[container.id]

    def _remove(self, container: Container, *, quietly: bool = False) -> int:
        after = [self._stop(container, quietly=quietly)] if container.is_up else []
        return self.result.add(Remove(container, quietly=quietly), after)

    # -- networks and volumes ------------------------------------------------------------------

    def _plan_networks(self) -> None:
        for network in self.goal.networks:
            existing = self.state.networks.get(network.name)
            after: list[int] = []
            if existing is not None:
                if not existing[1] or existing[1] == network.config_hash:
                    continue
                # Its configuration has changed, and a network cannot be modified.
                self.rebuilt.add(network.name)
                attached = [
                    container
                    for container in self.state.containers
                    if network.name in container.networks
                ]
                stops = [self._stop(container) for container in attached if container.is_up]
                after = [self.result.add(RemoveNetwork(network.name), stops)]
            self.ground.append(self.result.add(CreateNetwork(network.key, network.name), after))

    def _plan_volumes(self) -> None:
        for volume in self.goal.volumes:
            after: list[int] = []
            if volume.name in self.goal.renewed:
                users = [
                    container
                    for container in self.state.containers
                    if _mounts_volume(container, volume.name)
                ]
                removals = [
                    self._remove(container)
                    for container in users
                    if container.id not in self.removed
                ]
                self.removed |= {container.id for container in users}
                after = [self.result.add(RemoveVolume(volume.name), removals)]
            elif volume.name in self.state.volumes:
                continue
            self.ground.append(self.result.add(CreateVolume(volume.key, volume.name), after))

    # -- containers ----------------------------------------------------------------------------

    def _plan_containers(self, service: _ServicePlan) -> None:
        goal = service.goal
        after = [*self.ground]
        for name in (*goal.joins, *_network_owner(goal)):
            if name in self.services:
                after += self.services[name].steps
        existing = self._current_containers(service)
        existing.sort(
            key=lambda replica: (self._is_obsolete(service, replica), replica.number, replica.name)
        )
        for container in existing[goal.scale :]:
            self._remove(container)
        for container in existing[: goal.scale]:
            if self._is_obsolete(service, container):
                self._replace(service, container, after)
            else:
                service.kept.append(container)
        number = max((replica.number for replica in existing), default=0)
        for _ in range(goal.scale - len(existing)):
            number += 1
            name = goal.container_name(number)
            service.steps.append(self.result.add(Create(goal.name, number, name), after))
            service.made.append(name)

    def _current_containers(self, service: _ServicePlan) -> list[Container]:
        """Return a service's containers, and plan the clean-up of any interrupted recreation."""
        by_number: dict[int, list[Container]] = {}
        for container in self.state.containers:
            if container.id in self.removed:
                continue
            if container.service == service.goal.name and not container.is_one_off:
                by_number.setdefault(container.number, []).append(container)
        current: list[Container] = []
        for number, candidates in sorted(by_number.items()):
            candidates.sort(key=lambda candidate: (candidate.is_interim, candidate.name))
            first, *others = candidates
            for container in others:
                if not container.is_interim:
                    current.append(container)  # created by hand with Compose's labels, so it counts
                    continue
                # The next recreation needs this temporary name.
                service.steps.append(self._remove(container, quietly=True))
            if first.is_interim:
                name = service.goal.container_name(number)
                service.steps.append(self.result.add(Rename(first.name, name)))
                first = replace(first, name=name, is_interim=False)
            current.append(first)
        return current

    def _is_obsolete(self, service: _ServicePlan, container: Container) -> bool:
        goal = service.goal
        if container.state in ("dead", "removing"):
            return True
        owner = self.services.get(goal.joins_network_of)
        if any(self.services[name].is_replaced for name in goal.joins if name in self.services):
            return True
        if owner is not None and (
            owner.is_replaced
            or container.network_mode not in {f"container:{replica.id}" for replica in owner.kept}
        ):
            return True
        if any(self._has_stale_network(container, network) for network in goal.networks):
            return True
        if not {str(mount.get("Name")) for mount in container.mounts}.issuperset(goal.volumes):
            return True  # the key now refers to another volume
        if goal.recreate != "changed":
            return goal.recreate == "always"
        return container.config_hash != goal.config_hash or (
            bool(goal.image) and container.image != goal.image
        )

    def _has_stale_network(self, container: Container, network: str) -> bool:
        """Return whether a container's network is missing, detached or has been recreated."""
        if network in self.rebuilt or network not in container.networks:
            return True
        existing = self.state.networks.get(network)
        attached_id = container.networks[network]
        return existing is None or (bool(attached_id) and attached_id != existing[0])

    def _replace(self, service: _ServicePlan, container: Container, after: Iterable[int]) -> None:
        name = service.goal.container_name(container.number)
        interim = f"{container.id[:12]}_{name}"
        create = Create(service.goal.name, container.number, interim, instead_of=container)
        # Any rename left from an interrupted recreation must finish first.
        created = self.result.add(create, [*after, *service.steps])
        last = self._stop(container, [created], quietly=True) if container.is_up else created
        removed = self.result.add(Remove(container, quietly=True), [created, last])
        service.steps.append(self.result.add(Rename(interim, name), [removed]))
        service.made.append(name)
        service.is_replaced = True

    # -- starting ------------------------------------------------------------------------------

    def _start(self, service: _ServicePlan) -> None:
        goal = service.goal
        restarted = any(
            dependency.restart and name in self.services and self.services[name].is_replaced
            for name, dependency in goal.depends_on.items()
        )
        starting = [
            (container.name, container.state == "paused")
            for container in service.kept
            if container.state not in ("running", "restarting")
            or container.id in self.stopped
            or restarted
        ]
        starting += [(name, False) for name in service.made]
        if not starting:
            # `up` still waits for a dependency that starts again, such as a migration.
            if any(self.services[name].started for name in self.services.keys() & goal.depends_on):
                self._start_prerequisites(service)
            return
        stops = [
            self._stop(container) for container in service.kept if restarted and container.is_up
        ]
        after = [*stops, *self._start_prerequisites(service)]
        for name, is_paused in starting:
            service.started.append(self.result.add(Start(goal.name, name, is_paused), after))

    def _start_prerequisites(self, service: _ServicePlan) -> list[int]:
        """Return the steps that must finish before a service may start."""
        after: list[int] = []
        for name in self.needs[service.goal.name]:
            other = self.services.get(name)
            if other is None:
                continue
            after += other.started
            dependency = service.goal.depends_on.get(name)
            if dependency is not None and dependency.condition in (HEALTHY, COMPLETED):
                wait = Wait(name, dependency.condition, other.names, dependency.required)
                after.append(self._add_wait(wait, other.started))
        return after

    def _add_wait(self, wait: Wait, after: Iterable[int]) -> int:
        """Return the index of the step for `wait`, adding the step if it does not exist."""
        if wait not in self.waits:
            self.waits[wait] = self.result.add(wait, after)
        return self.waits[wait]

    def _wait_until_ready(self, service: _ServicePlan) -> None:
        """Wait until a service is running or healthy, or has completed if a dependent requires
        that.
        """
        name = service.goal.name
        dependencies = [other.goal.depends_on.get(name) for other in self.services.values()]
        must_complete = any(
            dependency is not None and dependency.condition == COMPLETED
            for dependency in dependencies
        )
        if service.names:
            wait = Wait(name, COMPLETED if must_complete else READY, service.names)
            self._add_wait(wait, service.started)


def _mounts_volume(container: Container, volume: str) -> bool:
    return any(mount.get("Name") == volume for mount in container.mounts)


def _network_owner(goal: ServiceGoal) -> tuple[str, ...]:
    return (goal.joins_network_of,) if goal.joins_network_of else ()
