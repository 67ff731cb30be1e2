"""For how long an application's probes may fail before the orchestrator acts on that."""

from __future__ import annotations

from labkit.base.kubeapi.pod_containers import containers_of
from labkit.base.types import JsonDict

DOCKER_RETRIES = 3
_NS = 1e9
_DOCKER_INTERVAL_NS = _DOCKER_TIMEOUT_NS = 30 * _NS


def pod_tolerance_s(pod: JsonDict, now: float) -> float:
    """Return the longest time that a liveness or readiness probe of a Pod takes to give up.

    With the defaults, the third failure comes at most 3 × 10 s after the fault, and takes 1 s.
    """
    times = [0.0]
    for container in containers_of(pod):
        for kind in ("livenessProbe", "readinessProbe") if container.is_running else ():
            if probe := container.spec.get(kind):
                timeout_s = probe.get("timeoutSeconds", 1)
                period_s = max(probe.get("periodSeconds", 10), timeout_s)
                delay_s = container.started_s + probe.get("initialDelaySeconds", 0) - now
                failing_s = probe.get("failureThreshold", 3) * period_s + timeout_s
                times.append(max(delay_s, 0) + failing_s)
    return max(times)


def health_tolerance_s(check: JsonDict | None) -> float:
    """Return the same for Docker's health check, whose interval begins when a check has ended."""
    if not check or check.get("Test") == ["NONE"]:
        return 0.0
    interval_ns = check.get("Interval") or _DOCKER_INTERVAL_NS
    timeout_ns = check.get("Timeout") or _DOCKER_TIMEOUT_NS
    return float((check.get("Retries") or DOCKER_RETRIES) * (interval_ns + timeout_ns) / _NS)
