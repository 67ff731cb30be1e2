"""The status of a ResourceQuota, as in kubernetes.io/docs/concepts/policy/resource-quotas."""

from labkit.cluster.kube.controllers.resource_quota import ResourceQuotaController
from tests.unit.cluster.kube.controllers.kit import Store, pod_spec

QUOTA = "resourcequotas/shop/few"


def test_the_status_counts_the_unfinished_pods_of_the_namespace():
    store = Store(ResourceQuotaController())
    store.create(QUOTA, "spec: {hard: {pods: '2'}}")
    for key in ("pods/shop/a", "pods/other/a"):
        store.create(key, pod_spec())
    assert store[QUOTA]["status"] == {"hard": {"pods": "2"}, "used": {"pods": "1"}}
    store.finish("pods/shop/a")
    assert store[QUOTA]["status"]["used"] == {"pods": "0"}
