"""The cgroup limits of a node's pods: those at pod level, and their change in place."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.types import Json
from labkit.daemon.kube.kubelet import container_config
from labkit.daemon.kube.kubelet.usage import working_set_bytes
from labkit.host.isolation.spec import ResourceLimits

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


class PodCgroups:
    """The manager of pod cgroups. Only a pod with resources of its own gets one."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def warnings_for(self, pod: Json) -> list[str]:
        """Return a warning for each field with a limit that this machine cannot enforce."""
        runtime, warnings = self._engine.ports.runtime, []
        if container_config.cgroup_parent(pod):
            warnings += [
                f"spec.resources: {text}" for text in runtime.warnings_for(_limits_of(pod))
            ]
        for index, container in enumerate(pod["spec"]["containers"]):
            settings = container_config.resource_settings(container.get("resources") or {})
            if settings["NanoCpus"]:
                for text in runtime.warnings_for(ResourceLimits(nano_cpus=settings["NanoCpus"])):
                    warnings.append(f"spec.containers[{index}].resources.limits.cpu: {text}")
        return warnings

    async def ensure(self, pod: Json) -> None:
        """Create or update a pod's cgroup. Raises LabkitError."""
        if name := container_config.cgroup_parent(pod):
            cgroups = self._engine.ports.runtime.cgroups
            await asyncio.to_thread(cgroups.ensure_parent, name, _limits_of(pod))

    async def resize(self, pod: Json, container_ids: Mapping[str, str]) -> None:
        """Apply the resources of a pod's spec to its running containers. Raises LabkitError."""
        updates = {}
        for name, reference in container_ids.items():
            container = container_config.container_of(pod, name)
            settings = updates[reference] = container_config.container_resources(pod, container)
            # With cgroup v2 the kernel would accept the limit and kill the container.
            usage = working_set_bytes(await self._engine.containers.stats(reference))
            if 0 < settings["Memory"] <= usage:
                raise Conflict(
                    f'attempting to set container "{name}" memory limit ({settings["Memory"]}) '
                    f"below current usage ({usage})"
                )
        # A container's limit may never exceed its pod's: the pod grows first and shrinks last.
        with contextlib.suppress(InvalidParameter):
            await self.ensure(pod)
        for reference, settings in updates.items():
            await self._engine.containers.update(reference, settings)
        await self.ensure(pod)


def _limits_of(pod: Json) -> ResourceLimits:
    settings = container_config.resource_settings(pod["spec"]["resources"])
    return ResourceLimits(
        memory_bytes=settings["Memory"],
        memory_swap_bytes=settings["MemorySwap"],
        nano_cpus=settings["NanoCpus"],
        cpu_shares=settings["CpuShares"],
    )
