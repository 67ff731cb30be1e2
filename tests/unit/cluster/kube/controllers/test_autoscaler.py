"""How many pods a HorizontalPodAutoscaler wants, from what they are measured to use."""

import pytest

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import View, merged
from labkit.cluster.kube.apiserver.metrics import Usage, metrics_objects
from labkit.cluster.kube.controllers.autoscaler import HorizontalPodAutoscalerController

KEY = "horizontalpodautoscalers.autoscaling/default/web"
WEB = "deployments.apps/default/web"


class Load:
    """A deployment whose pods each use so many thousandths of a processor."""

    def __init__(self, replicas, **spec):
        self.view, self.now, self.told = View(), 10_000.0, []
        metric = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        self.put(KEY, {"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 10,
                       "metrics": [{"type": "Resource", "resource": metric}], **spec})  # fmt: skip
        self.scale(replicas)

    def put(self, key, spec, **more):
        metadata = {
            "name": key.rpartition("/")[2],
            "namespace": "default",
            "labels": {"app": "web"},
        }
        value = {"metadata": metadata, "spec": spec, **more}
        self.view.put(key, value, self.view.revision + 1)

    def scale(self, replicas):
        self.put(WEB, {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}})
        for pod in list(self.view.every("pods")):
            self.view.delete(pod.key, self.view.revision + 1)
        resources = {"requests": {"cpu": "100m"}}
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": stamp(self.now - 900)}
        status = {"phase": "Running", "startTime": stamp(self.now - 900), "conditions": [ready]}
        for number in range(replicas):
            containers = [{"name": "c", "resources": resources}]
            self.put(f"pods/default/web-{number}", {"containers": containers}, status=status)

    def use(self, *thousandths):
        """One look of the controller; the deployment's size after it."""
        self.view.load = {
            f"pods/default/web-{number}": Usage(self.now, 10, {"c": (used * 10**6, 1 << 20)})
            for number, used in enumerate(thousandths)
        }
        outcome = HorizontalPodAutoscalerController().reconcile(self.view, KEY, self.now)
        self.told += [(event.reason, event.message) for event in outcome.events]
        for write in outcome.writes:
            before = self.view.value(write.key)
            value = merged(before, write.value) if write.based_on is None else write.value
            self.view.put(write.key, value, self.view.revision + 1)
        self.now = outcome.again_at
        return self.view.value(WEB)["spec"]["replicas"]

    def condition(self, type_):
        conditions = self.view.value(KEY)["status"]["conditions"]
        return next(
            (item["status"], item["reason"]) for item in conditions if item["type"] == type_
        )


@pytest.mark.parametrize(
    ("used", "desired"),
    [
        ((100, 100), 4),
        ((54, 50), 2),  # within a tenth
        ((90, 30), 3),
        ((100,), 2),  # the other one might be idle: nothing speaks for more
        ((500, 500), 4),  # no more than twice as many
    ],
)
def test_desired_replicas_follow_utilization(used, desired):
    assert Load(2).use(*used) == desired


def test_scale_down_waits_for_the_five_minute_stabilization_window():
    load = Load(4)
    assert load.use(50, 50, 50, 50) == 4
    since = load.now
    while load.use(10, 10, 10, 10) == 4:
        assert load.now < since + 400
    assert load.now >= since + 285
    assert load.view.value(WEB)["spec"]["replicas"] == 1
    assert load.told == [("SuccessfulRescale", "New size: 1; reason: All metrics below target")]


def test_replica_bounds_are_enforced_and_reported():
    load = Load(2, maxReplicas=3)
    assert load.use(200, 200) == 3
    assert load.condition("ScalingLimited") == ("True", "TooManyReplicas")
    message = "cpu resource utilization (percentage of request) above target"
    assert load.told == [("SuccessfulRescale", f"New size: 3; reason: {message}")]


def test_missing_metrics_or_requests_change_nothing_and_set_a_condition():
    load = Load(2)
    assert load.use() == 2
    assert load.condition("ScalingActive") == ("False", "FailedGetResourceMetric")
    assert "no metrics returned from resource metrics API" in load.told[0][1]
    load.put("pods/default/web-0", {"containers": [{"name": "c"}]},
             status=load.view.value("pods/default/web-1")["status"])  # fmt: skip
    load.use(100, 100)
    assert "missing request for cpu in container c of Pod web-0" in load.told[-1][1]


def test_the_metrics_api_shows_what_kubelets_reported():
    load = Load(1)
    load.use(25)
    (pod,) = metrics_objects(load.view, "pods.metrics.k8s.io", "")
    assert pod.key == "pods.metrics.k8s.io/default/web-0"
    assert pod.value["containers"] == [
        {"name": "c", "usage": {"cpu": "25000000n", "memory": "1024Ki"}}
    ]
    assert (
        list(metrics_objects(load.view, "pods.metrics.k8s.io", "pods.metrics.k8s.io/other/")) == []
    )
