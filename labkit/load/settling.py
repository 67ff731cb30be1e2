"""Whether a workload has settled after a change, and how long it is worth waiting for that."""

from __future__ import annotations

from typing import NamedTuple

from labkit.load.record import LoadRecord, Loss

_DETECTION_S = 90.0
"""Kubernetes notices a failed node after 40 to 50 seconds, and Swarm after 15 to 30."""
_REMOVAL_S = 15.0
_STUCK_S = 10.0
_PAUSED_S = 1.0
_CRASHES_MAX = 3
_BROKEN_S = 4.0
"""A version that answers with errors for this long is broken. The next step may repair that."""
_STARTING_S = 30.0
"""How long a version may not answer at all. Without a probe, it is ready before it listens."""
_PROXY_STATUSES = (502, 504)


class Unsettled(NamedTuple):
    """A reason to keep waiting, such as "a Pod is still stopping"."""

    reason: str
    timeout_s: float | None = None
    """How long to wait if no replica changes, or None for the caller's default."""


def broken_version(record: LoadRecord, since: float) -> Unsettled | None:
    """Return why the replicas that a release has created will not become ready, if that shows."""
    for history in record.histories.values():
        replica = history[-1].replica
        if history[0].at < since or replica.is_ready or replica.is_stopping:
            continue
        name = f"{record.noun} {replica.object_name}"
        if replica.cannot_start:
            return Unsettled(f"{name} cannot start; check its image and its settings", _STUCK_S)
        if replica.crashes >= _CRASHES_MAX:
            return Unsettled(f"{name} keeps exiting with code {replica.exit_code}", _PAUSED_S)
    return None


def failing_requests(latest: Loss, *, is_release: bool) -> Unsettled:
    """Return how long to wait for requests that fail although every replica is ready."""
    has_answered = latest.stage == "status" and latest.status not in _PROXY_STATUSES
    timeout_s = _BROKEN_S if has_answered else _STARTING_S
    return Unsettled(f"requests still fail ({latest.reason})", timeout_s if is_release else None)


def unsettled_replicas(record: LoadRecord, desired: int, phase: str) -> Unsettled | None:
    """Return what the orchestrator has yet to do, if anything.

    Kubernetes replaces a failed node's Pods only after five minutes. They count as settled once
    they get no more requests.
    """
    replicas, noun = record.current(), record.noun
    for replica in replicas:
        if replica.is_node_down and replica.is_ready:
            return Unsettled(f"the failure of {replica.node} is not noticed yet", _DETECTION_S)
    reachable = [replica for replica in replicas if not replica.is_node_down]
    for replica in reachable:
        if replica.is_stopping:
            return Unsettled(f"a {noun} is still stopping", replica.grace_s + _REMOVAL_S)
    if phase.endswith("paused") and not all(replica.is_ready for replica in reachable):
        return Unsettled("the update is paused", _PAUSED_S)
    if any(replica.is_backing_off for replica in reachable):
        return Unsettled("a Pod still waits for its restart (CrashLoopBackOff)")
    if any(replica.node and not replica.is_ready for replica in reachable):
        return Unsettled(f"a {noun} is still not ready")
    if any(not replica.node for replica in reachable):
        return Unsettled(f"a {noun} still has no node", _STUCK_S)
    if phase in ("rolling out", "updating", "rollback_started"):
        return Unsettled("the rollout has not finished")
    count = sum(not replica.is_stopping for replica in replicas)
    if count != desired:
        return Unsettled(f"the number of {noun}s is still {count} instead of {desired}")
    if replicas and not reachable:
        return Unsettled(f"the failed node's {noun}s have not been replaced yet", _STUCK_S)
    return None
