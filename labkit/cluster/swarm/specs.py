"""Accessors for a service spec that apply Docker's defaults."""

from __future__ import annotations

from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.swarm.objects import EMPTY

MAX_REPLICAS = 5000
"""The maximum number of tasks of one service. The orchestrator creates no more, whatever a stored
spec says.
"""

MODES = {
    "Replicated": "replicated",
    "Global": "global",
    "ReplicatedJob": "replicated-job",
    "GlobalJob": "global-job",
}
_MONITOR_S = 5.0
_RESTART_DELAY_S = 5.0


class Restart(NamedTuple):
    """The restart policy of a service's tasks."""

    condition: str
    """none, on-failure, any"""
    delay_s: float
    attempts_max: int
    """0: no limit"""
    window_s: float
    """The window in which attempts are counted; 0 means no limit."""


class Rollout(NamedTuple):
    """The settings of a rolling update or rollback."""

    parallelism: int
    """0: all at once"""
    delay_s: float
    on_failure: str
    """pause, continue, rollback"""
    monitor_s: float
    failure_ratio_max: float
    is_start_first: bool


def mode_of(spec: Json) -> str:
    """Return the service mode: replicated, global, replicated-job or global-job."""
    return next((MODES[name] for name in spec.get("Mode") or EMPTY if name in MODES), "replicated")


def is_job(spec: Json) -> bool:
    """Return whether the service is a job, whose tasks run to completion."""
    return mode_of(spec).endswith("-job")


def constraints_of(template: Json) -> tuple[str, ...]:
    """Return the placement constraints of a TaskTemplate."""
    return tuple((template.get("Placement") or EMPTY).get("Constraints") or ())


def _seconds(ns: Any) -> float:
    return (ns or 0) / 1e9


def restart_of(template: Json) -> Restart:
    """Return the restart policy of a TaskTemplate."""
    policy = template.get("RestartPolicy") or EMPTY
    delay = policy.get("Delay")
    return Restart(
        policy.get("Condition") or "any",
        _RESTART_DELAY_S if delay is None else _seconds(delay),
        policy.get("MaxAttempts") or 0,
        _seconds(policy.get("Window")),
    )


def rollout_of(spec: Json, *, is_rollback: bool) -> Rollout:
    """Return the UpdateConfig or RollbackConfig of a service."""
    config = spec.get("RollbackConfig" if is_rollback else "UpdateConfig")
    if not config:
        return Rollout(1, 0.0, "pause", _MONITOR_S, 0.0, is_start_first=False)
    return Rollout(
        config.get("Parallelism") or 0,
        _seconds(config.get("Delay")),
        config.get("FailureAction") or "pause",
        _seconds(config.get("Monitor")) or _MONITOR_S,
        config.get("MaxFailureRatio") or 0.0,
        config.get("Order") == "start-first",
    )


def specs_equal(one: Any, two: Any) -> bool:
    """Return whether two specs are equivalent, treating empty values as absent."""
    return one is two or one == two or (_pruned(one) or None) == (_pruned(two) or None)


def _pruned(value: Any) -> Any:
    if isinstance(value, dict):
        pruned = {name: _pruned(child) for name, child in value.items()}
        return {name: child for name, child in pruned.items() if child not in (None, "", 0, {}, [])}
    if isinstance(value, list | tuple):
        return [_pruned(child) for child in value]
    return value
