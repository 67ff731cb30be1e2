"""The metrics, scaling policies and conditions of a HorizontalPodAutoscaler.

It follows kubernetes.io/docs/concepts/workloads/autoscaling/horizontal-pod-autoscale. Reasons and
messages are those of pkg/controller/podautoscaler.
"""

import pytest

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.kube.apiserver.metrics import Usage
from labkit.cluster.kube.controllers.autoscaler import HorizontalPodAutoscalerController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, START, Store, template

SCALER, WEB = "horizontalpodautoscalers.autoscaling/default/web", "deployments.apps/default/web"
HALF = "target: {type: Utilization, averageUtilization: 50}"
CPU = f"{{type: Resource, resource: {{name: cpu, {HALF}}}}}"
CUSTOM = "{type: Pods, pods: {metric: {name: rate}, target: {type: AverageValue, averageValue: 1}}}"
AT_ONCE = "behavior: {scaleDown: {stabilizationWindowSeconds: 0}}"
REQUESTS = "resources: {requests: {cpu: 100m, memory: 100Mi}}"
JUST_READY = f"type: Ready, status: 'True', lastTransitionTime: '{stamp(START + 55)}'"
CONTAINER, LOGGER = (f"name: {name}, image: v1, {REQUESTS}" for name in ("c", "log"))


def workload(replicas, pod=f"containers: [{{{CONTAINER}}}]", age_s=1000):
    """Return a store with a Deployment, and pods that do not follow its replicas."""
    store = Store(HorizontalPodAutoscalerController())
    spec = f"replicas: {replicas}, {SELECTOR}, {template()}"
    store.create(WEB, f"spec: {{{spec}}}, status: {{replicas: {replicas}}}")
    for number in range(replicas):
        store.create(
            f"pods/default/p{number}", f"metadata: {{labels: {{app: a}}}}, spec: {{{pod}}}"
        )
    store.run_pending()
    store.advance(age_s)
    return store


def measure(store, *millicores, **others):
    """Report the CPU usage of the container `c` of each pod, and of other containers."""
    store.view.load = {
        pod: Usage(
            store.now,
            15,
            {name: (cpu * 10**6, 75 << 20) for name, cpu in {"c": used, **others}.items()},
        )
        for pod, used in zip(store.list("pods"), millicores, strict=False)
    }


def autoscale(store, fields="", metrics=CPU, bounds="maxReplicas: 20", name="web"):
    target = f"scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: {name}}}"
    store.create(SCALER, f"spec: {{{target}, {bounds}, metrics: [{metrics}], {fields}}}")
    return replicas(store)


def replicas(store):
    return store[WEB]["spec"]["replicas"]


def behavior(direction, rules):
    return f"behavior: {{{direction}: {{{rules}}}}}"


def policies(pods, percent):
    return (
        f"policies: [{{type: Pods, value: {pods}, periodSeconds: 60}}, "
        f"{{type: Percent, value: {percent}, periodSeconds: 60}}]"
    )


def test_the_status_shows_the_measurement_and_the_decision():
    store = workload(2)
    measure(store, 60, 90)
    assert autoscale(store) == 3
    current = {"averageUtilization": 75, "averageValue": "75m"}
    assert store.status(SCALER, "currentReplicas", "desiredReplicas", "currentMetrics") == (
        2,
        3,
        [{"type": "Resource", "resource": {"name": "cpu", "current": current}}],
    )
    assert store.status(SCALER, "lastScaleTime") == (stamp(store.now),)
    assert store.condition(SCALER, "AbleToScale") == ("True", "SucceededRescale")
    assert store.condition(SCALER, "ScalingActive") == ("True", "ValidMetricFound")
    assert store.condition(SCALER, "ScalingLimited") == ("False", "DesiredWithinRange")


def test_a_workload_at_its_target_is_left_alone():
    store = workload(2)
    measure(store, 50, 50)
    assert (autoscale(store), store.events) == (2, [])
    since = stamp(store.now)
    store.advance(30)
    assert store.condition(SCALER, "ScalingActive", "lastTransitionTime") == (since,)
    assert store.condition(SCALER, "AbleToScale") == ("True", "ReadyForNewScale")


@pytest.mark.parametrize(
    ("metrics", "desired"),
    [
        (CPU, 3),
        ("{type: Resource, resource: {name: cpu, target: {averageValue: 30m}}}", 4),
        (f"{{type: Resource, resource: {{name: memory, {HALF}}}}}", 3),
        ("{type: Resource, resource: {name: memory, target: {averageValue: 30Mi}}}", 5),
        (f"{CPU}, {{type: Resource, resource: {{name: cpu, target: {{averageValue: 30m}}}}}}", 4),
    ],
)
def test_replicas_grow_with_the_largest_ratio_of_usage_to_target(metrics, desired):
    store = workload(2)
    measure(store, 60, 60)
    assert autoscale(store, AT_ONCE, metrics) == desired


@pytest.mark.parametrize(
    ("pod", "metric", "desired"),
    [
        (f"containers: [{{{CONTAINER}}}, {{{LOGGER}}}]", CPU, 2),
        (
            f"containers: [{{{CONTAINER}}}, {{{LOGGER}}}]",
            f"{{type: ContainerResource, containerResource: {{name: cpu, container: c, {HALF}}}}}",
            4,
        ),
        (
            f"containers: [{{{CONTAINER}}}], initContainers: [{{{LOGGER}, restartPolicy: Always}}]",
            CPU,
            2,
        ),
        (f"containers: [{{{CONTAINER}}}], initContainers: [{{{LOGGER}}}]", CPU, 4),
        (f"containers: [{{{CONTAINER}}}], resources: {{requests: {{cpu: 200m}}}}", CPU, 2),
    ],
    ids=["all containers", "one container", "sidecar", "init container", "pod-level request"],
)
def test_utilization_is_relative_to_the_requests_that_apply(pod, metric, desired):
    store = workload(2, pod)
    measure(store, 100, 100, log=0)
    assert autoscale(store, metrics=metric) == desired


@pytest.mark.parametrize(
    ("usage", "desired"),
    [((300, 300), 6), ((120, 120), 4), ((210, 210), 4), ((20, 20, 20), 2)],
    ids=["up", "direction reverses", "within tolerance", "down"],
)
def test_pods_without_metrics_dampen_a_change(usage, desired):
    store = workload(4)
    measure(store, *usage)
    assert autoscale(store, AT_ONCE, CPU.replace("50", "100")) == desired


@pytest.mark.parametrize(
    "change",
    [
        "status: {phase: Pending}",
        "status: {conditions: null}",
        "status: {conditions: [{type: Ready, status: 'False'}]}",
        f"status: {{conditions: [{{{JUST_READY}}}]}}",
    ],
    ids=["pending", "no condition", "not ready", "ready only since the sample began"],
)
def test_the_cpu_of_a_starting_pod_counts_as_zero_for_a_scale_up(change):
    store = workload(3, age_s=60)
    store.patch("pods/default/p2", change)
    measure(store, 80, 80, 900)
    assert autoscale(store) == 3


def test_a_new_pod_counts_once_it_was_ready_for_a_whole_sample():
    store = workload(2, age_s=60)
    measure(store, 100, 100)
    assert autoscale(store) == 4


def test_a_pod_that_became_unready_long_after_its_start_still_counts():
    store = workload(2)
    unready = f"{{type: Ready, status: 'False', lastTransitionTime: '{stamp(store.now)}'}}"
    store.patch("pods/default/p1", f"status: {{conditions: [{unready}]}}")
    measure(store, 100, 100)
    assert autoscale(store) == 4


@pytest.mark.parametrize(
    ("usage", "desired", "active"),
    [
        (100, 4, ("True", "ValidMetricFound")),
        (50, 2, ("True", "ValidMetricFound")),
        (10, 2, ("False", "FailedGetPodsMetric")),
    ],
)
def test_a_metric_that_cannot_be_fetched_blocks_only_a_scale_down(usage, desired, active):
    store = workload(2)
    measure(store, usage, usage)
    assert autoscale(store, metrics=f"{CUSTOM}, {CPU}") == desired
    assert store.condition(SCALER, "ScalingActive") == active
    assert len(store[SCALER]["status"]["currentMetrics"]) == 2


def test_without_any_metric_the_condition_says_why():
    store = workload(1)
    autoscale(store)
    [message] = store.condition(SCALER, "ScalingActive", "message")
    assert message.startswith("the HPA was unable to compute the replica count: failed to get cpu")


@pytest.mark.parametrize(
    ("bounds", "event"),
    [
        (
            "maxReplicas: 2",
            "New size: 2; reason: Current number of replicas above Spec.MaxReplicas",
        ),
        (
            "minReplicas: 4, maxReplicas: 5",
            "New size: 4; reason: Current number of replicas below Spec.MinReplicas",
        ),
    ],
)
def test_the_bounds_apply_without_metrics(bounds, event):
    store = workload(3)
    autoscale(store, bounds=bounds)
    assert store.messages("SuccessfulRescale") == [event]


def test_a_target_with_zero_replicas_disables_scaling():
    store = workload(0)
    assert autoscale(store) == 0
    assert store.condition(SCALER, "AbleToScale") == ("True", "SucceededGetScale")
    assert store.condition(SCALER, "ScalingActive") == ("False", "ScalingDisabled")


def test_a_missing_target_is_reported():
    store = workload(1)
    autoscale(store, name="api")
    assert store.condition(SCALER, "AbleToScale") == ("False", "FailedGetScale")
    assert store.messages("FailedGetScale") == ['deployments.apps "api" not found']


def test_an_autoscaler_that_is_being_deleted_stops_scaling():
    store = workload(1)
    autoscale(store)
    store.delete(SCALER, "Foreground")
    measure(store, 100)
    store.advance(15)
    assert replicas(store) == 1


@pytest.mark.parametrize(
    ("direction", "usage", "select", "desired", "reason"),
    [
        ("scaleUp", 200, "Max", 9, "ScaleUpLimit"),
        ("scaleUp", 200, "Min", 7, "ScaleUpLimit"),
        ("scaleUp", 200, "Disabled", 6, "ScaleUpLimit"),
        ("scaleDown", 5, "Max", 3, "ScaleDownLimit"),
        ("scaleDown", 5, "Min", 5, "ScaleDownLimit"),
    ],
)
def test_select_policy_chooses_the_largest_or_smallest_change(
    direction, usage, select, desired, reason
):
    store = workload(6)
    measure(store, *[usage] * 6)
    rules = f"stabilizationWindowSeconds: 0, selectPolicy: {select}, {policies(1, 50)}"
    assert autoscale(store, behavior(direction, rules)) == desired
    assert store.condition(SCALER, "ScalingLimited") == ("True", reason)


def test_min_replicas_limit_a_scale_down():
    store = workload(3)
    measure(store, 1, 1, 1)
    assert autoscale(store, AT_ONCE, bounds="minReplicas: 2, maxReplicas: 5") == 2
    assert store.condition(SCALER, "ScalingLimited") == ("True", "TooFewReplicas")


def test_a_policy_limits_the_sum_of_the_changes_in_its_period():
    store = workload(1)
    measure(store, 100)
    assert autoscale(store, behavior("scaleUp", policies(3, 10))) == 2
    measure(store, 900)
    for seconds, expected in ((15, 4), (30, 4), (15, 5), (15, 7)):
        store.advance(seconds)
        assert replicas(store) == expected


@pytest.mark.parametrize(
    ("direction", "usage", "desired", "reason", "word"),
    [
        ("scaleUp", 100, 4, "ScaleUpStabilized", "lowest"),
        ("scaleDown", 10, 1, "ScaleDownStabilized", "highest"),
    ],
)
def test_a_stabilization_window_delays_a_change(direction, usage, desired, reason, word):
    store = workload(2)
    measure(store, 50, 50)
    autoscale(store, behavior(direction, "stabilizationWindowSeconds: 60"))
    measure(store, usage, usage)
    store.advance(45)
    assert replicas(store) == 2
    actual, message = store.condition(SCALER, "AbleToScale", "reason", "message")
    assert actual == reason
    assert message.endswith(f"applying the {word} recent recommendation")
    store.advance(30)
    assert replicas(store) == desired


def test_a_scale_down_follows_the_highest_recommendation_of_the_window():
    store = workload(3)
    measure(store, 50, 50, 50)
    autoscale(store)
    for usage, seconds, expected in ((30, 120, 3), (10, 120, 3), (10, 120, 2), (10, 120, 1)):
        measure(store, usage, usage, usage)
        store.advance(seconds)
        assert replicas(store) == expected


@pytest.mark.parametrize(
    ("fields", "current", "desired"), [("", 1, 4), ("", 3, 6), (AT_ONCE, 1, 5), (AT_ONCE, 3, 7)]
)
def test_the_default_scale_up_rate_depends_on_whether_there_is_a_behavior(fields, current, desired):
    store = workload(current)
    measure(store, *[900] * current)
    assert autoscale(store, fields) == desired


def test_a_new_autoscaler_waits_five_minutes_before_it_scales_down():
    store = workload(3)
    measure(store, 1, 1, 1)
    autoscale(store)
    for seconds, expected in ((285, 3), (30, 1)):
        store.advance(seconds)
        assert replicas(store) == expected


def test_a_scale_down_assumes_that_a_pod_without_metrics_uses_its_whole_request():
    store = workload(4)
    measure(store, 10, 10, 10)
    assert autoscale(store, AT_ONCE) == 3
