"""The state of a Pod's containers, as diagnosis and grading read it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from labkit.base.kubeapi.crash_loop import RESTART_REASONS, is_crash_looping
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json

Role = Literal["init container", "sidecar", "container", "ephemeral container"]
STARTING_REASONS = ("ContainerCreating", "PodInitializing")
"""The reasons of a waiting container that nothing has gone wrong with."""
_FIELDS: dict[str, Role] = {
    "initContainer": "init container",
    "container": "container",
    "ephemeralContainer": "ephemeral container",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class PodContainer:
    """A container of a Pod, with the status that its kubelet has reported."""

    role: Role
    spec: Json
    status: Json
    must_run: bool
    """True if the kubelet restarts it even after an exit without an error."""

    @property
    def name(self) -> str:
        return str(self.status["name"])

    @property
    def is_ready(self) -> bool:
        """Whether it is ready. An init container that has completed counts as ready."""
        return bool(self.status.get("ready"))

    @property
    def is_running(self) -> bool:
        return "running" in self._state

    @property
    def is_terminated(self) -> bool:
        return "terminated" in self._state

    @property
    def started_s(self) -> float:
        """When the current run began, or 0 if it does not run."""
        return seconds_of(self._state.get("running", {}).get("startedAt"))

    @property
    def restarts(self) -> int:
        return int(self.status.get("restartCount") or 0)

    @property
    def waiting(self) -> Json:
        """The reason and the message of a container that waits, or {}."""
        return self._state.get("waiting") or {}

    @property
    def waiting_reason(self) -> str:
        return str(self.waiting.get("reason") or "")

    @property
    def cannot_start(self) -> bool:
        """Whether it waits for something other than its creation or restart, such as its image."""
        return self.waiting_reason not in ("", *STARTING_REASONS, *RESTART_REASONS)

    @property
    def is_crash_looping(self) -> bool:
        return is_crash_looping(self.status)

    @property
    def termination(self) -> Json:
        """The end of its run, until the kubelet restarts it or backs off; otherwise {}."""
        return self._state.get("terminated") or {}

    @property
    def last_termination(self) -> Json:
        """The end of its latest finished run, or {}."""
        return self.termination or (self.status.get("lastState") or {}).get("terminated") or {}

    @property
    def has_finished(self) -> bool:
        """Whether it has exited without an error, and will not run again."""
        return self.termination.get("exitCode") == 0 and not self.must_run

    @property
    def _state(self) -> Json:
        return self.status.get("state") or {}


def containers_of(pod: Json, *, with_ephemeral: bool = False) -> list[PodContainer]:
    """Return a Pod's containers that have a status, in the order in which they start.

    An ephemeral container bears neither on the Pod's readiness nor on its phase.
    """
    pod_spec, pod_status = pod.get("spec") or {}, pod.get("status") or {}
    restarts_always = pod_spec.get("restartPolicy", "Always") == "Always"
    containers = []
    for field, listed_role in _FIELDS.items():
        if listed_role == "ephemeral container" and not with_ephemeral:
            continue
        specs = {spec["name"]: spec for spec in pod_spec.get(f"{field}s") or ()}
        for status in pod_status.get(f"{field}Statuses") or ():
            spec, role = specs.get(status.get("name"), {}), listed_role
            if role == "init container" and spec.get("restartPolicy") == "Always":
                role = "sidecar"
            must_run = role == "sidecar" or (role == "container" and restarts_always)
            containers.append(PodContainer(role=role, spec=spec, status=status, must_run=must_run))
    return containers


def serving_specs(pod_spec: Json) -> list[Json]:
    """Return the specifications of the containers that run side by side: sidecars, too."""
    inits = pod_spec.get("initContainers") or ()
    sidecars = [spec for spec in inits if spec.get("restartPolicy") == "Always"]
    return [*pod_spec["containers"], *sidecars]


def declared_ports(pod: Json) -> list[Json]:
    """Return the entries of `ports` of a Pod's containers and sidecars."""
    return [port for spec in serving_specs(pod["spec"]) for port in spec.get("ports") or ()]
