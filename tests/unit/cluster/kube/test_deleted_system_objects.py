"""The deletion of each object that a cluster makes for itself, as Kubernetes 1.34 answered it."""

from labkit.daemon.kube.controlplane.topology import _reconcile_api_service
from tests.support.memory_store import MemoryStore
from tests.unit.cluster.kube.control_plane import ControlPlane

REFUSED = {
    "namespaces": "this namespace may not be deleted",  # Kubernetes recreates kube-node-lease
    "priorityclasses.scheduling.k8s.io": "this is a system priority class and cannot be deleted",
}
GONE_UNTIL_RESTART = (
    "clusterroles.",
    "clusterrolebindings.",
    # In Kubernetes, an installer creates the following.
    "configmaps/kube-system/coredns",
    "services/kube-system/kube-dns",
    "ingressclasses.",
    "storageclasses.",
)


def keys_of(plane):
    kinds = set(plane.view.kinds()) - {"events"}
    return {obj.key for kind in kinds for obj in plane.view.every(kind)}


async def maintain(plane):
    await _reconcile_api_service(plane.cluster, ["192.0.2.1"])
    await plane.settle(5)


async def test_each_initial_object_is_protected_restored_or_gone_until_a_restart():
    store, gone = MemoryStore(), set()
    async with ControlPlane.open(store) as plane:
        await maintain(plane)
        for key in sorted(keys_of(plane)):
            resource, _, name = key.partition("/")
            answer = await plane.delete(key)
            await maintain(plane)
            if resource in REFUSED:
                assert answer == [f'{resource} "{name}" is forbidden: {REFUSED[resource]}']
            elif key.startswith(GONE_UNTIL_RESTART):
                gone.add(key)
            else:
                assert "forbidden" not in str(answer)
            assert (plane.view.get(key) is None) == (key in gone), key
    async with ControlPlane.open(store) as plane:
        assert "storageclasses.storage.k8s.io/standard" in gone <= keys_of(plane)
