"""The registry of a lab's simulated nodes, persisted in nodes.json."""

from __future__ import annotations

import asyncio
import json
import logging
import re
import secrets
import shutil
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import asdict, replace
from itertools import count as count_from
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.lab.node_platform import DEFAULT_PLATFORM
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.nodes.node import Node, NodeRecord
from labkit.daemon.nodes.upgrade import NODES_VERSION, upgrade_nodes

if TYPE_CHECKING:
    from labkit.daemon.swarm.agent.shared_state import SharedAgentState
    from labkit.host.isolation.findings import Probe
    from labkit.host.isolation.node_root import NodeMount
    from labkit.host.isolation.spec import HostNamespaces
    from labkit.host.network.overlay.underlay import Underlay


_LOG = logging.getLogger("labkit.nodes")

HOLLOW_MAX = 3000
REAL_MAX = 32
"""The limit of real nodes. Each is a separate engine in the daemon and uses a few megabytes."""
_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9-]{0,31}\Z")
# `default` is the lab host, and `labkit chaos` reads `leader` as the current leader.
_RESERVED = frozenset({"default", "leader", "all", "underlay"})
_PLATFORM = re.compile(r"(linux|windows|darwin|freebsd)/[a-z0-9]{1,16}(/v[0-9])?\Z")


class Nodes:
    """The simulated nodes of a lab.

    `home` is the namespaces of the default host, which carries the underlay; None in hollow mode.
    `commons` holds the resources that nodes share.
    """

    def __init__(
        self,
        paths: LabPaths,
        probe: Probe,
        home: HostNamespaces | None,
        commons: SharedAgentState | None = None,
    ) -> None:
        self._paths = paths
        self._probe = probe
        self._home = home
        self._commons = commons
        self._file = paths.home / "nodes.json"
        self._lock = asyncio.Lock()
        self.all: dict[str, Node] = {}
        self.on_removal: Callable[[Sequence[str]], Awaitable[None]] | None = None
        self.before_connect: Callable[[str, int], Awaitable[None]] | None = None
        self.underlay: Underlay | None = None
        if home is not None:
            from labkit.host.network.overlay.underlay import Underlay

            self.underlay = Underlay(home.net)

    # -- lifecycle ---------------------------------------------------------------------------------

    async def open(self, *, resumes: bool = False, dead: Sequence[str] = ()) -> None:
        """Restore the nodes of a previous daemon, and start those that should be running."""
        try:
            stored = json.loads(await asyncio.to_thread(self._file.read_text))
            records = [
                NodeRecord(**record) for record in upgrade_nodes(stored, self._file)["nodes"]
            ]
        except FileNotFoundError:
            return
        except (OSError, ValueError, TypeError, KeyError) as error:
            raise Conflict(f"cannot read {self._file}: {error}") from None
        self.all = {record.name: self._make(record) for record in records}
        await self._make_room()
        await _gather_all(
            self._restore(node, resumes) for node in self.all.values() if node.name not in dead
        )

    async def _restore(self, node: Node, resumes: bool) -> None:
        if node.record.state == "stopped":
            return
        try:
            await node.start(resumes=resumes)
            if node.record.state == "paused":
                if node.host is not None:  # nothing can start once the node is frozen
                    await node.host.engine.suspension.resume()
                await node.pause()
        except LabkitError as error:
            _LOG.error("cannot start node %s: %s", node.name, error)

    def _make(self, record: NodeRecord) -> Node:
        node = Node(self._paths, record, self._probe, self.underlay, self._commons)
        node.before_connect = self.before_connect
        return node

    async def _make_room(self) -> None:
        if self.underlay is not None and self.all:
            nodes = self.all.values()
            connected = [node.namespaces.net for node in nodes if node.namespaces is not None]
            await self.underlay.make_room(max(node.record.number for node in nodes), connected)

    async def close(self) -> None:
        """Release all nodes. Real nodes keep running, and the next daemon restores them."""
        for node in self.all.values():
            await node.release()
        if self.underlay is not None:
            self.underlay.close()

    async def take_down(self, *, keeps_context: bool = False) -> None:
        """Stop every node at lab shutdown, keeping their desired states."""
        await asyncio.gather(*(node.stop() for node in self.all.values() if node.alive))
        if self.underlay is not None:
            await self.underlay.remove()
            self.underlay.close()
        if not keeps_context:  # `docker context use` leaves its mark beside a node's socket
            await asyncio.to_thread(shutil.rmtree, self._paths.run / "nodes", ignore_errors=True)

    def _save(self) -> None:
        records = [asdict(node.record) for node in self.all.values()]
        write_json(self._file, {"version": NODES_VERSION, "nodes": records})

    # -- operations --------------------------------------------------------------------------------

    def get(self, name: str) -> Node:
        """Return a node by name. Raises NotFound, with some existing names as the hint."""
        node = self.all.get(name)
        if node is None:
            examples = ", ".join(list(self.all)[:5]) or "there are none: labkit nodes add"
            raise NotFound(f"there is no node {name!r}", hint=f"nodes: {examples}")
        return node

    async def add(
        self,
        names: Sequence[str],
        count: int = 0,
        *,
        hollow: bool = False,
        platform: str = DEFAULT_PLATFORM,
        mounts: Sequence[NodeMount] = (),
    ) -> list[Node]:
        """Create nodes with these names, or `count` nodes named node-N. If one fails, none is kept.

        In hollow mode all nodes are hollow. A node for a platform other than Linux must be
        requested as hollow.
        """
        is_stand_in = not hollow and self._home is None
        hollow = self._resolve_hollow(hollow, platform)
        async with self._lock:
            new_names = list(names) or self._free_names(count or 1)
            self._check_names(new_names, hollow)
            if not self.all:
                self._save()  # a node's directory without this file counts as damage
            created: list[Node] = []
            try:
                for name, number in zip(new_names, self._free_numbers(), strict=False):
                    record = NodeRecord(
                        name,
                        number,
                        hollow,
                        platform,
                        "running",
                        secrets.token_hex(16),
                        is_stand_in,
                    )
                    node = self.all[name] = self._make(record)
                    created.append(node)
                    if not hollow:
                        await asyncio.to_thread(node.file_system.create)
                await self._make_room()
                await _gather_all(node.start() for node in created)
                await self._share(new_names, mounts)
            except BaseException:
                await _gather_all(node.kill() for node in created)
                await _gather_all(self._delete(node) for node in created)
                raise
            self._save()
            return created

    def _resolve_hollow(self, hollow: bool, platform: str) -> bool:
        if _PLATFORM.match(platform) is None:
            raise InvalidParameter(
                f"{platform!r} is not a platform", hint="for example linux/arm64, windows/amd64"
            )
        if not platform.startswith("linux/") and not hollow:
            raise InvalidParameter(
                f"a node of platform {platform} cannot run processes here",
                hint=f"labkit nodes add --hollow --platform {platform}",
            )
        return hollow or self._home is None

    def _check_names(self, names: Sequence[str], hollow: bool) -> None:
        for name in names:
            if _NAME.match(name) is None or name in _RESERVED:
                raise InvalidParameter(
                    f"invalid node name {name!r}",
                    hint="letters, digits and dashes, at most 32",
                )
            if name in self.all:
                raise Conflict(f"there is a node {name!r} already", hint="labkit nodes ls")
        if len(set(names)) < len(names):
            raise InvalidParameter("a name was given twice")
        self.check_capacity(len(names), hollow=hollow)

    def check_capacity(self, count: int, *, hollow: bool) -> None:
        """Raise InvalidParameter if `count` more nodes of this kind would exceed the limit."""
        total = sum(node.record.hollow == hollow for node in self.all.values()) + count
        if total > (HOLLOW_MAX if hollow else REAL_MAX):
            raise InvalidParameter(
                f"a lab has at most {HOLLOW_MAX} hollow nodes and {REAL_MAX} real ones",
                hint="add --hollow: a hollow node is only a record and runs no processes",
            )

    def _free_numbers(self) -> Iterator[int]:
        """Yield the unused node numbers, which also determine the addresses."""
        taken = {node.record.number for node in self.all.values()}
        return (number for number in count_from(1) if number not in taken)

    def _free_names(self, count: int) -> list[str]:
        if not 1 <= count <= HOLLOW_MAX:
            raise InvalidParameter(f"cannot add {count} nodes: 1 to {HOLLOW_MAX} at a time")
        names: list[str] = []
        number = 1
        while len(names) < count:
            if f"node-{number}" not in self.all:
                names.append(f"node-{number}")
            number += 1
        return names

    async def remove(self, names: Sequence[str]) -> None:
        """Stop nodes and remove them with their data."""
        async with self._lock:
            leaving = [self.get(name) for name in names]
            # Their data is removed too, so a grace period of ten seconds would save nothing.
            await _gather_all(node.kill() for node in leaving)
            await _gather_all(self._delete(node) for node in leaving)
            if self.underlay is not None and not any(
                not node.record.hollow for node in self.all.values()
            ):
                await self.underlay.remove()
            self._save()
            if self.on_removal is not None:
                await self.on_removal(names)

    async def _delete(self, node: Node) -> None:
        """Delete a stopped node's files and its registry entry."""
        await asyncio.to_thread(node.remove_files)
        del self.all[node.name]

    async def change(self, name: str, action: str) -> Node:
        """Start, stop, kill, pause or unpause a node."""
        async with self._lock:
            node = self.get(name)
            await _ACTIONS[action](node)
            state = {"stop": "stopped", "pause": "paused"}.get(action, "running")
            node.record = replace(node.record, state=state)
            self._save()
            return node

    async def share(self, names: Iterable[str], mounts: Sequence[NodeMount]) -> None:
        """Share directories of the machine with those of these nodes that have a file system."""
        async with self._lock:
            await self._share(names, mounts)

    async def _share(self, names: Iterable[str], mounts: Sequence[NodeMount]) -> None:
        await _gather_all(
            asyncio.to_thread(node.file_system.share, node.namespaces, mounts)
            for node in map(self.all.get, names)
            if mounts and node is not None and not node.record.hollow
        )

    async def unshare(self, names: Iterable[str], target: str) -> list[str]:
        """Stop sharing the directory at `target`, and return the nodes that had it."""
        async with self._lock:
            return [
                node.name
                for node in map(self.get, names)
                if await asyncio.to_thread(node.file_system.unshare, node.namespaces, target)
            ]

    def to_json(self) -> list[JsonDict]:
        """Return all nodes in the format of GET /v1/nodes, with the default host first."""

        from labkit.host.network.overlay.underlay import GATEWAY

        real = any(not node.record.hollow for node in self.all.values())
        first = {
            "name": "default",
            "kind": "hollow" if self._home is None else "namespace",
            "mode": "hollow" if self._home is None else self._probe.mode,
            "status": "running",
            "address": str(GATEWAY) if real else "",
            "platform": DEFAULT_PLATFORM,
            "docker_socket": str(self._paths.docker_socket),
            "anchor_pid": self._home.anchor_pid if self._home is not None else 0,
        }
        return [first, *(node.to_json() for node in self.all.values())]


async def _gather_all(work: Iterable[Awaitable[None]]) -> None:
    """Run all awaitables concurrently to completion, then raise the first failure."""
    for outcome in await asyncio.gather(*work, return_exceptions=True):
        if isinstance(outcome, BaseException):
            raise outcome


_ACTIONS = {
    "start": Node.start,
    "stop": Node.stop,
    "kill": Node.kill,
    "pause": Node.pause,
    "unpause": Node.unpause,
}
