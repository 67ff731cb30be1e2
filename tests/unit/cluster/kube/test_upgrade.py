"""A store without a format version is upgraded once, before anything reads its objects."""

import asyncio
import json

import pytest
import yaml

from labkit.base.errors import Conflict, Unavailable
from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.cluster.control import Write, merged
from labkit.cluster.kube.upgrade import ORIGINAL_ANNOTATION
from labkit.cluster.kube.volumes import PROVISIONER, VOLUME_ROOT
from labkit.cluster.store.interface import Batch, Op
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.upgrade import FORMAT_KEY
from labkit.daemon.kube.proxy.sanitize import sanitize
from labkit.daemon.nodes.upgrade_kubernetes import upgrade_record
from tests.support.memory_store import MemoryStore
from tests.unit.cluster.kube.control_plane import ControlPlane, template
from tests.unit.cluster.kube.slices import slice_of

ROLES = "clusterroles.rbac.authorization.k8s.io"
CRDS = "customresourcedefinitions.apiextensions.k8s.io"
BOOKS = {"apiGroups": ["example.com"], "resources": ["books"], "verbs": ["get"]}
CRON_JOB = "cronjobs.batch/default/weekly"
SERVICE = "services/default/db"
INVALID_SERVICE = "spec: {ports: [{port: 80}], externalIPs: [localhost]}"


def new(key, fields):
    """Return a creation that is not validated."""
    return Write(key, yaml.safe_load(f"{{{fields}}}"), 0)


def cron_job(schedule):
    job = f"{{spec: {{{template('restartPolicy: Never')}}}}}"
    return new(CRON_JOB, f"spec: {{schedule: '{schedule}', suspend: true, jobTemplate: {job}}}")


async def old_store(*writes, store=None):
    """Return a store that has these writes, and no version."""
    store = store or MemoryStore()
    cluster = await Cluster.open(store)
    for write in writes:
        await cluster.commit([write])
    await cluster.close()
    await store.write(Batch((Op(FORMAT_KEY, None),)))
    return store


def old_roles():
    return (
        Write(f"{ROLES}/system:aggregate-to-view", None),
        Write(f"{ROLES}/view", {"aggregationRule": None, "rules": [BOOKS]}),
    )


async def warnings_of(plane, path, **query):
    return await plane.answer(await plane.client.get(path, params=query))


def reported(plane):
    events = [obj.value for obj in plane.view.every("events")]
    return {e["involvedObject"]["name"] for e in events if e["reason"] == "InvalidObject"}


async def test_the_default_roles_become_aggregated_and_keep_their_rules():
    async with ControlPlane.open(await old_store(*old_roles())) as plane:
        view = plane.view.value(f"{ROLES}/view")
        assert (view["rules"], "aggregationRule" in view) == ([BOOKS], True)


@pytest.mark.parametrize(
    ("stored", "upgraded"),
    [("7", "0"), ("1,7", "1,0"), ("fri-7", "fri-6,0"), ("1-7/2", "1-6/2,0"), ("7-7", "0")],
)
async def test_a_schedule_gets_0_for_sunday(stored, upgraded):
    async with ControlPlane.open(await old_store(cron_job(f"7 7 * * {stored}"))) as plane:
        assert plane.view.value(CRON_JOB)["spec"]["schedule"] == f"7 7 * * {upgraded}"
        assert not reported(plane)


async def test_a_provisioned_volume_loses_its_path_inside_the_home():
    def volume(name, annotations):
        spec = (
            "capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], "
            "hostPath: {path: /home/lab/kube/volumes/pvc-1}"
        )
        metadata = f"metadata: {{annotations: {{{annotations}}}}}"
        return new(f"persistentvolumes/{name}", f"{metadata}, spec: {{{spec}}}")

    provisioned = volume("lab", f"pv.kubernetes.io/provisioned-by: {PROVISIONER}")
    async with ControlPlane.open(await old_store(provisioned, volume("own", ""))) as plane:
        paths = [v.value["spec"]["hostPath"]["path"] for v in plane.view.every("persistentvolumes")]
        assert paths == [f"{VOLUME_ROOT}/pvc-1", "/home/lab/kube/volumes/pvc-1"]


async def test_the_pod_of_a_stateful_set_is_relabelled_and_not_replaced():
    store, key = MemoryStore(), "pods/default/my-db-0"
    async with ControlPlane.open(store) as plane:
        spec = f"spec: {{selector: {{matchLabels: {{app: a}}}}, {template()}}}"
        await plane.create("statefulsets.apps/default/my-db", spec)
        metadata = plane.view.value(key)["metadata"]
    labels = {"controller-revision-hash": metadata["labels"]["controller-revision-hash"][6:]}
    await old_store(Write(key, {"metadata": {"labels": labels}}), store=store)
    async with ControlPlane.open(store) as plane:
        upgraded = plane.view.value(key)["metadata"]
        assert (upgraded["uid"], upgraded["labels"]) == (metadata["uid"], metadata["labels"])


async def test_a_system_namespace_stops_terminating_and_keeps_its_objects():
    store = await old_store(new("configmaps/default/mine", "data: {a: b}"))
    cluster = await Cluster.open(store)
    deletion = {"metadata": {"deletionTimestamp": "2023-01-01T00:00:00Z"}}
    namespace = merged(cluster.view.value("namespaces/default"), deletion)
    await cluster.wait_committed(cluster.registry.put("namespaces/default", namespace))
    async with ControlPlane.open(await old_store(store=store)) as plane:
        assert plane.view.value("namespaces/default")["status"] == {"phase": "Active"}
        assert plane.view.get("configmaps/default/mine") is not None


async def test_addresses_that_are_no_ips_move_to_an_annotation():
    key, subsets = "endpoints/default/db", "[{addresses: [{ip: db}, {ip: 10.244.0.2}]}]"
    writes = new(SERVICE, "spec: {ports: [{port: 80}]}"), new(key, f"subsets: {subsets}")
    async with ControlPlane.open(await old_store(*writes)) as plane:
        [mirrored] = plane.view.every(SLICES, f"{SLICES}/default/db-")
        assert [entry["addresses"] for entry in mirrored.value["endpoints"]] == [["10.244.0.2"]]
        original = plane.view.value(key)["metadata"]["annotations"][ORIGINAL_ANNOTATION]
        assert json.loads(original) == {"subsets": yaml.safe_load(subsets)}
        assert reported(plane) == {"db"}
        await plane.patch(key, f"metadata: {{annotations: {{{ORIGINAL_ANNOTATION}: null}}}}")
        assert plane.cluster.invalid_objects() == {}


async def test_an_invalid_object_is_kept_and_reported_until_it_is_repaired():
    store = await old_store(new(SERVICE, INVALID_SERVICE))
    await (await Cluster.open(store)).close()  # the report outlasts the start that upgrades
    async with ControlPlane.open(store) as plane:
        assert plane.view.value(SERVICE)["spec"]["externalIPs"] == ["localhost"]
        assert reported(plane) == {"db"}
        [warning] = await warnings_of(plane, plane.path(SERVICE))
        assert warning.startswith('Service "db" is invalid: spec.externalIPs[0]: Invalid value')
        assert warning.endswith("kubectl edit services db -n default")
        assert await warnings_of(plane, "/api/v1/services") == [warning]
        for path, query in (
            ("/api/v1/namespaces/default/services/kubernetes", {}),
            ("/api/v1/namespaces/kube-system/services", {}),
            ("/api/v1/services", {"fieldSelector": "metadata.name=kubernetes"}),
            ("/api/v1/serviceaccounts", {}),
        ):
            assert await warnings_of(plane, path, **query) == []
        await plane.patch(SERVICE, "spec: {externalIPs: [203.0.113.7]}")
        assert await warnings_of(plane, "/api/v1/services") == []


@pytest.mark.parametrize(
    ("key", "fields"),
    [
        (SERVICE, INVALID_SERVICE),
        ("persistentvolumes/db", "spec: {capacity: {size: 1Gi}, hostPath: {path: /db}}"),
        (f"{CRDS}/db", ""),
    ],
)
async def test_an_invalid_object_can_be_deleted(key, fields):
    async with ControlPlane.open(await old_store(new(key, fields))) as plane:
        assert list(plane.cluster.invalid_objects()) == [key]
        await plane.delete(key)
        await plane.settle(60)
        assert (plane.view.get(key), plane.cluster.invalid_objects()) == (None, {})


async def test_a_namespace_with_an_unknown_security_level_is_reported():
    label = Write(
        "namespaces/db", {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "x"}}}
    )
    async with ControlPlane.open(await old_store(new("namespaces/db", ""), label)) as plane:
        assert "must be one of privileged" in plane.cluster.invalid_objects()["namespaces/db"]


async def test_a_custom_object_whose_schema_cannot_be_read_does_not_stop_the_cluster():
    schema = "{openAPIV3Schema: {type: object, properties: {pages: {type: array, items: [1]}}}}"
    spec = (
        "group: example.com, scope: Cluster, names: {plural: books, kind: Book}, "
        f"versions: [{{name: v1, served: true, storage: true, schema: {schema}}}]"
    )
    store = await old_store(new(f"{CRDS}/books.example.com", f"spec: {{{spec}}}"))
    book = {"apiVersion": "example.com/v1", "kind": "Book", "pages": [{}]}
    book["metadata"] = {"name": "b", "uid": "b"}
    await store.write(Batch((Op("kube/books.example.com/b", json.dumps(book).encode()),)))
    async with ControlPlane.open(store) as plane:
        assert reported(plane) == {"books.example.com", "b"}


async def test_a_current_store_is_not_upgraded_again():
    store = await old_store(*old_roles())
    cluster = await Cluster.open(store)
    await cluster.commit([cron_job("0 0 * * 7")])
    assert (await Cluster.open(store)).view.revision == cluster.view.revision


@pytest.mark.parametrize("is_written", [False, True], ids=["full disk", "killed"])
@pytest.mark.parametrize("writes_before_failure", range(3))
async def test_an_interrupted_upgrade_is_completed_by_the_next_start(
    writes_before_failure, is_written, monkeypatch
):
    store = await old_store(*old_roles(), cron_job("0 0 * * 7"), new(SERVICE, INVALID_SERVICE))
    write, results = store.write, []

    async def failing_write(*batches):
        is_failing = len(results) == writes_before_failure
        if is_written or not is_failing:
            results.append(await write(*batches))
        if is_failing:
            raise Unavailable("interrupted")
        return results[-1]

    with monkeypatch.context() as patched:
        patched.setattr(store, "write", failing_write)
        with pytest.raises(Unavailable):
            await Cluster.open(store)
    async with ControlPlane.open(store) as plane:
        view = plane.view.value(f"{ROLES}/view")
        assert (view["rules"], "aggregationRule" in view) == ([BOOKS], True)
        assert plane.view.value(CRON_JOB)["spec"]["schedule"] == "0 0 * * 0"
        assert reported(plane) == {"db"}


async def test_several_api_servers_upgrade_one_store_at_once(monkeypatch):
    store = await old_store(*old_roles(), cron_job("0 0 * * 7"))
    write = store.write

    async def delayed_write(*batches):
        await asyncio.sleep(0)
        return await write(*batches)

    monkeypatch.setattr(store, "write", delayed_write)
    for cluster in await asyncio.gather(*(Cluster.open(store, shared=True) for _ in range(3))):
        await cluster.read_barrier()
        assert cluster.view.value(f"{ROLES}/system:aggregate-to-view")["rules"] == [BOOKS]
        assert cluster.view.value(CRON_JOB)["spec"]["schedule"] == "0 0 * * 0"
        await cluster.close()


async def test_what_a_later_release_stored_is_refused():
    store = MemoryStore()
    await store.write(Batch((Op(FORMAT_KEY, b'{"version": 1000}'),)))
    with pytest.raises(Conflict, match="a later version of labkit"):
        await Cluster.open(store)
    with pytest.raises(Conflict, match="a later version of labkit"):
        upgrade_record({"version": 1000})


async def test_the_proxy_must_clean_objects_that_are_valid_today():
    [(slice_key, endpoint_slice)] = slice_of("db", "10.244.0.2", ports=[{"port": 70000}]).items()
    async with ControlPlane.open() as plane:
        await plane.create(SERVICE, f"spec: {{type: ExternalName, externalName: {'a' * 64}.com}}")
        await plane.create(slice_key, json.dumps(endpoint_slice)[1:-1])
        for key in (SERVICE, slice_key):
            _, problems = sanitize(key, plane.view.value(key))
            assert len(problems) == 1
