"""Overlay attachments of standalone containers: `docker run --network`, `docker network connect`.

A manager allocates an address for each attachment. The IDs of attachments made at creation are in a
container label; later ones are in a file on the node. They are released when the container is
removed or disconnected.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError, NotFound
from labkit.base.files.stored_file import replace_file
from labkit.base.tasks import run_supervised
from labkit.base.types import JsonDict
from labkit.daemon.workloads.containers import Containers

if TYPE_CHECKING:
    from labkit.daemon.swarm.network.overlays import Overlays
    from labkit.host.engine.engine import Engine


_LOG = logging.getLogger("labkit.agents")
_LABEL = "com.docker.swarm.attachments"
_RETRY_DELAY_S = 5.0

Ask = Callable[[str, str, Any], Awaitable[Any]]


class _AttachmentFile:
    """The persistent map of attachment IDs by container and network."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self.found: dict[str, dict[str, str]] = {}
        try:
            self.found = json.loads(file.read_text())
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            _LOG.warning("cannot read %s: %s", file, error)

    def enter(self, container: str, network: str, attachment: str) -> None:
        self.found.setdefault(container, {})[network] = attachment
        self._write()

    def strike(self, container: str, network: str = "") -> list[str]:
        """Remove a container's attachments, on one network or all, and return their IDs."""
        by_network = self.found.get(container, {})
        removed = [
            by_network.pop(name)
            for name in ([network] if network else list(by_network))
            if name in by_network
        ]
        if not by_network:
            self.found.pop(container, None)
        if removed:
            self._write()
        return removed

    def _write(self) -> None:
        self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        text = json.dumps(self.found)
        replace_file(self._file, text, mode=0o644, durable=False, follow_symlinks=False)


class Attachments:
    """The network attachments of one node. `ask` sends a request to a manager."""

    def __init__(self, engine: Engine, overlays: Overlays, ask: Ask, folder: Path) -> None:
        """Load the attachments from `folder`, the node's swarm directory."""
        self._engine = engine
        self._overlays = overlays
        self._ask = ask
        self._book = _AttachmentFile(folder / "worker" / "attachments.json")
        self._unreleased: set[str] = set()
        """Attachments whose release no manager has confirmed yet."""

    async def attached(self, body: JsonDict, name: str) -> JsonDict:
        """Return a /containers/create body with addresses allocated on the overlays it names.

        Raises the manager's error, such as Forbidden for a network that is not attachable.
        """
        host_config = dict(body.get("HostConfig") or {})
        endpoints = dict((body.get("NetworkingConfig") or {}).get("EndpointsConfig") or {})
        mode = str(host_config.get("NetworkMode") or "")
        attachment_ids: list[str] = []
        for network in dict.fromkeys((*([mode] if mode else []), *endpoints)):
            allocation = await self._allocate(network, dict(endpoints.get(network) or {}), name)
            if allocation is not None:
                identifier, endpoints[network] = allocation
                attachment_ids.append(identifier)
        if not attachment_ids:
            return body
        return {
            **body,
            "Labels": {**(body.get("Labels") or {}), _LABEL: ",".join(attachment_ids)},
            "NetworkingConfig": {"EndpointsConfig": endpoints},
        }

    async def _allocate(
        self, network: str, settings: JsonDict, name: str
    ) -> tuple[str, JsonDict] | None:
        """Allocate an address; return the attachment ID and its EndpointSettings.

        Return None if the swarm has no such network.
        """
        if self._is_local(network):
            return None
        address = (settings.get("IPAMConfig") or {}).get("IPv4Address")
        request = {"network": network, "container": name or "a container", "address": address}
        try:
            response = await self._ask("POST", "/agent/attachments", request)
        except NotFound:
            return None  # the engine reports the missing network
        try:
            (endpoint,) = (await self._overlays.endpoints(response["networks"])).values()
        except BaseException:
            await self._release(response["id"])
            raise
        return response["id"], {**settings, "IPAMConfig": endpoint["IPAMConfig"]}

    def _is_local(self, network: str) -> bool:
        """Return whether a network is local to the engine, not swarm-scoped."""
        if network in ("default", "bridge", "host", "none") or network.startswith("container:"):
            return True
        try:
            return bool(self._engine.networks.inspect(network)["Scope"] == "local")
        except NotFound:
            return False

    async def connect(self, network: str, body: JsonDict) -> bool:
        """Handle POST /networks/X/connect; return False if the swarm has no such network."""
        engine = self._engine
        if self._is_local(network):
            return False
        container = await engine.containers.inspect(str(body.get("Container") or ""))
        name = container["Name"].removeprefix("/")
        allocation = await self._allocate(network, dict(body.get("EndpointConfig") or {}), name)
        if allocation is None:
            return False
        attachment, settings = allocation
        try:
            await engine.networks.connect(network, {**body, "EndpointConfig": settings})
        except BaseException:
            await self._release(attachment)
            raise
        self._book.enter(container["Id"], engine.networks.inspect(network)["Id"], attachment)
        return True

    async def disconnect(self, network: str, body: JsonDict) -> bool:
        """Handle POST /networks/X/disconnect; return False if the swarm has no such network."""
        engine, container = self._engine, str(body.get("Container") or "")
        if self._is_local(network):
            return False
        with contextlib.suppress(NotFound):  # the engine reports the error below
            container = (await engine.containers.inspect(container))["Id"]
        identifier = engine.networks.inspect(network)["Id"]
        await engine.networks.disconnect(network, body)
        for attachment in self._book.strike(container, identifier):
            await self._release(attachment)
        return True

    # -- release --------------------------------------------------

    async def run(self) -> None:
        """Publish container state changes and release removed containers' attachments, until
        cancelled.
        """
        filters = {"type": ["container"], "event": ["start", "die", "destroy"]}
        events = self._engine.events.stream(filters=filters)
        async with asyncio.TaskGroup() as group:
            group.create_task(
                run_supervised("attachment events", partial(self._handle_events, events))
            )
            group.create_task(run_supervised("attachment release", self._retry_releases))

    async def _retry_releases(self) -> None:
        while not await self._release_orphans():  # noqa: ASYNC110 - a manager may answer by now
            await asyncio.sleep(_RETRY_DELAY_S)
        while True:
            await asyncio.sleep(_RETRY_DELAY_S)
            for identifier in list(self._unreleased):
                await self._release(identifier)

    async def _handle_events(self, events: AsyncIterator[JsonDict]) -> None:
        async for event in events:
            container, labels = event["Actor"]["ID"], event["Actor"]["Attributes"]
            if event["Action"] == "destroy":
                await self.release_attachments(labels)
                for attachment in self._book.strike(container):
                    await self._release(attachment)
                continue
            # An exited container keeps its address, but its name stops resolving.
            neighbours = self._overlays.neighbours
            change = neighbours.begun if event["Action"] == "start" else neighbours.ended
            for attachment in (
                *_attachment_ids(labels),
                *self._book.found.get(container, {}).values(),
            ):
                change(attachment)

    async def _release_orphans(self) -> bool:
        """Release the attachments of containers removed while the agent was down.

        Return False if no manager responds.
        """
        containers = Containers(self._engine, asyncio.Semaphore(1))
        try:
            orphans = set(await self._ask("GET", "/agent/attachments", None))
            for labelled in await containers.find(_LABEL):
                orphans -= set(labelled.labels[_LABEL].split(","))
            for container, by_network in list(self._book.found.items()):
                if containers.look(container) is None:
                    self._book.strike(container)
                else:
                    orphans -= set(by_network.values())
            for identifier in orphans:
                await self._ask("DELETE", f"/agent/attachments/{identifier}", None)
        except LabkitError:
            return False
        return True

    async def release_attachments(self, labels: Mapping[str, str]) -> None:
        """Release the attachments listed in a container's labels, if any."""
        for identifier in _attachment_ids(labels):
            await self._release(identifier)

    async def _release(self, identifier: str) -> None:
        try:
            await self._ask("DELETE", f"/agent/attachments/{identifier}", None)
        except LabkitError as error:
            if identifier not in self._unreleased:
                _LOG.warning("cannot release attachment %s, will retry: %s", identifier, error)
            self._unreleased.add(identifier)
        else:
            self._unreleased.discard(identifier)


def _attachment_ids(labels: Mapping[str, str]) -> list[str]:
    """Return the IDs of the attachments that a container was created with."""
    return [identifier for identifier in labels.get(_LABEL, "").split(",") if identifier]
