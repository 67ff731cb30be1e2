"""The tasks of one node, run as containers on its engine (SwarmKit's agent worker).

Each container is labelled with the node ID. The agent uses the label to adopt its containers after
a restart and never touches others.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import AsyncIterator, Collection, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError, NotFound, Unsupported
from labkit.base.tasks import supervise
from labkit.cluster.control.executor import Logs, ObservedContainer, Request, SetVersion, Stream
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.agent.container_config import container_body
from labkit.daemon.swarm.agent.local_networks import LocalNetworks
from labkit.daemon.swarm.agent.task_files import TaskFiles
from labkit.daemon.swarm.agent.task_state import (
    CreateContainer,
    Deferred,
    LocalTask,
    Remove,
    Start,
    Stop,
    TaskStateMachine,
)
from labkit.daemon.swarm.network.overlays import Overlays
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.images import Images
from labkit.daemon.workloads.memory_reserve import InsufficientMemory
from labkit.daemon.workloads.runtime import Workloads
from labkit.host.image.registry.errors import Blocked, RateLimited

_LOG = logging.getLogger("labkit.agents")
_NODE = "com.docker.swarm.node.id"
_TASK = "com.docker.swarm.task.id"


class Tasks:
    """The task manager of one node. Open it before the first assignment set arrives."""

    def __init__(
        self,
        node_id: str,
        containers: Containers,
        images: Images,
        folder: Path,
        files: TaskFiles | None = None,
        overlays: Overlays | None = None,
        local_networks: LocalNetworks | None = None,
        interrupted: Collection[str] = (),
    ) -> None:
        """Create the task manager; `folder` is the node's swarm directory.

        The tasks in `interrupted` lost their containers when the lab stopped, and get new ones.
        """
        self._interrupted = interrupted
        self._files = files or TaskFiles(None)
        self._overlays = overlays
        self._local_networks = local_networks
        self._assigned: Mapping[str, Assignment] = {}
        self._data: Mapping[str, bytes] = {}
        self._label = f"{_NODE}={node_id}"
        self._containers = containers
        self._images = images
        self._workloads: Workloads[Assignment, TaskStatus] = Workloads(
            TaskStateMachine(), self._perform, folder / "worker" / "tasks.json"
        )
        self._watching: asyncio.Task[None] | None = None

    async def open(self) -> None:
        """Adopt the containers that an earlier agent started."""
        # Subscribe before listing, so that no exit falls between the two.
        events = await self._containers.watch(self._label)
        containers = await self._containers.find(self._label)
        self._workloads.adopt_existing(
            {container.labels.get(_TASK, container.id): container for container in containers}
        )
        self._watching = supervise(f"task events {self._label}", partial(self._watch, events))

    async def _watch(self, events: AsyncIterator[ObservedContainer]) -> None:
        async for container in events:
            name = container.labels.get(_TASK, container.id)
            if not container.is_live:
                await self._files.forget(name)
                if self._overlays is not None and container.status != "created":
                    self._overlays.neighbours.ended(name)
            self._workloads.happened(name, container)

    # -- input from the managers --------------------------------------------------

    def trust(self, keys: Mapping[str, str]) -> None:
        """Set the gossip encryption keys, by epoch."""
        if self._overlays is not None:
            self._overlays.neighbours.trust(keys)

    def provide(
        self, data: Mapping[str, bytes], overlays: Mapping[str, Any], version: SetVersion
    ) -> None:
        """Store the dependencies of the next assignment set: files, registry logins and networks.

        `data` is keyed by `secrets/ID`, `configs/ID` and `logins/SERVICE`.
        """
        self._data = data
        if self._overlays is not None:
            self._overlays.hold(overlays, (version.term, version.revision))

    def assign(self, version: SetVersion, tasks: Mapping[str, Assignment]) -> None:
        """Set the complete list of tasks. A set older than the last one is ignored."""
        self._assigned = tasks
        self._workloads.assign(version, {name: self._resumed(name, tasks[name]) for name in tasks})

    def _resumed(self, name: str, task: Assignment) -> Assignment:
        if name not in self._interrupted or task.status.state.is_over:
            return task
        return replace(task, status=replace(task.status, state=TaskState.ASSIGNED))

    def reports(self) -> AsyncIterator[Mapping[str, TaskStatus]]:
        """Return a stream of the latest status of each changed task."""
        return self._workloads.reports()

    def report_again(self) -> None:
        """Resend every task's status, for a new manager."""
        self._workloads.report_again()

    async def open_stream(self, task: str, request: Logs | Request) -> Stream:
        """Read a task's output. Raises NotFound, Unsupported."""
        run = self._workloads.state(task)
        if not isinstance(run, LocalTask) or not run.container:
            raise NotFound(f"task {task} has no container on this node")
        if not isinstance(request, Logs):
            raise Unsupported(
                "cannot attach to a task through the swarm: use docker exec on its node"
            )
        return await self._containers.logs(run.container, request)

    # -- actions --------------------------------------------------

    async def _perform(self, name: str, action: Any) -> Any:
        try:
            return await self._execute(name, action)
        except InsufficientMemory as error:
            return Deferred(error.message)

    async def _execute(self, name: str, action: Any) -> Any:
        containers = self._containers
        match action:
            case CreateContainer(task):
                return await self._create_container(task)
            case Start(container):
                await containers.start(container)
                return containers.look(container)
            case Stop(container, grace_s):
                await containers.stop(container, grace_s)
                return containers.look(container)
            case Remove(container):
                await self._files.forget(name)
                await containers.remove(container)
                if self._local_networks is not None:
                    await self._local_networks.remove_unused(self._assigned.values())
                return None
        raise AssertionError(f"{name}: {action!r}")

    async def _create_container(self, task: Assignment) -> str:
        self._containers.reserve.check()  # before a pull and an overlay are spent on the task
        overlays = self._overlays
        networks = await overlays.endpoints(task.networks) if overlays is not None else {}
        if task.local_networks and self._local_networks is not None:
            networks |= await self._local_networks.endpoints(task)
        body = container_body(task, networks)
        try:
            login = json.loads(self._data.get(f"logins/{task.service_id}", "{}"))
            await self._images.provide(body["Image"], login)
        except (Blocked, RateLimited):
            raise  # "No such image" would send the user looking for a typing error
        except LabkitError as error:
            # Like Docker's agent, continue: the create fails if the image is really missing.
            _LOG.warning("%s: %s", task.name, error)
        body["HostConfig"]["Mounts"] += await self._files.write(task, self._data)
        return await self._containers.make(task.name, body)

    # -- shutdown --------------------------------------------------

    async def close(self) -> None:
        """Stop managing the containers and leave them running for the next agent."""
        if self._watching is not None:
            self._watching.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._watching
        await self._workloads.close()
        if self._overlays is not None:
            await self._overlays.close()

    async def leave(self) -> None:
        """Stop and remove all task containers because the node is leaving its swarm."""
        await self.close()
        containers = await self._containers.find(self._label)

        async def end(container: ObservedContainer) -> None:
            try:
                await self._containers.stop(container.id)
                await self._containers.remove(container.id)
            except LabkitError as error:
                _LOG.warning("cannot remove %s: %s", container.name, error)

        await asyncio.gather(*(end(container) for container in containers))
        if self._local_networks is not None:
            await self._local_networks.remove_unused(())
        if self._overlays is not None:
            await self._overlays.leave()
