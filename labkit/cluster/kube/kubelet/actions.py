"""The actions that the kubelet requests for a pod, and their results.

An executor answers each action with its result, or with an ActionFailure that has a Kubernetes
reason. A real node executes actions with a container engine; a hollow node only simulates them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from labkit.base.types import Json

INSUFFICIENT_MEMORY = "InsufficientMemory"
"""The reason of an ActionFailure after which the container waits instead of failing."""


class MountVolumes(NamedTuple):
    """A request to set up the pod's volumes."""


class RunSandbox(NamedTuple):
    """A request to create the namespaces that the containers share. The result is a
    SandboxStatus.
    """

    attempt: int


class InspectImage(NamedTuple):
    """A request to check whether an image is on the node. The result is a PulledImage or None."""

    container: str
    image: str


class PullImage(NamedTuple):
    """A request to pull an image. The result is a PulledImage."""

    container: str
    image: str


class CreateContainer(NamedTuple):
    """A request to create a container with its environment. The result is its ID."""

    container: str
    attempt: int


class StartContainer(NamedTuple):
    """A request to start a container's process. It has no result."""

    container: str
    attempt: int
    id: str


class RunPostStartHook(NamedTuple):
    """A request to run a container's `postStart` hook. It has no result."""

    container: str
    attempt: int


class RunProbe(NamedTuple):
    """A request to run a `startup`, `readiness` or `liveness` probe.

    The result is "" on success, or else the failure message. An ActionFailure means that the probe
    could not run, which is neither.
    """

    container: str
    attempt: int
    kind: str


class StopContainer(NamedTuple):
    """A request to stop a container: preStop hook, stop signal, then SIGKILL after the grace
    period.

    The result is a ContainerExit.
    """

    container: str
    attempt: int
    id: str
    grace_s: float


class ResizePod(NamedTuple):
    """A request to give a pod these resources, and these running containers (IDs by name) too.

    It fails with the reason Infeasible or Deferred if the node has no room.
    """

    allocation: Mapping[str, Json]
    container_ids: Mapping[str, str]


class RemoveContainers(NamedTuple):
    """A request to remove exited containers whose logs can no longer be requested."""

    ids: tuple[str, ...]


class StopSandbox(NamedTuple):
    """A request to stop the sandbox of a finished pod. The logs are kept."""


class RemovePod(NamedTuple):
    """A request to remove everything that belongs to the pod from the node."""


class ConfirmDeletion(NamedTuple):
    """A request to delete the pod's API object, now that the pod has stopped."""


class RecordEvent(NamedTuple):
    """A request to record an event about the pod."""

    reason: str
    message: str
    is_warning: bool = False
    container: str = ""


# -- results ---------------------------------------------------------------------------------------


class ActionFailure(NamedTuple):
    """The result of a failed action. `reason` is a Kubernetes reason, such as ErrImagePull."""

    reason: str
    message: str


class SandboxStatus(NamedTuple):
    """The ID of a running sandbox and the pod's IP address."""

    id: str
    address: str


class PulledImage(NamedTuple):
    """An image that is present on the node."""

    id: str
    seconds: float = 0.0
    size: int = 0


class ContainerExit(NamedTuple):
    """The exit of a container's process."""

    container: str
    attempt: int
    code: int
    at: float
    is_oom: bool = False
    message: str = ""


class NetworkLost(NamedTuple):
    """A notification that the sandbox stopped unexpectedly."""


class Evicted(NamedTuple):
    """A notification that the pod is evicted because the node is low on a resource."""

    message: str


class RecoveredContainer(NamedTuple):
    """A container that existed when the kubelet started. `exit` is None if it is running."""

    container: str
    attempt: int
    id: str
    started_at: float
    exit: ContainerExit | None


class RecoveredPod(NamedTuple):
    """The state of a pod that was found on the node when the kubelet started.

    `network` is None if its sandbox has stopped.
    """

    network: SandboxStatus | None
    containers: tuple[RecoveredContainer, ...]
