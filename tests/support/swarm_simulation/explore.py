"""Run one Swarm simulation and check its invariants.

At every revision, no address or port has two owners, and no node has received a secret that none of
its tasks uses. After the faults stop, services match their acknowledged specs, each slot has one
running task, and nothing remains of deleted objects.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from labkit.base.environment.sim.rng import seeded
from labkit.cluster.control import Controller, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm import controllers
from labkit.cluster.swarm.objects import EMPTY, Cluster, Node, Secret, Service, Task, key_of
from labkit.cluster.swarm.overlays import create_network
from labkit.cluster.swarm.specs import mode_of, specs_equal
from labkit.cluster.swarm.states import TaskState
from tests.support.control_simulation import Faults, Simulation
from tests.support.swarm_simulation.nodes import Agent, Fleet
from tests.support.swarm_simulation.users import NETWORK, SECRETS, SimulatedUsers

_HISTORY_SHOWN = 12


@dataclass
class Outcome:
    """The result of simulating one seed."""

    seed: int
    seconds: float
    revisions: int
    tasks: int
    """The total number of tasks created."""
    deeds: Mapping[str, int] = field(default_factory=dict)
    failure: str | None = None


def explore(seed: int, seconds: float = 60.0) -> Outcome:
    """Simulate one seed. A failure is returned together with the end of the history."""
    rng = seeded(seed)
    fleet = Fleet([f"n{number}" for number in range(1, rng.randrange(5) + 2)])

    def agent(name: str) -> Mapping[str, Controller]:
        return {"agent": Agent(name, fleet)}

    actors: dict[str, Any] = {"manager": controllers}
    if rng.random() < 0.25:
        actors["old leader"] = controllers  # a deposed leader that is still active
    actors |= {name: lambda name=name: agent(name) for name in fleet}
    checks: list[Callable[[View], None]] = [check_unique_allocations, Secrecy(fleet)]
    world = Simulation(actors, rng, Faults(), checks, silence=fleet)
    fleet.now = lambda: world.elapsed
    users = SimulatedUsers(world, fleet, rng)
    failure = None
    try:
        _create_cluster(world, fleet)
        users.create()
        while world.elapsed < seconds:
            world.run(rng.random() * 4.0)
            users.act()
        users.make_peace()
        world.run(35.0)  # long enough for all partitioned nodes to return
        world.settle(300.0)
        check_end(world.truth, users)
    except AssertionError as error:
        recent = "\n".join(f"  {moment}" for moment in world.history[-_HISTORY_SHOWN:])
        failure = f"{error}\n{recent}"
    tasks_created = sum(moment.what.startswith("created tasks/") for moment in world.history)
    return Outcome(seed, world.elapsed, world.truth.revision, tasks_created, users.done, failure)


def _create_cluster(world: Simulation, fleet: Fleet) -> None:
    spec = {"Orchestration": {"TaskHistoryRetentionLimit": 3}}
    records: list[Cluster | Node | Secret] = [Cluster("c", spec)]
    records += [Secret(name, {"Name": name}, "aHVzaA==") for name in SECRETS]
    for name in fleet:
        described = {"Hostname": name, "Resources": {"NanoCPUs": 8 * 10**9}}
        records.append(Node(name, {"Role": "worker", "Availability": "active"}, described, "ready"))
    writes = [Write(key_of(record), record, NEW) for record in records]
    world.write("user", writes)
    body = {"Name": "shop", "IPAM": {"Config": [{"Subnet": "10.0.9.0/24"}]}}
    world.write("user", create_network(world.truth, NETWORK, body, 0.0))


def check_unique_allocations(truth: View) -> None:
    """Assert that no address or port has two owners."""
    owners: dict[tuple[str, object], str] = {}

    def give(what: tuple[str, object], owner: str) -> None:
        other = owners.setdefault(what, owner)
        assert other == owner, f"{other} and {owner} both have {what}"

    for stored in truth.every("tasks"):
        task: Task = stored.value
        if not task.status.state.is_over:
            for network in task.networks:
                for address in network["Addresses"]:
                    give(("address", address.partition("/")[0]), task.name)
    for stored in truth.every("services"):
        service: Service = stored.value
        for virtual_ip in service.endpoint.get("VirtualIPs") or ():
            give(("address", virtual_ip["Addr"].partition("/")[0]), service.name)
        for port in service.endpoint.get("Ports") or ():
            give(("port", port["PublishedPort"]), service.name)


class Secrecy:
    """A check that nodes receive only the secrets that their tasks use."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._named: dict[str, set[str]] = {name: set() for name in fleet}

    def __call__(self, truth: View) -> None:
        """Run the check at the current revision."""
        for task in truth.every("tasks"):
            if task.value.node_id:
                self._named[task.value.node_id] |= secrets_of(task.value)
        for name, host in self._fleet.hosts.items():
            leaked = host.secrets - self._named[name]
            assert not leaked, f"{name} was told {leaked}, and never had a task that names them"


def secrets_of(task: Task) -> set[str]:
    """Return the IDs of the secrets that a task uses."""
    container = task.spec.get("ContainerSpec") or EMPTY
    return {reference["SecretID"] for reference in container.get("Secrets") or ()}


def check_end(truth: View, people: SimulatedUsers) -> None:
    """Assert that the final state matches the acknowledged specs."""
    services = {stored.value.id: stored.value for stored in truth.every("services")}
    assert set(services) == set(people.agreed), f"{set(services)} are there, not {people.agreed}"
    for name, service in services.items():
        before, spec = people.agreed[name][0], people.agreed[name][-1]
        turned_back = str(service.update.get("State", "")).startswith("rollback")
        assert service.spec == spec or (turned_back and service.spec == before), (
            f"{name} is not what was agreed: {service.spec}, {service.update}"
        )
        tasks = [
            stored_task.value
            for stored_task in truth.every("tasks")
            if stored_task.value.service_id == name
        ]
        _check_tasks(service, tasks, list(people.fleet))
    for stored in truth.every("tasks"):
        assert stored.value.service_id in services, f"{stored.value.name} is left of its service"
    for name, host in people.fleet.hosts.items():
        tasks = [
            stored_task.value
            for stored_task in truth.every("tasks")
            if stored_task.value.node_id == name
        ]
        needed = {
            secret
            for task in tasks
            if task.desired <= TaskState.COMPLETE
            for secret in secrets_of(task)
        }
        assert host.secrets <= needed, f"{name} still has {host.secrets - needed}"
    for stored in truth.every("claims"):
        owner = stored.value.owner
        assert truth.get(owner) is not None, f"{stored.key} is kept for {owner}, which is gone"


def _check_tasks(service: Service, tasks: list[Task], nodes: list[str]) -> None:
    mode = mode_of(service.spec)
    expected_state = TaskState.COMPLETE if mode.endswith("-job") else TaskState.RUNNING
    settings = next(iter(service.spec["Mode"].values()))
    filling = [
        task
        for task in tasks
        if task.status.state == expected_state and task.iteration in (None, service.iteration)
    ]
    slot_counts = Counter(task.slot or task.node_id for task in filling)
    number = settings.get("Replicas", settings.get("TotalCompletions"))
    twice = [slot for slot, count in slot_counts.items() if count > 1]
    assert not twice, f"{service.name} runs twice in {twice}: {tasks}"
    # A scale-down removes the slots that keep nodes balanced, not those with the highest numbers.
    expected = len(nodes) if number is None else number
    assert len(slot_counts) == expected, (
        f"{service.name} has tasks in {set(slot_counts)}, wanted: {expected}"
    )
    if not str(service.update.get("State", "")).endswith("paused"):
        old = [
            task.name
            for task in filling
            if not specs_equal(task.spec, service.spec["TaskTemplate"])
        ]
        assert not old, f"{service.name} was updated, and not its tasks {old}"
