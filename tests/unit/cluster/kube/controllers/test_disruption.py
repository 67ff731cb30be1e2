"""The status of a PodDisruptionBudget.

It follows kubernetes.io/docs/tasks/run-application/configure-pdb.
"""

import pytest

from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.cluster.kube.controllers.disruption import DisruptionController
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, template

BUDGET = "poddisruptionbudgets.policy/default/budget"
DB, WEB = "statefulsets.apps/default/db", "deployments.apps/default/web"
COUNTS = "expectedPods", "currentHealthy", "desiredHealthy", "disruptionsAllowed"


def protect(workload, limit):
    store = Store(
        DisruptionController(),
        StatefulSetController(),
        DeploymentController(),
        ReplicaSetController(),
    )
    store.create(BUDGET, f"spec: {{{SELECTOR}, {limit}}}")
    store.create(workload, f"spec: {{replicas: 3, {SELECTOR}, {template()}}}")
    for _ in range(3):
        store.run_pending()
    return store


@pytest.mark.parametrize(
    ("limit", "desired"),
    [("minAvailable: 2", 2), ("minAvailable: 50%", 2), ("maxUnavailable: 50%", 1)],
)
def test_percentages_are_rounded_up(limit, desired):
    assert protect(WEB, limit).status(BUDGET, *COUNTS) == (3, 3, desired, 3 - desired)


@pytest.mark.parametrize("limit", ["maxUnavailable: 1", "minAvailable: 50%"])
def test_a_pod_that_has_no_replacement_yet_uses_up_the_budget(limit):
    store = protect(DB, limit)
    store.delete("pods/default/db-0")
    assert store.status(BUDGET, *COUNTS) == (3, 2, 2, 0)


def test_the_surge_of_a_rollout_does_not_raise_the_expected_pods():
    store = protect(WEB, "maxUnavailable: 1")
    store.patch(WEB, f"spec: {{{template(image='v2')}}}")
    assert (len(store.pods()), store.status(BUDGET, *COUNTS)) == (4, (3, 3, 2, 1))


def test_an_absolute_min_available_expects_only_the_pods_that_exist():
    store = protect(DB, "minAvailable: 1")
    store.delete("pods/default/db-0")
    store.stop_terminating()
    store.patch(DB, "spec: {replicas: 9}")
    store.patch(BUDGET, "spec: {minAvailable: 2}")
    assert store.status(BUDGET, *COUNTS) == (3, 2, 2, 0)


def test_the_status_follows_a_change_of_the_budget():
    store = protect(WEB, "minAvailable: 1")
    store.patch(BUDGET, "spec: {minAvailable: 3}")
    assert store.status(BUDGET, "disruptionsAllowed", "observedGeneration") == (0, 2)


async def test_the_api_refuses_a_second_eviction_from_a_stateful_set(plane):
    await plane.create("nodes/n")
    await plane.create(BUDGET, f"spec: {{{SELECTOR}, maxUnavailable: 1}}")
    spec = f"replicas: 2, podManagementPolicy: Parallel, {SELECTOR}, {template('nodeName: n')}"
    await plane.create(DB, f"spec: {{{spec}}}")
    first, second = plane.pods()
    for pod in (first, second):
        ready = "phase: Running, conditions: [{type: Ready, status: 'True'}]"
        await plane.patch(pod, f"status: {{{ready}}}", "status")
    assert await plane.create(first, subresource="eviction") == []
    [refusal] = await plane.create(second, subresource="eviction")
    assert "would violate the pod's disruption budget" in refusal
