"""Pod sandboxes: the pause containers that hold each pod's network and IP address."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from labkit.base.types import Json
from labkit.cluster.control.executor import ObservedContainer
from labkit.cluster.kube.kubelet.actions import SandboxStatus
from labkit.cluster.kube.kubelet.environment import PodPlacement
from labkit.daemon.kube.kubelet import container_config
from labkit.daemon.kube.kubelet.images import PodImages
from labkit.daemon.kube.kubelet.node_context import NodeContext
from labkit.daemon.kube.kubelet.pod_cgroups import PodCgroups
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.memory_reserve import InsufficientMemory
from labkit.host.network.pod_network import POD_ADDRESS


class PodSandboxes:
    """The sandboxes of one node. `by_uid` holds the running ones, by pod uid."""

    def __init__(
        self,
        place: NodeContext,
        containers: Containers,
        images: PodImages,
        provide_pause: Callable[[], None],
        cgroups: PodCgroups | None = None,
        can_remap_users: bool = False,
    ) -> None:
        self._cgroups = cgroups
        self._can_remap_users = can_remap_users
        self._node = place
        self._containers = containers
        self._images = images
        self._provide_pause = provide_pause
        self.by_uid: dict[str, SandboxStatus] = {}

    def address_of(self, uid: str) -> str:
        """Return a pod's IP address, or "" if it has no sandbox."""
        sandbox = self.by_uid.get(uid)
        return sandbox.address if sandbox is not None else ""

    def runtime_info(self, pod: Json) -> PodPlacement:
        """Return a pod's downward API values: its IP, the host IP and the allocatable resources."""
        address = self.address_of(pod["metadata"]["uid"])
        return PodPlacement(address, self._node.address, self._node.allocatable)

    def userns_mode(self, pod: Json, address: str) -> str:
        """Return the UsernsMode of a pod's containers."""
        is_remapped = pod["spec"].get("hostUsers") is False and self._can_remap_users
        return container_config.userns_mode(address) if is_remapped else ""

    async def make(self, uid: str, pod: Json, attempt: int) -> SandboxStatus:
        """Create a pod's sandbox, replacing any that has exited. Raises LabkitError."""
        self._containers.reserve.check()
        on_host = bool(pod["spec"].get("hostNetwork"))
        if not await self._images.find(container_config.PAUSE):
            await asyncio.to_thread(self._provide_pause)
            # The image is in the shared store now; finding it makes it available on this node.
            await self._images.find(container_config.PAUSE)
        await self._remove_ended(uid)
        if self._cgroups is not None:  # the runtime removes the cgroup with its last container
            await self._cgroups.ensure(pod)
        address = self._node.address if on_host else self._node.addresses.next()
        try:
            body = container_config.sandbox_body(
                pod, attempt, self._node.cluster, address, self._node.names
            )
            body["HostConfig"]["UsernsMode"] = self.userns_mode(pod, address)
            name = container_config.container_name(pod, "POD", attempt)
            reference = await self._containers.make(name, body)
            try:
                await self._containers.start(reference)
            except InsufficientMemory:
                # A leftover sandbox would release its address again on the next attempt.
                await self._containers.remove(reference)
                raise
            if not on_host:
                sandbox = self._containers.look(reference)
                assert sandbox is not None
                await self._node.connect(uid, sandbox.pid, address)
        except BaseException:
            if not on_host:
                self._node.addresses.release(address)
            raise
        network = self.by_uid[uid] = SandboxStatus(reference, address)
        return network

    async def _remove_ended(self, uid: str) -> None:
        """Remove a pod's exited sandboxes and release their addresses."""
        for container in await self.containers_of(uid):
            if container.labels.get("io.kubernetes.container.name") == "POD":
                self._release_address(uid, container)
                await self._containers.remove(container.id)

    def _release_address(self, uid: str, container: ObservedContainer) -> None:
        """Release a sandbox's address, unless another pod has received it since it stopped."""
        address = container.labels.get(POD_ADDRESS, "")
        if self._node.uid_by_address.get(address, uid) == uid:
            self._node.addresses.release(address)

    async def end(self, uid: str) -> None:
        """Stop a pod's sandbox and release its address."""
        sandbox = self.by_uid.pop(uid, None)
        if sandbox is not None:
            await self._containers.stop(sandbox.id, 1)
            self._node.addresses.release(sandbox.address)

    async def containers_of(self, uid: str) -> list[ObservedContainer]:
        """Return all containers of a pod, including its sandbox."""
        return await self._containers.find(f"io.kubernetes.pod.uid={uid}")

    async def remove_all(self, uid: str) -> None:
        """Remove a pod's sandboxes and every other container of it."""
        self.by_uid.pop(uid, None)
        for container in await self.containers_of(uid):
            self._release_address(uid, container)
            await self._containers.remove(container.id)
