"""State shared by all agents of a lab: images, and the limit on concurrent container starts."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from labkit.daemon.swarm.network.mesh_ports import MeshPorts
from labkit.daemon.workloads.images import SharedImageCache

if TYPE_CHECKING:
    from labkit.base.lab.paths import LabPaths
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.docker_host.host import Host
    from labkit.daemon.swarm.network.overlays import Overlays


_STARTS_PER_CORE = 2
"""A start spends about as long waiting for the kernel (root filesystem, cgroup) as computing."""


class SharedAgentState:
    """The state that all agents in one labkitd share."""

    def __init__(self, paths: LabPaths, controls: ControlProcesses, default: Host) -> None:
        self.paths = paths
        self.controls = controls
        self.default = default
        self.hosts: dict[str, Host] = {default.node: default}
        """The running hosts, by name."""
        self.overlays: dict[str, Overlays] = {}
        """The overlays of each host that is in a swarm."""
        self.shelf = SharedImageCache(
            default.images, default.engine, lambda: [host.images for host in self.hosts.values()]
        )
        self.mesh_ports = MeshPorts()
        self.turns = asyncio.Semaphore(_STARTS_PER_CORE * len(os.sched_getaffinity(0)))
