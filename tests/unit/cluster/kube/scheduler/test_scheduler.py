"""Which node a pod gets, and what people are told when there is none."""

from __future__ import annotations

from labkit.cluster.control import View, WorkQueue, merged
from labkit.cluster.kube.scheduler.controller import Scheduler


class World:
    """A view and the scheduler on it; its writes are carried out at once."""

    def __init__(self):
        self.view, self.revision, self.told = View(), 0, []
        self.driver = WorkQueue(self.view, {"default-scheduler": Scheduler()})

    def put(self, key, value):
        self.revision += 1
        self.driver.on_update(self.view.put(key, value, self.revision))

    def node(self, name, cpu="4", labels=(), **spec):
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, **dict(labels)}}
        status = {"allocatable": {"cpu": cpu, "memory": "4Gi", "pods": "110"}}
        self.put(f"nodes/{name}", {"metadata": metadata, "spec": spec, "status": status})

    def pod(self, name, cpu=None, labels=(), **spec):
        requests = {"resources": {"requests": {"cpu": cpu}}} if cpu else {}
        metadata = {"name": name, "namespace": "default", "uid": name, "labels": dict(labels)}
        value = {"metadata": metadata, "spec": {"containers": [{"name": "c", **requests}], **spec}}
        self.put(f"pods/default/{name}", value)
        return self.run().node_of(name)

    def run(self):
        for _ in range(5):
            for decision in self.driver.decide(1000.0):
                self.told += [event.message for event in decision.events]
                for write in decision.writes:
                    if write.value is None:
                        self.revision += 1
                        self.driver.on_update(self.view.delete(write.key, self.revision))
                        continue
                    stored = self.view.value(write.key)
                    value = write.value if write.based_on else merged(stored, write.value)
                    self.put(write.key, value)
                self.driver.acknowledge(decision, self.revision)
            assert not self.driver.failures
        return self

    def node_of(self, name):
        return self.view.value(f"pods/default/{name}")["spec"].get("nodeName")


def near(name, kind="podAntiAffinity"):
    term = {
        "labelSelector": {"matchLabels": {"app": name}},
        "topologyKey": "kubernetes.io/hostname",
    }
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def test_pods_spread_over_nodes_and_get_a_scheduled_event():
    world = World()
    for name in "abc":
        world.node(name)
    assert {world.pod(f"p{number}") for number in range(3)} == {"a", "b", "c"}
    assert "Successfully assigned default/p0 to a" in world.told


def test_an_unschedulable_pod_gets_one_event_for_each_reason():
    world = World()
    world.node("small", cpu="1")
    world.node("shut", unschedulable=True)
    world.node("room", taints=[{"key": "room", "value": "full", "effect": "NoSchedule"}])
    assert world.pod("big", cpu="2") is None
    first, second = world.told[0].split(" preemption: ")
    assert first == (
        "0/3 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint "
        "{room: full}, 1 node(s) were unschedulable."
    )
    assert second == (
        "0/3 nodes are available: 1 No preemption victims found for incoming pod, "
        "2 Preemption is not helpful for scheduling."
    )
    assert len(world.told) == 1


def test_a_label_that_comes_later_lets_the_pod_run():
    world = World()
    world.node("a")
    assert world.pod("ssd", nodeSelector={"disk": "ssd"}) is None
    assert "1 node(s) didn't match Pod's node affinity/selector" in world.told[0]
    world.node("a", labels={"disk": "ssd"})
    assert world.run().node_of("ssd") == "a"


def test_pod_affinity_and_anti_affinity_decide_placement():
    world = World()
    world.node("a")
    world.node("b")
    first = world.pod("one", labels={"app": "x"}, **near("x"))
    second = world.pod("two", labels={"app": "x"}, **near("x"))
    assert {first, second} == {"a", "b"}
    assert world.pod("three", labels={"app": "x"}, **near("x")) is None
    assert "2 node(s) didn't match pod anti-affinity rules" in world.told[-1]
    assert world.pod("four", labels={"app": "x"}) is None
    assert "existing pods anti-affinity rules" in world.told[-1]
    alone = world.pod("db", labels={"app": "db"}, **near("db", "podAffinity"))
    assert world.pod("web", **near("db", "podAffinity")) == alone


def test_a_host_port_is_used_by_one_pod_per_node():
    world = World()
    world.node("a")
    ports = {"containers": [{"name": "c", "ports": [{"containerPort": 80, "hostPort": 80}]}]}
    assert world.pod("one", **ports) == "a"
    assert world.pod("two", **ports) is None
    assert "free ports" in world.told[-1]


def test_a_high_priority_pod_preempts_the_lowest_priority_pod():
    world = World()
    world.node("a", cpu="2")
    world.pod("low", cpu="1", priority=1)
    world.pod("lower", cpu="1", priority=0)
    assert world.pod("high", cpu="1", priority=100) is None
    assert "Preempted by pod high on node a" in world.told
    assert "deletionTimestamp" in world.view.value("pods/default/lower")["metadata"]
    assert "deletionTimestamp" not in world.view.value("pods/default/low")["metadata"]
    world.revision += 1
    world.driver.on_update(world.view.delete("pods/default/lower", world.revision))
    assert world.run().node_of("high") == "a"


def test_spread_constraints_hold():
    world = World()
    for name in "ab":
        world.node(name, labels={"zone": name})
    rule = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "x"}}}  # fmt: skip
    homes = [
        world.pod(f"p{number}", labels={"app": "x"}, topologySpreadConstraints=[rule])
        for number in range(4)
    ]
    assert sorted(homes) == ["a", "a", "b", "b"]
