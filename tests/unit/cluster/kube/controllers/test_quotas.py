"""What a namespace may hold: LimitRanges and ResourceQuotas."""

import random

import pytest

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import Write
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.resource_quota import ResourceQuotaController
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore


def pod(name, **resources):
    container = {"name": "c", "image": "i", "resources": resources}
    return {"metadata": {"name": name}, "spec": {"containers": [container]}}


async def cluster(kind, spec):
    instance = await Cluster.open(MemoryStore(), random.Random(7))
    await instance.create(kind, {"metadata": {"name": "few"}, "spec": spec})
    return instance


async def test_containers_get_the_limits_of_their_namespace():
    limit = {
        "type": "Container",
        "default": {"memory": "32Mi"},
        "defaultRequest": {"memory": "16Mi"},
        "max": {"memory": "64Mi"},
    }
    instance = await cluster("limitranges", {"limits": [limit]})
    created = await instance.create("pods", pod("one"))
    assert created["spec"]["containers"][0]["resources"] == {
        "limits": {"memory": "32Mi"},
        "requests": {"memory": "16Mi"},
    }
    with pytest.raises(StatusError) as refused:
        await instance.create("pods", pod("big", limits={"memory": "128Mi"}))
    assert refused.value.message == (
        'pods "big" is forbidden: maximum memory usage per Container is 64Mi, but limit is 128Mi'
    )


async def test_a_quota_is_enforced_and_reports_its_usage():
    instance = await cluster("resourcequotas", {"hard": {"pods": "1", "requests.memory": "1Gi"}})
    with pytest.raises(
        StatusError, match=r"failed quota: few: must specify requests\.memory for: c"
    ):
        await instance.create("pods", pod("none"))
    await instance.create("pods", pod("one", requests={"memory": "512Mi"}))
    with pytest.raises(StatusError) as refused:
        await instance.create("pods", pod("two", requests={"memory": "256Mi"}))
    assert refused.value.message == (
        'pods "two" is forbidden: exceeded quota: few, requested: pods=1, used: pods=1, '
        "limited: pods=1"
    )
    (write,) = ResourceQuotaController().reconcile(instance.view, "resourcequotas/default/few", 0)
    assert write.value["status"]["used"] == {"pods": "1", "requests.memory": "512Mi"}


async def test_a_quota_failure_is_reported_on_the_owner():
    instance = await cluster("resourcequotas", {"hard": {"pods": "0"}})
    owner = await instance.create("replicasets.apps", {"metadata": {"name": "web"}})
    reference = {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "name": "web",
        "uid": owner["metadata"]["uid"],
        "controller": True,
    }
    value = pod("web-1")
    value["metadata"]["ownerReferences"] = [reference]
    with pytest.raises(StatusError):
        await instance.commit([Write("pods/default/web-1", value, 0)])
    await instance.close()
    (event,) = (deployment.value for deployment in instance.view.every("events"))
    assert (event["reason"], event["source"]["component"]) == (
        "FailedCreate",
        "replicaset-controller",
    )
    assert 'Error creating: pods "web-1" is forbidden: exceeded quota: few' in event["message"]


async def test_a_replica_set_creates_the_pods_that_fit_and_reports_the_quota_failure():
    instance = await cluster("resourcequotas", {"hard": {"pods": "2"}})
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod("")["spec"]}
    spec = {"replicas": 4, "selector": {"matchLabels": labels}, "template": template}
    await instance.create("replicasets.apps", {"metadata": {"name": "web"}, "spec": spec})
    controller = ReplicaSetController()
    for kind, indexes in controller.indexes.items():
        for name, of in indexes.items():
            instance.view.index(kind, name, of)

    async def decide():
        outcome = controller.reconcile(
            instance.view, "replicasets.apps/default/web", instance.now()
        )
        await instance.commit(outcome.writes, "replicaset-controller")
        await instance.close()
        return instance.view.value("replicasets.apps/default/web")["status"]

    for _ in range(2):
        with pytest.raises(StatusError, match="exceeded quota: few"):
            await decide()
    await instance.close()
    status = instance.view.value("replicasets.apps/default/web")["status"]
    (failure,) = status["conditions"]
    assert (status["replicas"], failure["type"], failure["reason"]) == (
        2,
        "ReplicaFailure",
        "FailedCreate",
    )
    reasons = [event.value["reason"] for event in instance.view.every("events")]
    assert reasons.count("SuccessfulCreate") == 2

    await instance.commit([Write("resourcequotas/default/few", {"spec": {"hard": {"pods": "4"}}})])
    await decide()
    assert (await decide())["replicas"] == 4
    assert "conditions" not in instance.view.value("replicasets.apps/default/web")["status"]
