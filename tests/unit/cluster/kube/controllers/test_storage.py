"""Claims, volumes and the pods that wait for them, in the words of a real cluster."""

import random

import pytest

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import Outcome, Write
from labkit.cluster.kube.apiserver.registry.verbs import RequestOptions, Requests
from labkit.cluster.kube.controllers.persistent_volume import PersistentVolumeController
from labkit.cluster.kube.scheduler.controller import Scheduler
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore

CLAIM = "persistentvolumeclaims/default/data"
NO_HELP = "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."


class World:
    """A registry whose controllers are asked until they have nothing more to say."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.view = cluster.view
        self.events = []
        self._actors = [PersistentVolumeController("/volumes"), Scheduler()]
        for actor in self._actors:
            for kind, indexes in actor.indexes.items():
                for name, index in indexes.items():
                    self.view.index(kind, name, index)
        self._waiting = []
        cluster.subscribe(self._waiting.append)

    async def settle(self):
        while self._waiting:
            waiting, self._waiting[:] = list(self._waiting), []
            for actor in self._actors:
                for key in {key for update in waiting for key in actor.keys(self.view, update)}:
                    done = actor.reconcile(self.view, key, 0.0)
                    done = done if isinstance(done, Outcome) else Outcome(done)
                    self.events += [(event.reason, event.message) for event in done.events]
                    await self.cluster.commit(done.writes)

    async def make(self, kind, name, **fields):
        await self.cluster.create(kind, {"metadata": {"name": name}, **fields})
        await self.settle()

    async def claim(self, name="data", size="1Gi", **spec):
        room = {"requests": {"storage": size}}
        spec = {"accessModes": ["ReadWriteOnce"], "resources": room, **spec}
        await self.make("persistentvolumeclaims", name, spec=spec)

    async def volume(self, name, **spec):
        spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
                "hostPath": {"path": f"/{name}"}, "storageClassName": "", **spec}  # fmt: skip
        await self.make("persistentvolumes", name, spec=spec)

    async def pod(self, name, claim="data", **spec):
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
        spec = {"containers": [{"name": "c", "image": "i"}], "volumes": volumes, **spec}
        await self.make("pods", name, spec=spec)

    async def delete(self, key):
        await self.cluster.delete(key, 0)
        await self.settle()

    def phase(self, key=CLAIM):
        return self.view.value(key)["status"]["phase"]

    def why(self, name):
        """What the scheduler says about a pod that waits."""
        pod = self.view.value(f"pods/default/{name}")
        return pod["status"]["conditions"][0].get("message")


@pytest.fixture
async def world():
    cluster = await Cluster.open(MemoryStore(), random.Random(7))
    instance = World(cluster)
    node = {"metadata": {"name": "one", "labels": {"disk": "fast"}},
            "status": {"allocatable": {"cpu": "4", "memory": "4Gi", "pods": "10"}}}  # fmt: skip
    await cluster.create("nodes", node)
    await instance.settle()
    yield instance
    await cluster.close()


async def test_a_claim_in_use_is_protected_and_later_deleted_with_its_volume(world):
    await world.claim()
    assert world.phase() == "Bound"
    await world.pod("user")
    await world.delete(CLAIM)
    assert world.view.value(CLAIM)["metadata"]["deletionTimestamp"]
    await world.pod("late")
    message = f'0/1 nodes are available: persistentvolumeclaim "data" is being deleted. {NO_HELP}'
    assert world.why("late") == message
    await world.delete("pods/default/user")
    assert world.view.get(CLAIM) is None
    assert world.view.count("persistentvolumes") == 0


async def test_a_retained_volume_is_released_and_can_be_deleted(world):
    await world.make("storageclasses.storage.k8s.io", "keep", provisioner="labkit.io/folder",
                     reclaimPolicy="Retain")  # fmt: skip
    await world.claim(storageClassName="keep")
    await world.delete(CLAIM)
    [volume] = world.view.every("persistentvolumes")
    assert world.phase(volume.key) == "Released"
    await world.delete(volume.key)
    assert world.view.get(volume.key) is None


async def test_pods_wait_for_their_claims_and_say_why(world):
    await world.pod("none", "nope")
    message = f'0/1 nodes are available: persistentvolumeclaim "nope" not found. {NO_HELP}'
    assert world.why("none") == message
    await world.claim(storageClassName="manual")
    await world.pod("early")
    unbound = "pod has unbound immediate PersistentVolumeClaims"
    assert world.why("early") == f"0/1 nodes are available: {unbound}. {NO_HELP}"
    await world.volume("disk", storageClassName="manual")
    assert world.view.value("pods/default/early")["spec"]["nodeName"] == "one"


async def test_wait_for_first_consumer_binds_a_volume_that_matches_the_node(world):
    by_hand = {"provisioner": "kubernetes.io/no-provisioner"}
    waits = {"volumeBindingMode": "WaitForFirstConsumer", **by_hand}
    await world.make("storageclasses.storage.k8s.io", "local", **waits)

    def on(disk):
        term = {"matchExpressions": [{"key": "disk", "operator": "In", "values": [disk]}]}
        return {"required": {"nodeSelectorTerms": [term]}}

    await world.volume("far", storageClassName="local", nodeAffinity=on("slow"))
    await world.claim(storageClassName="local")
    assert world.phase() == "Pending"
    await world.pod("user")
    assert "1 node(s) didn't find available persistent volumes to bind." in world.why("user")
    await world.volume("near", storageClassName="local", nodeAffinity=on("fast"))
    assert world.view.value(CLAIM)["spec"]["volumeName"] == "near"


async def test_a_read_write_once_pod_claim_admits_one_pod_at_a_time(world):
    await world.claim(accessModes=["ReadWriteOncePod"])
    await world.pod("first")
    await world.pod("second")
    assert "with the same name and ReadWriteOncePod access mode" in world.why("second")
    await world.delete("pods/default/first")
    assert world.view.value("pods/default/second")["spec"]["nodeName"] == "one"


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        ({"volumeMode": "Block"}, "incompatible volumeMode"),
        ({"size": "2Gi"}, "requested PV is too small"),
        ({"accessModes": ["ReadWriteMany"]}, "incompatible accessMode"),
        ({"storageClassName": "other"}, "storageClassName does not match"),
    ],
)
async def test_a_mismatched_named_volume_leaves_the_claim_pending_with_an_event(
    world, spec, reason
):
    await world.volume("disk")
    await world.claim(**{"storageClassName": "", "volumeName": "disk", **spec})
    assert world.phase() == "Pending"
    message = f'Cannot bind to requested volume "disk": {reason}'
    assert ("VolumeMismatch", message) in world.events


async def test_a_claim_grows_where_its_class_allows_it_and_never_shrinks(world):
    cluster = world.cluster
    requests, resource = Requests(cluster.registry, lambda: 0.0), cluster.registry.catalog

    async def ask(size):
        body = {"spec": {"resources": {"requests": {"storage": size}}}}
        kind = resource.get("persistentvolumeclaims")
        result = requests.patch(kind, CLAIM, body, "application/merge-patch+json", RequestOptions())
        await cluster.wait_committed(result.pending)
        await world.settle()

    await world.claim()
    await ask("3Gi")
    assert world.view.value(CLAIM)["status"]["capacity"] == {"storage": "3Gi"}
    with pytest.raises(StatusError, match="field can not be less than previous value"):
        await ask("1Gi")
    await world.delete(CLAIM)
    await world.volume("disk")
    await world.claim(storageClassName="")
    with pytest.raises(StatusError, match="the storageclass that provisions the pvc must support"):
        await ask("2Gi")


async def test_a_claim_whose_volume_is_gone_is_lost(world):
    await world.claim()
    [volume] = world.view.every("persistentvolumes")
    await world.delete(volume.key)
    assert world.view.get(volume.key) is not None, "a claim has it"
    await world.cluster.commit([Write(volume.key, None)])
    await world.settle()
    assert world.phase() == "Lost"


async def test_pods_on_two_nodes_can_use_a_read_write_once_directory_volume(world):
    """Only volumes that are attached to nodes, as a cloud's disks are, keep a second node waiting
    with Multi-Attach. A folder is mounted where it is needed, whatever its access mode."""
    room = {"cpu": "4", "memory": "4Gi", "pods": "10"}
    metadata = {"name": "two", "labels": {"disk": "slow"}}
    await world.cluster.create("nodes", {"metadata": metadata, "status": {"allocatable": room}})
    await world.claim()
    for disk, node in (("fast", "one"), ("slow", "two")):
        await world.pod(disk, nodeSelector={"disk": disk})
        assert world.view.value(f"pods/default/{disk}")["spec"]["nodeName"] == node
