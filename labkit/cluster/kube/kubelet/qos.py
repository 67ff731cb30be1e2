"""A pod's quality of service (QoS) class, which affects the order of evictions."""

from __future__ import annotations

from labkit.base.kubeapi.quantity import millis
from labkit.base.types import Json

_COUNTED = ("cpu", "memory")


def qos_class(pod: Json) -> str:
    """Return Guaranteed if all requests equal limits, BestEffort if none is set, else Burstable."""
    spec = pod.get("spec") or {}
    containers = [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]
    if any((spec.get("resources") or {}).values()):  # those at pod level decide alone
        containers = [spec]
    resources = [_requests_and_limits(container.get("resources") or {}) for container in containers]
    if not any(requests or limits for requests, limits in resources):
        return "BestEffort"
    if all(len(limits) == 2 and requests == limits for requests, limits in resources):
        return "Guaranteed"
    return "Burstable"


def _requests_and_limits(resources: Json) -> tuple[dict[str, int], dict[str, int]]:
    limits = resources.get("limits") or {}
    requests = {**limits, **(resources.get("requests") or {})}  # a missing one is the limit
    return _counted(requests), _counted(limits)


def _counted(amounts: Json) -> dict[str, int]:
    return {name: value for name in _COUNTED if (value := millis(str(amounts.get(name, 0))))}
