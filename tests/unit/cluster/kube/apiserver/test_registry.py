"""The registry of a cluster's objects: who may change what, and what the server adds."""

import random

import pytest

from labkit.base.errors import Unavailable
from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import Write
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.controllers.event_ttl import EventTtlController
from labkit.cluster.kube.controllers.namespace import NamespaceController
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore

POD = "pods/default/web"


class Failing(MemoryStore):
    broken = None

    async def write(self, *batches):
        if self.broken is not None:
            raise self.broken
        return await super().write(*batches)


async def cluster(store=None):
    return await Cluster.open(store or MemoryStore(), random.Random(7), lambda: 1_700_000_000.0)


def pod(**spec):
    return {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "c"}], **spec}}


async def test_a_created_object_gets_its_server_assigned_metadata():
    instance = await cluster()
    created = await instance.create("pods", pod())
    metadata = created["metadata"]
    assert (created["apiVersion"], created["kind"], metadata["namespace"]) == (
        "v1",
        "Pod",
        "default",
    )
    assert metadata["creationTimestamp"] == "2023-11-14T22:13:20Z"
    assert metadata["uid"][14] == "4"
    assert metadata["resourceVersion"] == str(instance.view.get(POD).revision)
    with pytest.raises(StatusError, match='pods "web" already exists'):
        await instance.create("pods", pod())


async def test_a_created_object_has_an_initial_status():
    instance = await cluster()
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {}, "spec": {}}}
    created = await instance.create("deployments.apps", {"metadata": {"name": "web"}, "spec": spec})
    assert created["status"] == {}
    created = await instance.create("poddisruptionbudgets.policy", {"metadata": {"name": "web"}})
    assert created["status"]["disruptionsAllowed"] == 0


async def test_the_jobs_of_a_cron_job_get_their_defaults_when_they_are_made():
    instance = await cluster()
    template = {"template": {"spec": {"containers": [{"name": "c"}]}}}
    spec = {"schedule": "0 0 * * *", "jobTemplate": {"spec": template}}
    created = await instance.create("cronjobs.batch", {"metadata": {"name": "web"}, "spec": spec})
    assert "backoffLimit" not in created["spec"]["jobTemplate"]["spec"]
    created = await instance.create("jobs.batch", {"metadata": {"name": "web"}, "spec": template})
    assert created["spec"]["backoffLimit"] == 6


async def test_a_terminating_namespace_reports_remaining_content_and_finalizers():
    instance = await cluster()
    await instance.create("namespaces", {"metadata": {"name": "shop"}})
    stuck = {"metadata": {"name": "stuck", "finalizers": ["example.org/never"]}}
    await instance.create("configmaps", stuck, "shop")
    await instance.delete("namespaces/shop")
    await instance.delete("configmaps/shop/stuck")
    ends = NamespaceController("a certificate")
    await instance.commit(ends.reconcile(instance.view, "namespaces/shop", instance.now()).writes)
    conditions = instance.view.value("namespaces/shop")["status"]["conditions"]
    holding = [condition for condition in conditions if condition["status"] == "True"]
    assert [condition["message"].partition(": ")[2] for condition in holding] == [
        "configmaps. has 1 resource instances",
        "example.org/never in 1 resource instances",
    ]


async def test_controller_writes_create_patch_and_delete_with_revision_checks():
    instance = await cluster()
    key = "deployments.apps/default/web"
    revision = await instance.commit([Write(key, {"spec": {"replicas": 1}}, 0)])
    assert await instance.commit([Write(key, {"spec": {"replicas": 9}}, 0)]) is None
    assert await instance.commit([Write(key, {"status": {"replicas": 1}})]) == revision + 1
    assert instance.view.value(key)["metadata"]["generation"] == 1
    assert await instance.commit([Write(key, {"spec": {"replicas": 2}}, revision)]) is None
    await instance.commit([Write(key, {"spec": {"replicas": 2}})])
    assert instance.view.value(key)["metadata"]["generation"] == 2
    assert instance.view.value(key)["status"] == {"replicas": 1}
    await instance.commit([Write(key, None)])
    assert instance.view.get(key) is None


async def test_a_scheduled_pod_is_deleted_gracefully_and_removed_by_its_kubelet():
    instance = await cluster()
    await instance.create("pods", pod(nodeName="one", terminationGracePeriodSeconds=5))
    ending = await instance.delete(POD)
    assert ending["metadata"]["deletionTimestamp"] == "2023-11-14T22:13:25Z"
    assert ending["metadata"]["deletionGracePeriodSeconds"] == 5
    await instance.commit([Write(POD, None, instance.view.get(POD).revision)])
    assert instance.view.get(POD) is None


async def test_finalizers_hold_an_object_until_the_last_is_gone():
    instance = await cluster()
    await instance.create("configmaps", {"metadata": {"name": "a", "finalizers": ["x/y"]}})
    assert "deletionTimestamp" in (await instance.delete("configmaps/default/a"))["metadata"]
    await instance.commit([Write("configmaps/default/a", {"metadata": {"finalizers": None}})])
    assert instance.view.get("configmaps/default/a") is None


async def test_many_writers_of_one_object_lose_nothing():
    import asyncio

    instance = await cluster()
    await instance.create("configmaps", {"metadata": {"name": "a"}})
    keys = [f"k{n}" for n in range(50)]
    writes = [
        instance.commit([Write("configmaps/default/a", {"data": {key: "x"}})]) for key in keys
    ]
    assert len(set(await asyncio.gather(*writes))) == 50
    assert sorted(instance.view.value("configmaps/default/a")["data"]) == sorted(keys)


async def test_a_failed_store_write_leaves_the_cache_consistent_with_the_store():
    store = Failing()
    instance = await cluster(store)
    store.broken = Unavailable("no quorum")
    with pytest.raises(Unavailable):
        await instance.create("pods", pod())
    store.broken = None
    assert instance.view.get(POD) is None
    await instance.create("pods", pod())
    repeated = await cluster(store)
    assert repeated.view.value(POD) == instance.view.value(POD)
    assert repeated.view.revision == instance.view.revision


async def test_creation_in_a_missing_or_terminating_namespace_is_refused():
    instance = await cluster()
    with pytest.raises(StatusError, match='namespaces "lab" not found'):
        await instance.create("pods", pod(), "lab")
    await instance.create(
        "namespaces", {"metadata": {"name": "lab"}, "spec": {"finalizers": ["kubernetes"]}}
    )
    assert (await instance.delete("namespaces/lab"))["status"]["phase"] == "Terminating"
    with pytest.raises(StatusError, match="because it is being terminated"):
        await instance.create("pods", pod(), "lab")


async def test_a_repeated_event_increments_its_count():
    instance = await cluster()
    await instance.create("pods", pod())
    for _ in range(3):
        instance.record(
            "kubelet", Event(f"{POD}#spec.containers{{c}}", "BackOff", "waits", True), "one"
        )
        instance.record("kubelet", Event(POD, "Pulled", "there"), "one")
    instance.record("kubelet", Event("pods/default/gone", "Pulled", "there"), "one")
    await instance.close()
    events = [obj.value for obj in instance.view.every("events")]
    assert [(item["reason"], item["count"], item["type"]) for item in events] == [
        ("BackOff", 3, "Warning"),
        ("Pulled", 3, "Normal"),
    ]
    assert events[0]["involvedObject"]["fieldPath"] == "spec.containers{c}"


async def test_events_expire_an_hour_after_their_last_occurrence():
    instance = await cluster()
    await instance.create("pods", pod())
    instance.record("kubelet", Event(POD, "Pulled", "done"))
    await instance.close()
    started_at = 1_700_000_000.0
    assert EventTtlController().reconcile(instance.view, "", started_at + 3600).writes == []
    outcome = EventTtlController().reconcile(instance.view, "", started_at + 3601)
    await instance.commit(outcome.writes)
    assert instance.view.count("events") == 0
    assert outcome.again_at == started_at + 3661


async def test_an_invalid_stateful_set_pod_is_reported_on_its_owner():
    instance = await cluster()
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1"}
    metadata = {"name": "db-0", "ownerReferences": [{**owner, "controller": True}]}
    await instance.create("statefulsets.apps", {"metadata": {"name": "db"}, "spec": {}})
    write = Write("pods/default/db-0", {"metadata": metadata, "spec": {"containers": []}}, 0)
    with pytest.raises(StatusError, match="Required value"):
        await instance.commit([write])
    await instance.close()
    messages = [event.value["message"] for event in instance.view.every("events")]
    reason = 'Pod "db-0" is invalid: spec.containers: Required value'
    assert messages == [f"Create Pod db-0 in StatefulSet db failed error: {reason}"]


async def test_strings_of_a_secret_are_stored_as_data():
    instance = await cluster()
    metadata = {"name": "login"}
    created = await instance.create(
        "secrets", {"metadata": metadata, "stringData": {"password": "hunter2"}}
    )
    assert created["data"] == {"password": "aHVudGVyMg=="}
    assert "stringData" not in created
