"""The HorizontalPodAutoscaler controller, which scales a workload to keep a metric at its target.

desired = ceil(current * measured / target), unless the ratio is within the 10% tolerance.

It scales up at once, and down only when nothing higher was recommended for five minutes. The
history that this needs is stored in an annotation, which is written only when it changes.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Any, ClassVar, NamedTuple

from labkit.base.kubeapi.conditions import condition, conditions_of, with_condition
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import has_ended, is_ready, is_terminating, phase
from labkit.base.kubeapi.quantity import amount, canonical, exact
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import RESOURCES
from labkit.cluster.kube.selectors import selector_of

_TOLERANCE = 0.1
_CPU_INITIALIZATION_PERIOD_S = 300
"""The time after its start in which a pod's CPU usage counts only if the pod is ready."""
_USAGE_INDEX = {"cpu": 0, "memory": 1}
_UNITS = {"cpu": 10**9, "memory": 1}


class MetricUnavailableError(Exception):
    """A metric that cannot be evaluated. `reason` is the reason of the resulting event."""

    def __init__(self, reason: str, words: str) -> None:
        super().__init__(words)
        self.reason = reason
        self.words = words


class _PodGroups(NamedTuple):
    """Pods grouped by whether they have usable metrics."""

    measured: dict[str, int]
    """The usage of each pod, in the resource's own unit."""
    missing: list[Object]
    starting: list[Object]


def replicas_for(
    view: View, metric: Json, pods: Sequence[Object], current: int, now: float
) -> tuple[int, Json, str]:
    """Return a metric's desired replicas, its status and its description.

    Raises MetricUnavailableError.
    """
    kind = str(metric.get("type"))
    if kind not in ("Resource", "ContainerResource"):
        field = {"Pods": "PodsMetric", "Object": "ObjectMetric", "External": "ExternalMetric"}
        message = (
            "unable to fetch metrics from custom metrics API: no custom metrics API registered"
        )
        raise MetricUnavailableError(f"FailedGet{field.get(kind, 'Metric')}", message)
    source_field = "resource" if kind == "Resource" else "containerResource"
    source = metric[source_field]
    name, target, container_name = (
        str(source["name"]),
        source["target"],
        str(source.get("container") or ""),
    )
    if name not in _USAGE_INDEX:
        raise MetricUnavailableError(
            "FailedGetResourceMetric", f"unable to get metrics for resource {name}"
        )
    groups = _group_pods(view, pods, name, container_name, now)
    if not groups.measured:
        raise MetricUnavailableError(
            "FailedGetResourceMetric",
            f"failed to get {name} utilization: unable to get metrics for resource {name}: no "
            "metrics returned from resource metrics API",
        )
    used = sum(groups.measured.values())
    mean = used // len(groups.measured)
    current_value: dict[str, Any] = {"averageValue": _format_usage(name, mean)}
    if target.get("averageUtilization") is not None:
        target_percent = int(target["averageUtilization"])
        requests = {pod.key: _pod_request(pod.value, name, container_name) for pod in pods}
        percent = 100 * used // max(1, sum(requests[key] for key in groups.measured))
        current_value["averageUtilization"] = percent
        targets = {key: size * target_percent / 100 for key, size in requests.items()}
        fallbacks = {key: max(requests[key], size) for key, size in targets.items()}
        message = f"{name} resource utilization (percentage of request)"
    else:
        target_value = float(exact(target["averageValue"]) * _UNITS[name])
        targets = fallbacks = {pod.key: target_value for pod in pods}
        message = f"{name} resource"
    count = _desired_replicas(groups, targets, fallbacks, current)
    source_status = {
        field: field_value for field, field_value in source.items() if field != "target"
    }
    return count, {"type": kind, source_field: {**source_status, "current": current_value}}, message


def _format_usage(name: str, used: int) -> str:
    return canonical(f"{-(-used // 10**6)}m") if name == "cpu" else str(used)


def _group_pods(
    view: View, pods: Sequence[Object], name: str, container_name: str, now: float
) -> _PodGroups:
    measured: dict[str, int] = {}
    missing, starting = [], []
    for pod in pods:
        if is_terminating(pod.value) or has_ended(pod.value):
            continue
        usage = view.load.get(pod.key)
        if phase(pod.value) == "Pending":
            starting.append(pod)
        elif usage is None or (container_name and container_name not in usage.containers):
            missing.append(pod)
        elif name == "cpu" and _is_starting(pod.value, usage.at - usage.window_s, now):
            starting.append(pod)
        else:
            used = usage.containers[container_name] if container_name else usage.total
            measured[pod.key] = used[_USAGE_INDEX[name]]
    return _PodGroups(measured, missing, starting)


def _is_starting(pod: Json, measured_from: float, now: float) -> bool:
    """Return whether a pod's CPU sample may still include its startup work."""
    ready = condition(pod.get("status"), "Ready")
    start_time = (pod.get("status") or {}).get("startTime")
    if ready is None or start_time is None:
        return True
    if seconds_of(start_time) + _CPU_INITIALIZATION_PERIOD_S > now:
        return not is_ready(pod) or measured_from < seconds_of(ready.get("lastTransitionTime"))
    return False


def _pod_request(pod: Json, name: str, container_name: str) -> int:
    """Return the sum of a pod's requests. Raises MetricUnavailableError if a container has none."""
    total = 0
    spec = pod["spec"]
    is_pod_level = not container_name and name in (spec.get("resources") or {}).get("requests", ())
    sidecars = [
        init for init in spec.get("initContainers") or () if init.get("restartPolicy") == "Always"
    ]
    for container in [spec] if is_pod_level else [*spec["containers"], *sidecars]:
        if container_name and container["name"] != container_name:
            continue
        request = ((container.get("resources") or {}).get("requests") or {}).get(name)
        if request is None:
            raise MetricUnavailableError(
                "FailedGetResourceMetric",
                f"failed to get {name} utilization: missing request for {name} in container "
                f"{container['name']} of Pod {pod['metadata']['name']}",
            )
        total += int(exact(request) * _UNITS[name]) if name == "cpu" else amount(request)
    return total


def _desired_replicas(
    groups: _PodGroups, targets: Mapping[str, float], fallbacks: Mapping[str, float], current: int
) -> int:
    """Compute the desired replicas, assuming that pods without metrics oppose the change.

    `fallbacks` holds the usage that is assumed for them in a scale-down.
    """
    ratio = _ratio(groups.measured, targets)
    if not groups.missing and not (groups.starting and ratio > 1):
        if abs(1 - ratio) <= _TOLERANCE:
            return current
        return ceil(ratio * len(groups.measured))
    assumed = dict(groups.measured)
    for pod in groups.missing:
        assumed[pod.key] = int(fallbacks[pod.key]) if ratio < 1 else 0
    if ratio > 1:
        assumed |= {pod.key: 0 for pod in groups.starting}
    conservative = _ratio(assumed, targets)
    if abs(1 - conservative) <= _TOLERANCE or (ratio < 1) != (conservative < 1):
        return current
    count = ceil(conservative * len(assumed))
    return (
        current
        if (conservative < 1 < count / current) or (conservative > 1 > count / current)
        else count
    )


def _ratio(used: Mapping[str, int], targets: Mapping[str, float]) -> float:
    return sum(used.values()) / max(1.0, sum(targets[key] for key in used))


_KIND = "horizontalpodautoscalers.autoscaling"
_HISTORY_ANNOTATION = "labkit.io/autoscaler-past"
_SYNC_PERIOD_S = 15.0
_DOWNSCALE_STABILIZATION_S = 300
_DEFAULT_SCALE_UP: Json = {
    "stabilizationWindowSeconds": 0,
    "selectPolicy": "Max",
    "policies": [
        {"type": "Pods", "value": 4, "periodSeconds": 15},
        {"type": "Percent", "value": 100, "periodSeconds": 15},
    ],
}
_DEFAULT_SCALE_DOWN: Json = {
    "stabilizationWindowSeconds": _DOWNSCALE_STABILIZATION_S,
    "selectPolicy": "Max",
    "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}],
}
_MESSAGES = {
    "DesiredWithinRange": "the desired count is within the acceptable range",
    "TooFewReplicas": "the desired replica count is less than the minimum replica count",
    "TooManyReplicas": "the desired replica count is more than the maximum replica count",
    "ScaleDownLimit": "the desired replica count is decreasing faster than the maximum scale rate",
    "ScaleUpLimit": "the desired replica count is increasing faster than the maximum scale rate",
    "ScaleDownStabilized": "recent recommendations were higher than current one, applying the "
    "highest recent recommendation",
    "ScaleUpStabilized": "recent recommendations were lower than current one, applying the "
    "lowest recent recommendation",
}


class _ScaleHistory(NamedTuple):
    """Past recommendations with their end times, the current one, and past scale events."""

    recommended: list[tuple[float, int]]
    now: int | None
    scaled: list[tuple[float, int]]


class HorizontalPodAutoscalerController:
    """The controller that reconciles each HorizontalPodAutoscaler every fifteen seconds."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        if kind_of(update.key) != _KIND or update.now is None:
            return ()
        before = update.before.value if update.before is not None else {}
        return (update.key,) if before.get("spec") != update.now.value["spec"] else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        autoscaler = view.get(key)
        if autoscaler is None or autoscaler.value["metadata"].get("deletionTimestamp"):
            return Outcome()
        sync = _AutoscalerSync(view, autoscaler, now)
        sync.decide()
        return Outcome(sync.writes(), now + _SYNC_PERIOD_S, sync.events)


class _AutoscalerSync:
    def __init__(self, view: View, scaler: Object, now: float) -> None:
        self.view, self.scaler, self.now = view, scaler, now
        self.spec: Json = scaler.value["spec"]
        self.status: dict[str, Any] = dict(scaler.value.get("status") or {})
        self.events: list[Event] = []
        self.history = _load_history(scaler.value)
        self._target_write: list[Write] = []

    def decide(self) -> None:
        """Evaluate the target and its pods, and set the status, the events and the target's
        replicas.
        """
        target = self._target()
        if target is None:
            return
        current = int(target.value["spec"].get("replicas", 1))
        if self.history.now is None and not self.history.recommended:
            # The size that a new autoscaler finds is its first recommendation, so it too waits
            # for the stabilization window.
            self.history = self.history._replace(recommended=[(self.now, current)])
        self.status["currentReplicas"] = int((target.value.get("status") or {}).get("replicas", 0))
        self._set_condition("AbleToScale", True, "SucceededGetScale",
                   "the HPA controller was able to get the target's current scale")  # fmt: skip
        if current == 0:
            self.status["desiredReplicas"] = 0
            message = "scaling is disabled since the replica count of the target is zero"
            self._set_condition("ScalingActive", False, "ScalingDisabled", message)
            return
        min_replicas, max_replicas = (
            int(self.spec.get("minReplicas") or 1),
            int(self.spec["maxReplicas"]),
        )
        if current > max_replicas:
            self._scale(
                target, current, max_replicas, "Current number of replicas above Spec.MaxReplicas"
            )
        elif current < min_replicas:
            message = "Current number of replicas below Spec.MinReplicas"
            self._scale(target, current, min_replicas, message)
        else:
            self._scale_on_metrics(target, current, min_replicas, max_replicas)

    def _target(self) -> Object | None:
        target_ref = self.spec["scaleTargetRef"]
        namespace = self.scaler.value["metadata"]["namespace"]
        resource = RESOURCES.get(target_ref["kind"], "")
        target = self.view.get(f"{resource}/{namespace}/{target_ref['name']}") if resource else None
        if target is None or "replicas" not in target.value["spec"]:
            plural = resource or f"{target_ref['kind'].lower()}s"
            message = f'{plural} "{target_ref["name"]}" not found'
            self.events.append(Event(self.scaler.key, "FailedGetScale", message, True))
            message = f"the HPA controller was unable to get the target's current scale: {message}"
            self._set_condition("AbleToScale", False, "FailedGetScale", message)
            return None
        return target

    def _scale_on_metrics(
        self, target: Object, current: int, min_replicas: int, max_replicas: int
    ) -> None:
        namespace = target.value["metadata"]["namespace"]
        pods = [
            pod
            for pod in self.view.every("pods", f"pods/{namespace}/")
            if matches(selector_of(target.value), pod.value["metadata"].get("labels"))
        ]
        recommended, metric_name = -1, ""
        statuses: list[Json] = []
        failed: list[MetricUnavailableError] = []
        for metric in self.spec.get("metrics") or ():
            try:
                count, metric_status, reason = replicas_for(
                    self.view, metric, pods, current, self.now
                )
            except MetricUnavailableError as error:
                statuses.append({"type": ""})
                failed.append(error)
                self.events.append(Event(self.scaler.key, error.reason, error.words, True))
                continue
            statuses.append(metric_status)
            if count > recommended:
                recommended, metric_name = count, reason
        self.status["currentMetrics"] = statuses
        if failed and recommended < current:
            first, count = failed[0], len(statuses)
            message = (
                f"the HPA was unable to compute the replica count: {first.words}"
                if len(failed) == count
                else f"invalid metrics ({len(failed)} invalid out of {count}), first error is: "
                f"{first.words}"
            )
            self._set_condition("ScalingActive", False, first.reason, message)
            return
        message = f"the HPA was able to successfully calculate a replica count from {metric_name}"
        self._set_condition("ScalingActive", True, "ValidMetricFound", message)
        desired = self._normalize_replicas(current, recommended, min_replicas, max_replicas)
        reason = f"{metric_name} above target" if desired > current else "All metrics below target"
        self._scale(target, current, desired, reason)

    def _normalize_replicas(
        self, current: int, desired: int, min_replicas: int, max_replicas: int
    ) -> int:
        """Apply the stabilization window, the scaling policies and the replica bounds."""
        behaviour = self.spec.get("behavior") or {}
        up, down = (
            {**_DEFAULT_SCALE_UP, **(behaviour.get("scaleUp") or {})},
            {
                **_DEFAULT_SCALE_DOWN,
                **(behaviour.get("scaleDown") or {}),
            },
        )
        self._record_recommendation(desired, max(_window(up), _window(down)))
        stabilized = self._stabilize(current, desired, _window(up), _window(down))
        if stabilized != desired:
            reason = "ScaleDownStabilized" if stabilized > desired else "ScaleUpStabilized"
            self._set_condition("AbleToScale", True, reason, _MESSAGES[reason])
        else:
            message = "recommended size matches current size"
            self._set_condition("AbleToScale", True, "ReadyForNewScale", message)
        bounded = max(min_replicas, min(max_replicas, stabilized))
        if bounded > current and not behaviour:
            # The documented default policies apply only to an autoscaler that has a `behavior`
            # (calculateScaleUpLimit in Kubernetes' pkg/controller/podautoscaler).
            bounded = min(bounded, max(2 * current, 4))
        elif bounded > current:
            bounded = min(bounded, max(current, self._policy_limit(current, up, 1)))
        elif bounded < current:
            bounded = max(bounded, min(current, self._policy_limit(current, down, -1)))
        if bounded == stabilized:
            reason = "DesiredWithinRange"
        elif bounded > stabilized:
            reason = "TooFewReplicas" if bounded == min_replicas else "ScaleDownLimit"
        else:
            reason = "TooManyReplicas" if bounded == max_replicas else "ScaleUpLimit"
        self._set_condition("ScalingLimited", bounded != stabilized, reason, _MESSAGES[reason])
        return bounded

    def _record_recommendation(self, desired: int, longest_s: float) -> None:
        """Record a new recommendation and the time at which the previous one ended."""
        if self.history.now == desired:
            return
        recent = [entry for entry in self.history.recommended if entry[0] > self.now - longest_s]
        if self.history.now is not None:
            recent.append((self.now, self.history.now))
        self.history = _ScaleHistory(recent, desired, self.history.scaled)

    def _stabilize(self, current: int, desired: int, up_s: float, down_s: float) -> int:
        """Return the lowest recent recommendation for a scale-up, or the highest for a
        scale-down.
        """

        def within(window_s: float) -> list[int]:
            return [count for at, count in self.history.recommended if at > self.now - window_s]

        lowest = min([desired, *within(up_s)])
        highest = max([desired, *within(down_s)])
        return max(current, lowest) if lowest > current else min(current, highest)

    def _policy_limit(self, current: int, rules: Json, sign: int) -> int:
        """Return the replica count up or down to which the scaling policies allow a change now."""
        if rules.get("selectPolicy") == "Disabled":
            return current
        proposals = []
        for policy in rules.get("policies") or ():
            since = self.now - int(policy["periodSeconds"])
            changed = sum(
                delta for at, delta in self.history.scaled if at > since and delta * sign > 0
            )
            before, value = current - changed, int(policy["value"])
            if policy["type"] == "Pods":
                proposals.append(before + sign * value)
            elif sign > 0:
                proposals.append(-(-before * (100 + value) // 100))
            else:
                proposals.append(before * (100 - value) // 100)
        use_max = (rules.get("selectPolicy") == "Min") == (sign < 0)
        return (max(proposals) if use_max else min(proposals)) if proposals else current

    def _scale(self, target: Object, current: int, desired: int, why: str) -> None:
        self.status["desiredReplicas"] = desired
        if desired == current:
            return
        self._target_write = [Write(target.key, {"spec": {"replicas": desired}})]
        self.status["lastScaleTime"] = stamp(self.now)
        recent = [entry for entry in self.history.scaled if entry[0] > self.now - 1800]
        self.history = self.history._replace(scaled=[*recent, (self.now, desired - current)])
        message = f"New size: {desired}; reason: {why}"
        self.events.append(Event(self.scaler.key, "SuccessfulRescale", message))
        message = f"the HPA controller was able to update the target scale to {desired}"
        self._set_condition("AbleToScale", True, "SucceededRescale", message)

    def _set_condition(self, type_: str, is_true: bool, reason: str, message: str) -> None:
        conditions: Sequence[Json] = conditions_of(self.status)
        self.status["conditions"] = with_condition(
            conditions, type_, str(is_true), self.now, reason=reason, message=message
        )

    def writes(self) -> list[Write]:
        """Return the write that scales the target, followed by the one that updates the
        autoscaler.
        """
        metadata, value = self.scaler.value["metadata"], self.scaler.value
        text = json.dumps(self.history)
        if text != (metadata.get("annotations") or {}).get(_HISTORY_ANNOTATION):
            value = merged(value, {"metadata": {"annotations": {_HISTORY_ANNOTATION: text}}})
        generation = metadata.get("generation")
        if generation is not None:
            self.status["observedGeneration"] = generation
        value = {**value, "status": self.status}
        if value == self.scaler.value:
            return self._target_write
        return [*self._target_write, Write(self.scaler.key, value, self.scaler.revision)]


def _window(rules: Json) -> float:
    return float(rules.get("stabilizationWindowSeconds") or 0)


def _load_history(scaler: Json) -> _ScaleHistory:
    text = annotations_of(scaler).get(_HISTORY_ANNOTATION)
    try:
        recommended, now, scaled = json.loads(text or "[[], null, []]")
        return _ScaleHistory([(at, n) for at, n in recommended], now, [(at, n) for at, n in scaled])
    except (ValueError, TypeError):  # another client has overwritten the annotation
        return _ScaleHistory([], None, [])
