"""The kubelet's state of one pod, and the context of one sync of that pod."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from labkit.base.kubeapi.pods import is_terminating
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.actions import ActionFailure, RecordEvent, SandboxStatus
from labkit.cluster.kube.kubelet.allocation import Allocation
from labkit.cluster.kube.kubelet.container_state import (
    ContainerKind,
    ContainerStage,
    ContainerState,
)

REJECTED = "Pod was rejected: "
"""The start of a rejected pod's status message."""


@dataclass(frozen=True, slots=True)
class PodState:
    """The kubelet's state of one pod."""

    pod: Json
    parts: tuple[ContainerState, ...]
    began_at: float
    is_mounted: bool = False
    network: SandboxStatus | None = None
    sandboxes: int = 0
    """The number of sandboxes created so far."""
    doing: type | None = None
    """The type of the pod-level action in progress."""
    again_at: float = 0.0
    """The time at which a failed action is retried."""
    is_leaving: bool = False
    """True if the pod is no longer assigned to the node and must stop without a grace period."""
    is_resting: bool = False
    """True if the pod's sandbox was stopped because all containers have finished."""
    is_left: bool = False
    """True if the pod has been removed from the node, so that only its API object remains."""
    reason: str = ""
    message: str = ""
    """The reason (DeadlineExceeded, Evicted) and the message of a pod-level failure."""
    allocation: Allocation = field(default_factory=dict)
    resize_failure: ActionFailure | None = None
    resize_at: float = 0.0
    """The time at which a resize that has failed is retried."""
    is_rejected: bool = False
    """True if the node did not admit the pod."""
    is_restarting: bool = False
    """True while a RestartAllContainers rule stops the containers."""

    @property
    def should_end(self) -> bool:
        """Return whether the pod must be terminated."""
        return self.is_leaving or is_terminating(self.pod) or bool(self.reason)

    def of(self, *kinds: ContainerKind) -> list[ContainerState]:
        """Return the pod's containers of these kinds, in order."""
        return [container for container in self.parts if container.kind in kinds]

    def container(self, name: str) -> ContainerState | None:
        """Return the container with this name, or None."""
        return next((container for container in self.parts if container.name == name), None)

    def spec_of(self, name: str) -> Json:
        """Return a container's entry in the pod spec."""
        kinds = ("containers", "initContainers", "ephemeralContainers")
        specs = (spec for kind in kinds for spec in self.pod["spec"].get(kind) or ())
        container: Json = next(spec for spec in specs if spec["name"] == name)
        return container

    def restart_action(self, container: ContainerState) -> str:
        """Return the action of the first restart rule that a container's exit code matches."""
        if container.exit_code is not None and not container.is_outdated:
            for rule in self.spec_of(container.name).get("restartPolicyRules") or ():
                codes = rule["exitCodes"]
                if (container.exit_code in codes.get("values", ())) == (codes["operator"] == "In"):
                    return str(rule["action"])
        return ""

    def should_restart(self, part: ContainerState) -> bool:
        """Return whether an exited container is to be restarted."""
        if self.should_end or part.kind is ContainerKind.EPHEMERAL:
            return False
        if part.kind is ContainerKind.SIDECAR:
            return not self.is_done
        return self._is_restartable(part)

    def _is_restartable(self, container: ContainerState) -> bool:
        if self.is_restarting or container.is_outdated or self.restart_action(container):
            return True
        own_policy = self.spec_of(container.name).get("restartPolicy")
        policy = own_policy or self.pod["spec"].get("restartPolicy") or "Always"
        if container.kind is ContainerKind.MAIN and policy == "Always":
            return True
        return policy != "Never" and bool(container.exit_code)

    @property
    def is_done(self) -> bool:
        """Return whether all main containers have finished for good, or an init container has
        failed.
        """
        if any(
            container.exit_code and not self._is_restartable(container)
            for container in self.of(ContainerKind.INIT)
        ):
            return True
        mains = self.of(ContainerKind.MAIN)
        return all(container.stage is ContainerStage.OVER for container in mains) and (
            self.should_end or (not any(map(self.should_restart, mains)))
        )


class PodSync:
    """One sync of a pod: its changing state and the actions collected so far."""

    def __init__(self, run: PodState, now: float) -> None:
        self.run = run
        self.now = now
        self.actions: list[Any] = []
        self._wake_at: float | None = None

    def set(self, **fields: Any) -> None:
        """Update fields of the pod's state."""
        self.run = replace(self.run, **fields)

    def put(self, part: ContainerState, **fields: Any) -> ContainerState:
        """Update fields of one container's state, and return the new state."""
        updated = replace(part, **fields) if fields else part
        self.set(
            parts=tuple(
                updated if container.name == part.name else container
                for container in self.run.parts
            )
        )
        return updated

    def do(self, action: Any) -> None:
        """Queue an action."""
        self.actions.append(action)

    def record_event(
        self, reason: str, message: str, container: str = "", *, warning: bool = False
    ) -> None:
        """Queue an event about the pod."""
        self.do(RecordEvent(reason, message, warning, container))

    def wake(self, at: float) -> None:
        """Request another sync no later than `at`."""
        if self._wake_at is None or at < self._wake_at:
            self._wake_at = at

    @property
    def wake_at(self) -> float | None:
        """The earliest time at which another sync was requested."""
        return self._wake_at

    def spec(self, part: ContainerState) -> Json:
        """Return a container's entry in the pod spec."""
        return next(self.specs(part.name))

    def specs(self, name: str) -> Iterator[Json]:
        """Yield the containers of the pod spec that have this name, of which there is one."""
        spec = self.run.pod["spec"]
        for kind in ("containers", "initContainers", "ephemeralContainers"):
            for container in spec.get(kind) or ():
                if container["name"] == name:
                    yield container
