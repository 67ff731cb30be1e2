"""The status of a PodDisruptionBudget.

It follows kubernetes.io/docs/tasks/run-application/configure-pdb.
"""

import pytest

from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.cluster.kube.controllers.disruption import DisruptionController
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, pod_spec, template

BUDGET = "poddisruptionbudgets.policy/default/budget"
DB, WEB = "statefulsets.apps/default/db", "deployments.apps/default/web"
ALWAYS_ALLOW = "unhealthyPodEvictionPolicy: AlwaysAllow"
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
    [
        ("minAvailable: 2", 2),
        ("minAvailable: 50%", 2),
        ("maxUnavailable: 50%", 1),
        ("maxUnavailable: 0%", 3),
    ],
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


async def create_bare_pods(plane, states):
    """Create a pod for each state: Ready, Unready, or a phase other than Running."""
    keys = [f"pods/default/p{number}" for number in range(len(states))]
    for key, state in zip(keys, states, strict=True):
        await plane.create(key, f"metadata: {{labels: {{app: a}}}}, {pod_spec('schedulerName: x')}")
        phase = "Running" if state in ("Ready", "Unready") else state
        ready = f"{{type: Ready, status: '{state == 'Ready'}'}}"
        await plane.patch(key, f"status: {{phase: {phase}, conditions: [{ready}]}}", "status")
    return keys


# The expected values are the answers of a Kubernetes 1.34 control plane.
@pytest.mark.parametrize(
    ("limit", "states", "counts", "is_evicted"),
    [
        ("minAvailable: 1", "Ready Ready Unready", (3, 2, 1, 1), True),
        ("minAvailable: 1", "Ready Unready", (2, 1, 1, 0), False),
        ("minAvailable: 1", "Unready Ready", (2, 1, 1, 0), True),
        ("minAvailable: 0", "Unready", (1, 0, 0, 0), False),
        ("minAvailable: 3", "Unready Ready Pending Succeeded", (4, 1, 3, 0), False),
        ("minAvailable: 3", "Pending Ready Unready Succeeded", (4, 1, 3, 0), True),
        ("minAvailable: 3", "Succeeded Ready Unready Pending", (4, 1, 3, 0), True),
        (f"minAvailable: 3, {ALWAYS_ALLOW}", "Unready Ready", (2, 1, 3, 0), True),
        (f"minAvailable: 3, {ALWAYS_ALLOW}", "Ready Unready", (2, 1, 3, 0), False),
        ("minAvailable: 50%", "Ready Ready", (0, 2, 0, 0), False),
        ("maxUnavailable: 1", "Ready Ready Unready", (0, 2, 0, 0), False),
        ("", "Ready Unready", (0, 1, 0, 0), False),
    ],
)
async def test_a_budget_over_bare_pods_decides_the_first_pods_eviction(
    plane, limit, states, counts, is_evicted
):
    first, *_ = await create_bare_pods(plane, states.split())
    await plane.create(BUDGET, f"spec: {{{SELECTOR}, {limit}}}")
    status = plane.view.value(BUDGET)["status"]
    assert tuple(status[name] for name in COUNTS) == counts
    assert (await plane.create(first, subresource="eviction") == []) == is_evicted


async def test_a_pod_with_two_budgets_cannot_be_evicted(plane):
    first, _ = await create_bare_pods(plane, ["Ready", "Ready"])
    for key in (BUDGET, f"{BUDGET}-2"):
        await plane.create(key, f"spec: {{{SELECTOR}, minAvailable: 1}}")
    [refusal] = await plane.create(first, subresource="eviction")
    assert "more than one PodDisruptionBudget" in refusal


def test_the_condition_says_whether_a_disruption_is_allowed():
    fields = "DisruptionAllowed", "status", "reason", "message", "observedGeneration"
    store = protect(WEB, "minAvailable: 2")
    assert store.condition(BUDGET, *fields) == ("True", "SufficientPods", "", 1)
    store.patch(BUDGET, "spec: {minAvailable: 3}")
    assert store.condition(BUDGET, *fields) == ("False", "InsufficientPods", "", 2)


@pytest.mark.parametrize(
    ("limit", "reasons"),
    [("maxUnavailable: 1", {"NoPods", "UnmanagedPods"}), ("minAvailable: 1", {"NoPods"})],
)
def test_events_report_a_budget_without_pods_or_with_pods_that_it_cannot_count(limit, reasons):
    store = Store(DisruptionController())
    store.create(BUDGET, f"spec: {{{SELECTOR}, {limit}}}")
    store.create("pods/default/p", f"metadata: {{labels: {{app: a}}}}, {pod_spec()}")
    store.run_pending()
    assert {event.reason for event in store.events} == reasons
