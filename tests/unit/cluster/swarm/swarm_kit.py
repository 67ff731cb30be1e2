"""A swarm for simulations: its managers, nodes without processes, users who change their minds."""

from dataclasses import replace

from labkit.cluster.control import Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm import controllers
from labkit.cluster.swarm.objects import Cluster, Node, Service
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.updater import rolled_back
from tests.support.simulation import simulate
from tests.support.swarm_simulation.nodes import Agent, Fleet

RUNNING = TaskState.RUNNING


def template(image="web:1", **more):
    return {"ContainerSpec": {"Image": image}, "RestartPolicy": {"Delay": 10**9}, **more}


def service(name="web", replicas=3, mode=None, image="web:1", update=None, **more):
    spec = {
        "Name": name,
        "TaskTemplate": template(image, **more),
        "Mode": mode or {"Replicated": {"Replicas": replicas}},
    }
    if update is not None:
        spec["UpdateConfig"] = update
    return Service(id=name, spec=spec)


def begin(*services, nodes=3):
    """The event that makes everything."""
    actual_nodes = [
        Node(
            id=f"n{number}",
            spec={"Role": "worker", "Availability": "active"},
            description={"Hostname": f"n{number}", "Resources": {"NanoCPUs": 8 * 10**9}},
            state="ready",
        )
        for number in range(1, nodes + 1)
    ]
    cluster = Cluster(id="c", spec={"Orchestration": {"TaskHistoryRetentionLimit": 5}})
    records = [cluster, *actual_nodes, *services]
    return lambda _: [Write(f"{record.kind}/{record.id}", record, NEW) for record in records]


def change(key, **fields):
    """The event that sets fields of a record."""

    def act(truth):
        stored = truth.get(key)
        return [Write(key, replace(stored.value, **fields), stored.revision)]

    return act


def respec(name="web", *, replicas=None, image=None, rollback=False, update=None):
    """The event of `docker service update`, `scale` or `rollback`."""

    def act(truth):
        stored = truth.get(f"services/{name}")
        old = stored.value
        if rollback:
            fields = {**rolled_back(old, 0.0, "manually"), "previous_spec": old.spec}
            return [Write(stored.key, replace(old, **fields), stored.revision)]
        spec = dict(old.spec)
        if replicas is not None:
            spec["Mode"] = {"Replicated": {"Replicas": replicas}}
        if image is not None:
            spec["TaskTemplate"] = template(image)
        if update is not None:
            spec["UpdateConfig"] = update
        new = replace(
            old,
            spec=spec,
            spec_version=stored.revision,
            previous_spec=old.spec,
            previous_spec_version=old.spec_version,
            round=old.round + 1,
            update={},
        )
        return [Write(stored.key, new, stored.revision)]

    return act


def tasks(view, name="web"):
    return [
        deployment.value
        for deployment in view.every("tasks")
        if deployment.value.service_id == name
    ]


def running(view, name="web"):
    return [task for task in tasks(view, name) if task.status.state == RUNNING]


def no_slot_twice(view):
    """Two tasks of one slot never run at once on nodes that are there."""
    observed = {}
    for task in running(view, "web"):
        node = view.value(f"nodes/{task.node_id}")
        if node is not None and node.state == "ready":
            other = observed.setdefault(task.slot or task.node_id, task)
            assert other is task, f"{other.name} and {task.name} run at the same time"


def run_seed(events, seed, nodes=3, faults=None, checks=(no_slot_twice,), seconds=30.0):
    """Live through a seed with managers and nodes; the world at the end."""
    actors = {"manager": controllers}
    fleet = Fleet([f"n{number}" for number in range(1, nodes + 1)])
    for name in fleet:
        actors[name] = lambda name=name: {"agent": Agent(name, fleet)}
    return simulate(actors, seed, events=events, faults=faults, checks=checks, seconds=seconds)
