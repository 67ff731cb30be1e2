"""Hollow nodes report pods as a kubelet would, without processes, as in Kubemark.

Statuses follow "Pod Lifecycle" at kubernetes.io.
"""

import pytest

from labkit.base.kubeapi.conditions import condition
from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.hollow import WORK_S, HollowKubelets, hollow_node, on_node
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import conditions, pod

SCHEDULED = {"type": "PodScheduled", "status": "True"}
EARLIER = "1970-01-01T00:01:00Z"


class Cluster:
    """One hollow node and one real node, with the hollow kubelets' writes applied by `sync`."""

    def __init__(self):
        self.view, self.kubelets = View(), HollowKubelets()
        self.view.index("pods", "node", on_node)
        self.put("nodes/hollow", hollow_node("hollow", 1, EARLIER, "v1"))
        self.put("nodes/real", {"metadata": {"name": "real"}})

    def put(self, key, value):
        """Store an object, and return the nodes that this wakes."""
        update = self.view.put(key, value, self.view.revision + 1)
        return list(self.kubelets.keys(self.view, update))

    def bind(self, name, node="hollow", status=None, metadata=None, **spec):
        value = pod({"name": "c"}, **{"nodeName": node, **spec})
        value["metadata"] |= {"uid": name, "generation": 1, **(metadata or {})}
        value["status"] = status or {"phase": "Pending", "conditions": [SCHEDULED]}
        return self.put(f"pods/default/{name}", value)

    def sync(self, now, node="hollow"):
        outcome = self.kubelets.reconcile(self.view, f"nodes/{node}", now)
        for write in outcome.writes:
            if write.value is not None:
                self.put(write.key, self.view.value(write.key) | write.value)
        return outcome

    def status(self, name):
        return self.view.value(f"pods/default/{name}")["status"]


@pytest.fixture
def cluster():
    return Cluster()


def test_only_pods_on_hollow_nodes_are_simulated(cluster):
    assert cluster.bind("a") == ["nodes/hollow"]
    assert cluster.bind("b", "real") == cluster.bind("c", "missing") == []
    assert not cluster.sync(60, "real").writes
    assert not cluster.sync(60, "missing").writes


def test_replicas_run_at_once_with_addresses_and_container_ids_of_their_own(cluster):
    containers = [{"name": "c", "image": "i"}]
    for name in "ab":
        cluster.bind(name, containers=containers)
    cluster.sync(60)
    cluster.bind("c", containers=containers)
    cluster.sync(60)
    statuses = [cluster.status(name) for name in "abc"]
    assert [status["podIP"] for status in statuses] == [f"10.128.1.{host}" for host in (2, 3, 4)]
    assert len({status["containerStatuses"][0]["containerID"] for status in statuses}) == 3
    for status in statuses:
        assert status["phase"] == "Running"
        assert conditions(status).items() >= {"Ready": "True", "PodScheduled": "True"}.items()
    assert not cluster.sync(600).writes
    assert cluster.bind("a", status=statuses[0]) == []


def test_init_containers_have_completed_and_other_conditions_are_kept(cluster):
    status = {"phase": "Pending", "conditions": [SCHEDULED]}
    cluster.bind("a", status=status, init=[{"name": "i"}])
    cluster.sync(60)
    [init] = cluster.status("a")["initContainerStatuses"]
    assert init["state"]["terminated"]["reason"] == "Completed"
    assert condition(cluster.status("a"), "PodScheduled") == SCHEDULED


@pytest.mark.parametrize("policy", ["Never", "OnFailure"])
def test_a_pod_that_runs_to_completion_succeeds_after_its_work(cluster, policy):
    cluster.bind("a", restartPolicy=policy)
    cluster.sync(60)
    assert cluster.sync(60.5).again_at == 60 + WORK_S
    assert cluster.status("a")["phase"] == "Running"
    cluster.sync(70)
    status = cluster.status("a")
    assert (status["phase"], status["startTime"]) == ("Succeeded", EARLIER)
    assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 0
    assert condition(status, "PodScheduled") == SCHEDULED
    assert not cluster.sync(80).writes


def test_a_changed_spec_is_observed_without_a_restart(cluster):
    cluster.bind("a")
    cluster.sync(60)
    assert cluster.bind("a", status=cluster.status("a"), metadata={"generation": 2})
    cluster.sync(90)
    expected = {"observedGeneration": 2, "startTime": EARLIER, "podIP": "10.128.1.2"}
    assert cluster.status("a").items() >= expected.items()
    assert not cluster.sync(100).writes


def test_a_terminating_pod_is_deleted_at_once(cluster):
    assert cluster.bind("a", status={"phase": "Running"}, metadata={"deletionTimestamp": EARLIER})
    assert [write[:2] for write in cluster.sync(60).writes] == [("pods/default/a", None)]
