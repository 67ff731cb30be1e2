"""How controllers adopt, release, replace and delete their pods."""

import json

from labkit.base.kubeapi.timestamps import stamp
from tests.unit.cluster.kube.control_plane import CONTAINERS, template

SELECTOR = "selector: {matchLabels: {app: a}}"


async def test_a_job_adopts_an_orphan_and_releases_a_relabelled_pod(plane):
    await plane.create("jobs.batch/default/j", f"spec: {{{template('restartPolicy: Never')}}}")
    [pod] = plane.pods()
    await plane.patch(pod, "metadata: {ownerReferences: null}")
    metadata = plane.view.value(pod)["metadata"]
    assert (metadata["ownerReferences"][0]["name"], len(metadata["finalizers"])) == ("j", 1)
    await plane.patch(pod, "metadata: {labels: null}")
    assert not plane.view.value(pod)["metadata"].keys() & {"ownerReferences", "finalizers"}
    assert len(plane.pods()) == 2


async def test_an_orphan_of_a_job_can_be_deleted(plane):
    await plane.create("jobs.batch/default/j", f"spec: {{{template('restartPolicy: Never')}}}")
    [pod] = plane.pods()
    await plane.patch(pod, "metadata: {ownerReferences: null, labels: null}")
    await plane.delete(pod)
    assert pod not in plane.pods()


async def test_a_daemon_pods_replacement_has_another_name(plane):
    await plane.create("nodes/n")
    await plane.create("daemonsets.apps/default/d", f"spec: {{{SELECTOR}, {template()}}}")
    [failed] = plane.pods()
    await plane.patch(failed, "status: {phase: Failed}", "status")
    [replacement] = plane.pods()
    assert replacement != failed
    [revision] = plane.view.every("controllerrevisions.apps")
    assert json.dumps(revision.value["data"]) == json.dumps(revision.value["data"], sort_keys=True)


async def test_raising_min_ready_seconds_in_a_rollout_keeps_the_serving_pod(plane):
    key = "deployments.apps/default/web"
    await plane.create(key, f"spec: {{{SELECTOR}, {template()}}}")
    [serving] = plane.pods()
    await set_ready(plane, serving)
    for hostname in ("first", "second"):
        await plane.patch(
            key, f"spec: {{minReadySeconds: 60, {template(f'hostname: {hostname}')}}}"
        )
        assert serving in plane.pods()


async def test_a_namespace_loses_its_pods_before_its_other_objects(plane):
    await plane.create("namespaces/shop")
    await plane.create("configmaps/shop/settings")
    await plane.create(
        "pods/shop/p", f"metadata: {{finalizers: [a.test/b]}}, spec: {{{CONTAINERS}}}"
    )
    await plane.delete("namespaces/shop")
    assert plane.view.value("configmaps/shop/settings")
    await plane.patch("pods/shop/p", "metadata: {finalizers: null}")
    assert plane.view.value("namespaces/shop") is None


async def set_ready(plane, pod):
    ready = f"{{type: Ready, status: 'True', lastTransitionTime: '{stamp(plane.now)}'}}"
    await plane.patch(pod, f"status: {{phase: Running, conditions: [{ready}]}}", "status")


async def test_a_stateful_pod_below_the_partition_returns_with_the_old_template(plane):
    key, pod = "statefulsets.apps/default/db", "pods/default/db-0"
    await plane.create(key, f"spec: {{revisionHistoryLimit: 0, {SELECTOR}, {template()}}}")
    await set_ready(plane, pod)
    partition = "updateStrategy: {rollingUpdate: {partition: 1}}"
    await plane.patch(key, f"spec: {{{partition}, {template('hostPID: true')}}}")
    await plane.delete(pod)
    status, value = plane.view.value(key)["status"], plane.view.value(pod)
    assert "hostPID" not in value["spec"]
    label = value["metadata"]["labels"]["controller-revision-hash"]
    assert label == status["currentRevision"] != status["updateRevision"]


async def test_a_stateful_set_does_not_scale_down_past_unhealthy_pods(plane):
    key = "statefulsets.apps/default/db"
    await plane.create(key, f"spec: {{replicas: 2, {SELECTOR}, {template()}}}")
    await set_ready(plane, "pods/default/db-0")
    await plane.patch("pods/default/db-0", "status: {conditions: null}", "status")
    await plane.patch(key, "spec: {replicas: 0}")
    assert len(plane.pods()) == 2
    await set_ready(plane, "pods/default/db-0")
    assert not plane.pods()


async def test_the_successor_of_a_sets_only_pod_has_another_name(plane):
    await plane.create("replicasets.apps/default/r", f"spec: {{{SELECTOR}, {template()}}}")
    [first] = plane.pods()
    await plane.delete(first)
    [second] = plane.pods()
    assert second != first
