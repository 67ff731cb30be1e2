"""The kubelet's state of one container: its attempts, its back-off and its probes."""

from __future__ import annotations

import enum
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.actions import ActionFailure, ContainerExit

BACKOFF_S = 10.0
BACKOFF_MAX_S = 300.0
_BACKOFF_RESET_S = 600.0
"""The running time after which a container's restart back-off is reset."""


class ContainerKind(enum.Enum):
    """The role of a container in its pod."""

    INIT = "init"
    SIDECAR = "sidecar"
    MAIN = "main"
    EPHEMERAL = "ephemeral"


class ContainerStage(enum.Enum):
    """The stage of a container's current attempt."""

    WAITING = "waiting"
    LOOKING = "looking"
    PULLING = "pulling"
    CREATING = "creating"
    STARTING = "starting"
    GREETING = "greeting"
    """The stage in which the postStart hook runs."""
    RUNNING = "running"
    STOPPING = "stopping"
    OVER = "over"


STARTING_STAGES = frozenset(
    {
        ContainerStage.LOOKING,
        ContainerStage.PULLING,
        ContainerStage.CREATING,
        ContainerStage.STARTING,
        ContainerStage.GREETING,
    }
)
ALIVE_STAGES = frozenset({ContainerStage.GREETING, ContainerStage.RUNNING, ContainerStage.STOPPING})


class ProbeState(NamedTuple):
    """The state of a probe between two runs."""

    kind: str
    at: float
    """The time of the next run."""
    passes: int = 0
    failures: int = 0
    is_asking: bool = False
    first_tick: float = 0.0
    """The time of a real kubelet's first run. A failure of an earlier run does not count."""
    problem: str = ""
    """The message of the latest run's warning, or "" if it had none."""
    has_passed: bool = False
    """True if any run has passed."""

    @property
    def is_early(self) -> bool:
        """Return whether this run comes before the first tick."""
        return self.at < self.first_tick


@dataclass(frozen=True, slots=True)
class ContainerState:
    """The kubelet's state of one container."""

    name: str
    kind: ContainerKind
    stage: ContainerStage = ContainerStage.WAITING
    attempt: int = 0
    """The restart count."""
    id: str = ""
    image_id: str = ""
    started_at: float = 0.0
    is_started: bool = False
    """True if the container's startup probe has passed, or it has no such probe."""
    is_ready: bool = False
    reason: str = ""
    message: str = ""
    """The reason and the message of its waiting state."""
    ended: Json | None = None
    last: Json | None = None
    """The terminated states of this attempt and of the previous one."""
    last_id: str = ""
    not_before: float = 0.0
    delay_s: float = 0.0
    pull_delay_s: float = 0.0
    checks: tuple[ProbeState, ...] = ()
    grace_s: float = 0.0
    """The grace period with which it was asked to stop."""
    is_outdated: bool = False
    """True if it was stopped for a new spec, so that it restarts whatever the restartPolicy."""
    is_replacement: bool = False
    """True if this attempt follows an outdated or unhealthy one."""
    is_unhealthy: bool = False
    """True if it was stopped because its liveness or startup probe failed."""
    backoff_s: float = 0.0
    """The back-off after the last exit. `delay_s` is the one after the next."""
    start_failure: ActionFailure | None = None
    """The RunContainerError or PostStartHookError of this attempt."""
    exit_shown_until: float | None = None
    """The time at which the status changes to CrashLoopBackOff, once a back-off has begun."""

    @property
    def is_alive(self) -> bool:
        """Return whether the container's process exists."""
        return self.stage in ALIVE_STAGES

    @property
    def is_running(self) -> bool:
        """Return whether the process exists and has passed its postStart hook."""
        return (
            self.is_alive and self.stage is not ContainerStage.GREETING and not self.start_failure
        )

    @property
    def exit_code(self) -> int | None:
        """The exit code of this attempt, or None."""
        return None if self.ended is None else int(self.ended["exitCode"])

    def is_probed_for(self, kind: str) -> bool:
        """Return whether a kind of probe applies now. Only readiness does in a grace period."""
        if self.stage is ContainerStage.STOPPING:
            return kind == "readiness" and self.is_started
        return self.stage is ContainerStage.RUNNING and (kind == "startup") != self.is_started

    def after_exit(self, end: ContainerExit) -> ContainerState:
        """Return the state after the process has exited, with the next back-off."""
        ended = terminated(end, self.started_at, self.id)
        ran_s = end.at - self.started_at if self.started_at else 0.0
        delay = 0.0 if ran_s >= _BACKOFF_RESET_S else self.delay_s
        reason, message = self.start_failure or ("", "")
        return replace(
            self,
            stage=ContainerStage.OVER,
            ended=ended,
            is_ready=False,
            is_started=False,
            checks=(),
            reason=reason,
            message=message,
            delay_s=min(max(delay * 2, BACKOFF_S), BACKOFF_MAX_S),
            backoff_s=delay,
            not_before=end.at + delay,
        )

    def next_attempt(self) -> ContainerState:
        """Return the state for the next attempt."""
        return replace(
            self,
            stage=ContainerStage.WAITING,
            attempt=self.attempt + 1,
            last=self.ended,
            last_id=self.id,
            id="",
            ended=None,
            started_at=0.0,
            is_outdated=False,
            is_unhealthy=False,
            is_replacement=self.is_outdated or self.is_unhealthy,
            start_failure=None,
            exit_shown_until=None,
        )


def terminated(end: ContainerExit, started_at: float, identifier: str) -> dict[str, Any]:
    """Return the `terminated` state of a container status for an exit."""
    reason = "OOMKilled" if end.is_oom else "Error" if end.code else "Completed"
    state: dict[str, Any] = {"exitCode": end.code, "reason": reason}
    if end.message:
        state["message"] = end.message
    state["startedAt"] = stamp(started_at)
    state["finishedAt"] = stamp(end.at)
    if identifier:
        state["containerID"] = f"docker://{identifier}"
    return state


def initial_containers(pod: Json) -> tuple[ContainerState, ...]:
    """Return the initial state of each container of a pod, in start order."""
    spec = pod["spec"]
    containers = [
        ContainerState(
            container["name"],
            ContainerKind.SIDECAR
            if container.get("restartPolicy") == "Always"
            else ContainerKind.INIT,
        )
        for container in spec.get("initContainers") or ()
    ]
    containers += [
        ContainerState(container["name"], ContainerKind.MAIN)
        for container in spec.get("containers") or ()
    ]
    containers += [
        ContainerState(container["name"], ContainerKind.EPHEMERAL)
        for container in spec.get("ephemeralContainers") or ()
    ]
    return tuple(containers)


# -- probes ----------------------------------------------------------------------------------------

_PROBES = ("startup", "readiness", "liveness")


def _period_s(probe: Json) -> float:
    return float(probe.get("periodSeconds") or 10)


def _first_run(kind: str, probe: Json, now: float) -> ProbeState:
    """Schedule a probe of a container that has just started.

    The kubelet's timer starts shortly before the container and ticks once per period. It skips the
    ticks within the initial delay. The probes that make a pod ready also run when that delay ends.
    """
    delay_s, period_s = float(probe.get("initialDelaySeconds") or 0), _period_s(probe)
    if kind == "readiness":
        return ProbeState(kind, now + delay_s)
    first_tick = now + (delay_s // period_s + 1) * period_s
    at = now + delay_s if kind == "startup" else first_tick
    return ProbeState(kind, at, first_tick=first_tick)


def _after_startup(check: ProbeState, spec: Json, now: float) -> ProbeState:
    """Reschedule a probe that has waited for the startup probe. Missed runs are not made up."""
    if check.at > now:
        return check
    if check.kind == "readiness":
        return check._replace(at=now)
    period_s = _period_s(spec[f"{check.kind}Probe"])
    return check._replace(at=now + period_s - (now - check.at) % period_s)


def started(part: ContainerState, spec: Json, now: float) -> ContainerState:
    """Mark a container as running and schedule its probes. A startup probe delays the others."""
    checks = tuple(
        _first_run(kind, probe, now) for kind in _PROBES if (probe := spec.get(f"{kind}Probe"))
    )
    has_startup_probe = any(check.kind == "startup" for check in checks)
    has_readiness_probe = any(check.kind == "readiness" for check in checks)
    return replace(
        part,
        stage=ContainerStage.RUNNING,
        is_started=not has_startup_probe,
        is_ready=not has_startup_probe and not has_readiness_probe,
        checks=checks,
        reason="",
        message="",
    )


def next_probe(part: ContainerState) -> ProbeState | None:
    """Return the probe that is due next, or None if none can run."""
    runnable = [
        check for check in part.checks if not check.is_asking and part.is_probed_for(check.kind)
    ]
    return min(runnable, key=lambda check: check.at, default=None)


def after_probe(
    part: ContainerState, kind: str, answer: str | None, spec: Json, now: float, problem: str = ""
) -> tuple[ContainerState, bool]:
    """Apply a probe's result. Return the container, and whether it must be restarted.

    `answer` is "" for a success, the message of a failure, or None for a run that does not count.
    `problem` is the message of the run's warning.
    """
    probe = spec.get(f"{kind}Probe") or {}
    previous = next((check for check in part.checks if check.kind == kind), None)
    if previous is None or not part.is_probed_for(kind):
        return part, False
    passes, failures = previous.passes, previous.failures
    if answer is not None:
        passes, failures = (0, failures + 1) if answer else (passes + 1, 0)
    # Count from the due time, so that slow responses do not make probes less frequent.
    at = previous.first_tick if previous.is_early else previous.at + _period_s(probe)
    has_passed = previous.has_passed or passes > 0
    updated = ProbeState(
        kind, max(now, at), passes, failures, problem=problem, has_passed=has_passed
    )
    part = replace(
        part, checks=tuple(updated if check is previous else check for check in part.checks)
    )
    enough = passes >= int(probe.get("successThreshold") or 1)
    too_many = failures >= int(probe.get("failureThreshold") or 3)
    if kind == "readiness":
        ready = enough or (part.is_ready and not too_many)
        return replace(part, is_ready=ready), False
    if kind == "startup" and enough:
        has_readiness_probe = any(check.kind == "readiness" for check in part.checks)
        checks = tuple(_after_startup(check, spec, now) for check in part.checks)
        return replace(
            part, is_started=True, is_ready=not has_readiness_probe, checks=checks
        ), False
    return part, too_many
