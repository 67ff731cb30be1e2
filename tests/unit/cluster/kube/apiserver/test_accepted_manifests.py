"""No object stops a cluster: after any accepted manifest a plain pod starts, also after a restart.

The API's write path, all controllers and the code that computes a node's Services, routes and
firewall rules are the real ones. The node is hollow, so no container runs.
"""

import contextlib
import copy
import random
from pathlib import Path

import pytest
import yaml

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import WorkQueue, Write
from labkit.cluster.kube.apiserver import discovery
from labkit.cluster.kube.apiserver.printers.table import cells_of
from labkit.cluster.kube.apiserver.registry.verbs import RequestOptions, Requests
from labkit.cluster.kube.apiserver.resources import BUILT_IN_NAMES, Catalog
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.controller_manager import UNWATCHED_RESOURCES, controllers
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.cluster.store.interface import Batch, Op
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.upgrade import FORMAT_KEY
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.proxy.services import host_ports, published_ports, services_of
from tests.support.memory_store import MemoryStore

pytestmark = pytest.mark.long

MANIFESTS = yaml.safe_load(Path(__file__).with_name("accepted_manifests.yaml").read_text())
CATALOG = Catalog()
CRDS = "customresourcedefinitions.apiextensions.k8s.io"
MERGE = "application/merge-patch+json"
TEXTS = (
    "",
    "web",
    "localhost",
    "::",
    "fd00::1",
    "10.0.0.1",
    "10.0.0.0/33",
    "a b",
    "a/b",
    "50%",
    "0",
)
SCALARS = {
    "string": TEXTS,
    "int32": (-1, 0, 3),
    "int64": (-1, 0, 3, 2**62),
    "number": (-1, 0.5),
    "bool": (True, False),
    "either": (-1, 0, 3, "", "web", "200%"),
    "quantity": ("0", "-1", "1e30", "1m"),
    "time": ("0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z"),
    "bytes": ("", "YQ=="),
    "any": (1, "a", [], {}),
}


def mutated(rng, type_, value):
    """Return `value` with one field removed, added or replaced by an odd value of its type."""
    if type_.kind == "list":
        items = list(value or [None])
        index = rng.randrange(len(items))
        items[index] = mutated(rng, type_.of, items[index])
        return rng.choices([items, items * 2, []], [8, 1, 1])[0]
    if type_.kind not in ("struct", "map"):
        return rng.choice(SCALARS[type_.kind])
    fields = dict(value or {})
    possible = list(type_.fields) or ["cpu", "a"]
    name = rng.choice(list(fields) if fields and rng.random() < 0.7 else possible)
    if rng.random() < 0.15:
        fields.pop(name, None)
    else:
        fields[name] = mutated(rng, type_.of or type_.fields[name].type, fields.get(name))
    return fields


def resource_of(manifest):
    return CATALOG.of_kind(manifest["apiVersion"], manifest["kind"])


def manifest_of(kind):
    return copy.deepcopy(next(manifest for manifest in MANIFESTS if manifest["kind"] == kind))


class ControlPlane:
    """An API server with all controllers, on a clock that the test advances."""

    async def start(self, store, now=1_800_000_000.0):
        self.store, self.now = store, now
        self.cluster = cluster = await Cluster.open(store, random.Random(7), lambda: self.now)
        self.requests = Requests(cluster.registry, cluster.now)
        self.driver = WorkQueue(
            cluster.view,
            controllers(cluster.registry.catalog, "ca", "/volumes", ("", "")),
            UNWATCHED_RESOURCES,
        )
        self.updates = []
        cluster.subscribe(self.updates.append)
        self.driver.start(tuple(cluster.view.kinds()))
        node = hollow_node("node", 1, "2027-01-15T08:00:00Z", "v1.31.0")
        await cluster.commit([Write("nodes/node", node, 0)])
        return self

    async def restart(self):
        await self.cluster.close()
        return await ControlPlane().start(self.store, self.now)

    async def upgrade(self):
        """Restart on the store as if an earlier release had written it."""
        await self.cluster.close()
        await self.store.write(Batch((Op(FORMAT_KEY, None),)))
        return await ControlPlane().start(self.store, self.now)

    async def submit(self, resource, manifest):
        """Create an object and write its status. Raises Refused."""
        result = self.requests.create(resource, "default", manifest, RequestOptions())
        await self.cluster.result_of(result)
        if resource.status and "status" in manifest:
            patch = {"status": manifest["status"]}
            result = self.requests.patch(
                resource, result.pending.key, patch, MERGE, RequestOptions(), "status"
            )
            await self.cluster.result_of(result)

    async def reconcile(self):
        for _ in range(10):
            self.now += 0.2
            while self.updates:
                self.driver.on_update(self.updates.pop(0))
            for decision in list(self.driver.decide(self.now)):
                revision = None
                with contextlib.suppress(StatusError):
                    revision = await self.cluster.commit(decision.writes, decision.controller)
                if revision is None:
                    self.driver.requeue_with_backoff(decision, self.now)
                else:
                    self.driver.acknowledge(decision, revision)

    async def assert_pod_starts(self, name):
        cluster, view = self.cluster, self.cluster.view
        # A quota or an anti-affinity may rightly keep a pod out of the manifests' own namespace.
        await cluster.create("namespaces", {"metadata": {"name": name}})
        await self.reconcile()
        spec = {"containers": [{"name": "c", "image": "busybox"}]}
        pod = {"metadata": {"name": name}, "spec": spec}
        await cluster.result_of(
            self.requests.create(CATALOG.get("pods"), name, pod, RequestOptions())
        )
        await self.reconcile()
        assert view.value(f"pods/{name}/{name}")["status"]["phase"] == "Running"
        assert discovery.aggregated(cluster.registry.catalog, False, "v2")["items"]

    def assert_objects_are_usable(self):
        """Run what parses all objects at once: one error there would affect every other object."""
        view = self.cluster.view
        message = NodeSet(view, "node").take()
        services = list(services_of(message["objects"], "node"))
        assert any(service.name.startswith("default/kubernetes") for service in services)
        published_ports(message["objects"], "node")
        list(host_ports((pod, "10.128.1.2") for pod in message["pods"].values()))
        for resource in self.cluster.registry.catalog:
            for obj in view.every(resource.name):
                assert cells_of(resource, obj.value)


async def run_seed(seed):
    rng, plane = random.Random(seed), await ControlPlane().start(MemoryStore())
    await plane.reconcile()
    accepted = 0
    for manifest in MANIFESTS:
        resource = resource_of(manifest)
        for _ in range(10):  # until the server accepts a variant
            candidate = manifest
            for _ in range(rng.randint(1, 3)):
                candidate = mutated(rng, type_of_resource(resource), candidate)
            with contextlib.suppress(StatusError):
                await plane.submit(resource, candidate)
                accepted += 1
                break
    assert accepted > len(MANIFESTS) // 2
    await plane.assert_pod_starts("before")
    plane.assert_objects_are_usable()
    plane = await plane.restart()
    await plane.assert_pod_starts("after")
    return plane


@pytest.mark.parametrize("seed", range(5))
async def test_a_pod_starts_after_any_accepted_manifest(seed):
    await run_seed(seed)


@pytest.mark.slow
@pytest.mark.parametrize("first_seed", range(5, 205, 50))
async def test_a_pod_starts_after_many_more_manifests(first_seed):
    for seed in range(first_seed, first_seed + 50):
        await run_seed(seed)


async def test_the_unchanged_manifests_are_accepted():
    plane = await ControlPlane().start(MemoryStore())
    await plane.reconcile()
    for manifest in MANIFESTS:
        await plane.submit(resource_of(manifest), manifest)
    await plane.assert_pod_starts("plain")
    assert not plane.driver.failures


def with_field(manifest, path, value):
    *parents, last = [int(step) if step.isdigit() else step for step in path.split(".")]
    holder = manifest
    for step in parents:
        holder = holder[step]
    holder[last] = value
    return manifest


INVALID = [
    ("Endpoints", "subsets.0.addresses.0.ip", "db.example.test", "must be a valid IP address"),
    ("Endpoints", "subsets.0.addresses.0.ip", "127.0.0.1", "may not be in the loopback range"),
    ("Endpoints", "subsets.0.ports.0.port", 70000, "must be between 1 and 65535"),
    ("EndpointSlice", "endpoints.0.addresses.0", "fd00::1", "IPv4 address"),
    ("Service", "spec.externalIPs.0", "localhost", "must be a valid IP address"),
    ("Service", "spec.clusterIPs", ["localhost"], "must be a valid IP address"),
    ("Service", "spec.clusterIP", "fd00::1", "is not in the valid range"),
    ("Service", "status.loadBalancer.ingress.0.ip", "localhost", "must be a valid IP address"),
    ("Pod", "spec.containers.0.ports.0.hostIP", "localhost", "must be a valid IP address"),
    ("Pod", "spec.containers.0.env.0.valueFrom.fieldRef.fieldPath", "spec.node", "not supported"),
    ("Pod", "spec.volumes.1.configMap.defaultMode", 755, "between 0 and 0777"),
    ("Pod", "spec.volumes.1.configMap.items", [{"key": "a", "path": "../a"}], "must not contain"),
    ("Pod", "spec.topologySpreadConstraints.0.maxSkew", 0, "must be greater than zero"),
    ("Pod", "status.podIP", "localhost", "must be a valid IP address"),
    ("NetworkPolicy", "spec.ingress.0.from.0.ipBlock.cidr", "10.0.0.1", "must be a valid CIDR"),
    ("NetworkPolicy", "spec.ingress.0.from.0.ipBlock.except.0", "11.0.0.0/9", "strict subset"),
    ("NetworkPolicy", "spec.ingress.0.ports.0.endPort", 70, "greater than or equal to `port`"),
    ("NetworkPolicy", "spec.policyTypes", ["ingress"], 'Unsupported value: "ingress"'),
    ("Node", "spec.podCIDR", "10.244.9.0", "must be a valid CIDR"),
    ("Node", "status.addresses.0.address", "localhost", "must be a valid IP address"),
    ("CronJob", "spec.schedule", "0 24 * * *", "end of range (24) above maximum (23)"),
    ("CronJob", "spec.timeZone", "Mars/Base", "unknown time zone"),
    ("StatefulSet", "spec.updateStrategy", {"type": "Recreate"}, "'RollingUpdate' or 'OnDelete'"),
    ("StatefulSet", "spec.volumeClaimTemplates", [{}], "metadata.name: Required value"),
    ("HorizontalPodAutoscaler", "spec.metrics", [{"type": "Resource"}], "must populate"),
    ("PersistentVolume", "spec.capacity", {"size": "1Gi"}, 'supported values: "storage"'),
    ("ResourceQuota", "spec.hard", {"pod": 2}, "must be a standard resource type"),
    ("LimitRange", "spec.limits.0.type", "container", "must be a standard limit type"),
    ("CustomResourceDefinition", "spec.names", None, "spec.names.plural: Required value"),
    ("CustomResourceDefinition", "metadata.name", "pods", "must be spec.names.plural+"),
    ("CustomResourceDefinition", "spec.versions.0.storage", False, "exactly one version"),
]


@pytest.mark.parametrize(("kind", "path", "value", "message"), INVALID)
async def test_values_that_a_component_cannot_parse_are_refused(kind, path, value, message):
    plane = await ControlPlane().start(MemoryStore())
    await plane.reconcile()
    manifest = with_field(manifest_of(kind), path, value)
    with pytest.raises(StatusError) as refused:
        await plane.submit(resource_of(manifest), manifest)
    assert (refused.value.reason, message in refused.value.message) == ("Invalid", True)


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("spec", None),
        ("spec.names", None),
        ("spec.group", None),
        ("spec.versions.0.name", None),
        ("spec.versions", [{"name": "v1", "served": True, "storage": True}] * 2),
        ("metadata.name", "namespaces"),
    ],
)
async def test_a_store_with_an_invalid_definition_opens(path, value):
    plane = await ControlPlane().start(MemoryStore())
    crd = with_field(manifest_of("CustomResourceDefinition"), path, value)
    await plane.cluster.create(CRDS, crd)  # without validation, as earlier releases did
    plane = await plane.upgrade()
    await plane.assert_pod_starts("plain")
    key = f"{CRDS}/{crd['metadata']['name']}"
    label = {"metadata": {"labels": {"state": "broken"}}}
    await plane.cluster.result_of(
        plane.requests.patch(CATALOG.get(CRDS), key, label, MERGE, RequestOptions())
    )
    await plane.cluster.delete(key)
    await plane.assert_pod_starts("later")
    assert plane.cluster.view.get(key) is None
    assert {resource.name for resource in plane.cluster.registry.catalog} == BUILT_IN_NAMES
    assert not plane.driver.failures


async def test_a_stored_volume_without_a_size_does_not_block_claims():
    plane = await ControlPlane().start(MemoryStore())
    volume = with_field(manifest_of("PersistentVolume"), "spec.capacity", {"size": "1Gi"})
    await plane.cluster.create("persistentvolumes", volume)
    plane = await plane.upgrade()
    await plane.cluster.create("persistentvolumeclaims", manifest_of("PersistentVolumeClaim"))
    await plane.reconcile()
    claim = plane.cluster.view.value("persistentvolumeclaims/default/web")
    assert claim["status"]["phase"] == "Bound"


async def test_a_store_whose_default_namespace_is_terminating_opens():
    plane = await ControlPlane().start(MemoryStore())
    namespace = copy.deepcopy(plane.cluster.view.value("namespaces/default"))
    namespace["metadata"]["deletionTimestamp"] = "2027-01-15T08:00:00Z"
    await plane.cluster.wait_committed(plane.cluster.registry.put("namespaces/default", namespace))
    await plane.cluster.delete("services/default/kubernetes")
    plane = await plane.upgrade()
    await plane.assert_pod_starts("plain")
    plane = await plane.restart()
    assert plane.cluster.view.get("services/default/kubernetes") is not None
