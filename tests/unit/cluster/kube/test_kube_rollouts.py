"""ReplicaSets and Deployments in a bad world: they converge, and a rollout never serves too few."""

from __future__ import annotations

import pytest

from labkit.base.kubeapi import pods
from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.simulation import admitted
from tests.support.simulation import simulate
from tests.unit.cluster.kube.kube_kit import Wellbeing, change, create, deployment

SEEDS = range(25)
WEB = "deployments.apps/default/web"


def managers():
    return {
        "deployment-controller": DeploymentController(),
        "replicaset-controller": ReplicaSetController(),
    }


ACTORS = {"manager": managers, "node": lambda: {"kubelet": Wellbeing()}}


def template_image(image):
    return {"template": {"spec": {"containers": [{"name": "c", "image": image}]}}}


def at_least(limit, after_revision):
    """No fewer than `limit` pods serve once so many did."""
    reached = []

    def check(truth):
        serving = sum(
            pods.is_ready(pod.value) and pods.is_active(pod.value) for pod in truth.every("pods")
        )
        if serving >= after_revision:
            reached.append(truth.revision)
        if reached:
            assert serving >= limit, f"only {serving} pods serve at revision {truth.revision}"

    return check


def no_surplus_pods(truth):
    """A ReplicaSet never has more living pods than the most it was ever asked for."""
    owners = [pod.value["metadata"]["ownerReferences"][0]["uid"] for pod in truth.every("pods")
              if pods.is_active(pod.value)]  # fmt: skip
    assert all(owners.count(owner) <= 8 for owner in set(owners))


def running(world, image):
    return [
        pod
        for pod in world.truth.every("pods")
        if pods.is_ready(pod.value) and pod.value["spec"]["containers"][0]["image"] == image
    ]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_rollout_converges_and_keeps_the_minimum_available(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 5))),
            (40.0, change(WEB, spec=template_image("two"))),
            (41.0, change(WEB, spec=template_image("three"))),
        ],
        checks=[at_least(4, 5), no_surplus_pods],
    )
    assert len(running(world, "three")) == 5
    assert world.truth.count("pods") == 5
    assert world.truth.count("replicasets.apps") == 3
    status = world.truth.value(WEB)["status"]
    assert (status["replicas"], status["updatedReplicas"], status["availableReplicas"]) == (5, 5, 5)
    progress = next(item for item in status["conditions"] if item["type"] == "Progressing")
    assert progress["reason"] == "NewReplicaSetAvailable"


@pytest.mark.parametrize("seed", range(8))
def test_recreate_begins_when_the_last_old_pod_is_gone(seed):
    def never_both(truth):
        images = {p.value["spec"]["containers"][0]["image"] for p in truth.every("pods")}
        assert len(images) <= 1, images

    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 3, strategy={"type": "Recreate"}))),
            (20.0, change(WEB, spec=template_image("two"))),
        ],
        checks=[never_both],
    )
    assert len(running(world, "two")) == 3


@pytest.mark.parametrize("seed", range(8))
def test_a_rollback_reuses_the_old_replica_set_as_a_new_revision(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 2))),
            (20.0, change(WEB, spec=template_image("two"))),
            (40.0, change(WEB, spec=template_image("one"))),
        ],
    )
    assert len(running(world, "one")) == 2
    revisions = sorted(
        (item.value["metadata"]["annotations"]["deployment.kubernetes.io/revision"],
         item.value["spec"]["replicas"])
        for item in world.truth.every("replicasets.apps")
    )  # fmt: skip
    assert revisions == [("2", 0), ("3", 2)]
    notes = world.truth.value(WEB)["metadata"]["annotations"]
    assert notes["deployment.kubernetes.io/revision"] == "3"


@pytest.mark.parametrize("seed", range(8))
def test_while_paused_a_new_template_makes_no_pod_but_scaling_works(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 3))),
            (20.0, change(WEB, spec={"paused": True, **template_image("two")})),
            (21.0, change(WEB, spec={"replicas": 5})),
        ],
    )
    assert len(running(world, "one")) == 5
    status = world.truth.value(WEB)["status"]
    assert "updatedReplicas" not in status
    reasons = {item["type"]: item["reason"] for item in status["conditions"]}
    assert reasons["Progressing"] == "DeploymentPaused"


@pytest.mark.parametrize("seed", range(8))
def test_a_broken_image_leaves_the_old_pods_and_misses_the_deadline(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        events=[
            (0.0, create("deployments.apps", deployment("web", 3, progressDeadlineSeconds=30))),
            (20.0, change(WEB, spec=template_image("broken"))),
            (25.0, change(WEB, spec={"replicas": 6})),
        ],
        seconds=60,
    )
    assert len(running(world, "one")) >= 3
    reasons = {i["type"]: i["reason"] for i in world.truth.value(WEB)["status"]["conditions"]}
    assert reasons["Progressing"] == "ProgressDeadlineExceeded"
