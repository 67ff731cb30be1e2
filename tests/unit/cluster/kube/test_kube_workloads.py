"""DaemonSets, Jobs and garbage collection in a bad world, under many seeds."""

from collections import Counter

import pytest

from labkit.base.kubeapi import pods
from labkit.base.kubeapi.conditions import is_condition_true
from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.controllers.daemonset import DaemonSetController
from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.cluster.kube.controllers.garbage_collector import GarbageCollector
from labkit.cluster.kube.controllers.job import JobController
from labkit.cluster.kube.controllers.namespace import NamespaceController
from labkit.cluster.kube.controllers.owners import delete_gracefully
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from labkit.cluster.kube.simulation import admitted
from tests.support.simulation import simulate
from tests.unit.cluster.kube.kube_kit import (
    Wellbeing,
    change,
    create,
    deployment,
    labelled,
    template,
)


def managers():
    return {
        "daemonset-controller": DaemonSetController(),
        "deployment-controller": DeploymentController(),
        "garbage-collector": GarbageCollector(Catalog()),
        "job-controller": JobController(),
        "namespace-controller": NamespaceController("a certificate"),
        "replicaset-controller": ReplicaSetController(),
        "statefulset-controller": StatefulSetController(),
    }


ACTORS = {"manager": managers, "node": lambda: {"kubelet": Wellbeing()}}


def workload(kind, name, image, **spec):
    api = "batch/v1" if kind == "Job" else "apps/v1"
    metadata = {"name": name, "namespace": "default"}
    spec = {"selector": labelled(name), "template": template(name, image), **spec}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}


def node(name):
    return create("nodes", {"metadata": {"name": name, "labels": {}}, "spec": {}, "status": {}})


def delete(key, *finalizers):
    def act(view):
        stored = view.get(key)
        metadata = {**stored.value["metadata"]}
        if not finalizers:
            return delete_gracefully(stored, 1_700_000_000.0)
        metadata |= {
            "finalizers": [word for word in finalizers if word],
            "deletionTimestamp": "2023-11-14T22:13:20Z",
        }
        return [Write(key, {**stored.value, "metadata": metadata}, stored.revision)]

    return act


def one_a_node(truth):
    per_node = Counter(
        pods.node_of(pod.value) for pod in truth.every("pods") if pods.is_active(pod.value)
    )
    per_node.pop("", None)
    assert max(per_node.values(), default=0) <= 1, per_node


@pytest.mark.parametrize("seed", range(25))
def test_a_daemon_set_follows_the_nodes_and_never_has_two_on_one(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        checks=[one_a_node],
        events=[
            (0.0, node("a")),
            (0.0, node("b")),
            (1.0, create("daemonsets.apps", workload("DaemonSet", "all", "one"))),
            (20.0, node("c")),
            (
                25.0,
                change("daemonsets.apps/default/all", spec={"template": template("all", "two")}),
            ),
            (45.0, lambda view: [Write("nodes/a", None, view.get("nodes/a").revision)]),
        ],
    )
    left = {pods.node_of(pod.value): pod.value for pod in world.truth.every("pods")}
    assert set(left) == {"b", "c"}
    assert {pod["spec"]["containers"][0]["image"] for pod in left.values()} == {"two"}
    status = world.truth.value("daemonsets.apps/default/all")["status"]
    assert (status["desiredNumberScheduled"], status["numberAvailable"]) == (2, 2)


def in_order(truth):
    """No pod is made before all with lower numbers are there."""
    numbers = sorted(int(pod.key.rpartition("-")[2]) for pod in truth.every("pods"))
    assert numbers == list(range(len(numbers))), numbers


@pytest.mark.parametrize("seed", range(25))
def test_a_stateful_set_creates_and_deletes_its_pods_in_order(seed):
    value = workload("StatefulSet", "db", "one", replicas=3, serviceName="db")
    key = "statefulsets.apps/default/db"
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        checks=[in_order],
        events=[
            (0.0, create("statefulsets.apps", value)),
            (30.0, change(key, spec={"replicas": 1})),
        ],
        seconds=20,
    )
    assert [pod.key for pod in world.truth.every("pods")] == ["pods/default/db-0"]
    assert world.truth.value(key)["status"]["readyReplicas"] == 1


@pytest.mark.parametrize("seed", range(10))
def test_a_stateful_set_replaces_each_pod_under_its_name(seed):
    value = workload("StatefulSet", "db", "one", replicas=3, serviceName="db")
    key = "statefulsets.apps/default/db"
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("statefulsets.apps", value)),
            (30.0, change(key, spec={"template": template("db", "two")})),
        ],
        seconds=40,
    )
    images = {pod.key[-4:]: pod.value["spec"]["containers"][0]["image"]
              for pod in world.truth.every("pods")}  # fmt: skip
    assert images == {"db-0": "two", "db-1": "two", "db-2": "two"}
    status = world.truth.value(key)["status"]
    assert status["currentRevision"] == status["updateRevision"]


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize(
    ("policy", "shrunk", "deleted"),
    [
        ({}, 3, 3),
        ({"whenScaled": "Delete"}, 1, 1),
        ({"whenDeleted": "Delete"}, 3, 0),
        ({"whenScaled": "Delete", "whenDeleted": "Delete"}, 1, 0),
    ],
)
def test_claims_follow_the_retention_policy_of_their_stateful_set(seed, policy, shrunk, deleted):
    template = {"metadata": {"name": "disk"}, "spec": {}}
    more = {"volumeClaimTemplates": [template], "persistentVolumeClaimRetentionPolicy": policy}
    value = workload("StatefulSet", "db", "one", replicas=3, serviceName="db", **more)
    key = "statefulsets.apps/default/db"
    smaller = (30.0, change(key, spec={"replicas": 1}))

    def left(*later):
        world = simulate(
            ACTORS,
            seed,
            admit=admitted,
            events=[(0.0, create("statefulsets.apps", value)), smaller, *later],
            seconds=30,
        )
        return len(list(world.truth.every("persistentvolumeclaims")))

    assert left() == shrunk
    assert left((60.0, delete(key))) == deleted


def never_too_many(truth):
    active = [pod for pod in truth.every("pods") if pods.is_active(pod.value)]
    assert len(active) <= 2, [pod.key for pod in active]
    job = truth.value("jobs.batch/default/work")
    if job is not None:
        assert int((job.get("status") or {}).get("succeeded") or 0) <= 5


@pytest.mark.parametrize("seed", range(25))
def test_a_job_counts_each_success_once(seed):
    job = workload("Job", "work", "done", completions=5, parallelism=2, backoffLimit=6)
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        checks=[never_too_many],
        events=[(0.0, create("jobs.batch", job))],
        seconds=60,
    )
    status = world.truth.value("jobs.batch/default/work")["status"]
    assert is_condition_true(status, "Complete")
    assert status["succeeded"] == 5
    done = [pod for pod in world.truth.every("pods") if pods.phase(pod.value) == "Succeeded"]
    assert len(done) == 5
    assert not any(pod.value["metadata"].get("finalizers") for pod in done)


@pytest.mark.parametrize("seed", range(10))
def test_a_job_fails_after_its_backoff_limit(seed):
    job = workload("Job", "work", "fail", completions=1, parallelism=1, backoffLimit=2)
    job["spec"]["template"]["spec"]["restartPolicy"] = "Never"
    world = simulate(
        ACTORS, seed, admit=admitted, events=[(0.0, create("jobs.batch", job))], seconds=90
    )
    status = world.truth.value("jobs.batch/default/work")["status"]
    assert is_condition_true(status, "Failed")
    assert status["failed"] == 3


@pytest.mark.parametrize("seed", range(10))
@pytest.mark.parametrize(
    ("finalizers", "left"),
    [((), (0, 0)), (("foregroundDeletion",), (0, 0)), (("orphan",), (1, 3))],
)
def test_deleting_a_deployment_cascades_or_orphans(seed, finalizers, left):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 3))),
            (20.0, delete("deployments.apps/default/web", *finalizers)),
        ],
    )
    assert world.truth.count("deployments.apps") == 0
    assert (world.truth.count("replicasets.apps"), world.truth.count("pods")) == left


@pytest.mark.parametrize("seed", range(10))
def test_deleting_a_namespace_removes_it_and_all_its_objects(seed):
    home = {"metadata": {"name": "default"}, "spec": {"finalizers": ["kubernetes"]}}

    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("namespaces", home)),
            (1.0, create("deployments.apps", deployment("web", 3))),
            (20.0, delete("namespaces/default", "")),
        ],
    )
    assert not world.truth.kinds()


@pytest.mark.parametrize("seed", range(10))
def test_deleting_a_running_job_deletes_its_pods(seed):
    job = workload("Job", "work", "one", completions=2, parallelism=2, backoffLimit=6)
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("jobs.batch", job)),
            (5.0 + seed / 10, delete("jobs.batch/default/work")),
        ],
    )
    assert world.truth.count("jobs.batch") == 0
    assert world.truth.count("pods") == 0
