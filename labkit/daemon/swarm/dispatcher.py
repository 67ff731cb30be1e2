"""SwarmKit's dispatcher: it sends assignments and receives status, heartbeats and task logs."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import logging
import secrets
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

from aiohttp import WSMsgType

from labkit.base.errors import LabkitError, NotFound, Unavailable
from labkit.base.tasks import supervise
from labkit.base.types import Json
from labkit.cluster.control import Object, Update, View, Write
from labkit.cluster.control.executor import Logs
from labkit.cluster.swarm.dispatcher import assignments, files_of, logins_of, report_writes
from labkit.cluster.swarm.events import event_of
from labkit.cluster.swarm.heartbeat import PERIOD_S, heartbeat_timeout_s, period_s
from labkit.cluster.swarm.objects import Assignment, Node, Task, TaskStatus
from labkit.cluster.swarm.overlay_config import OverlaySets
from labkit.cluster.swarm.overlay_keys import epoch_of, gossip_secret, keys_of
from labkit.cluster.swarm.overlays import ingress_network
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import cluster_of, is_resubmitted
from labkit.cluster.swarm.templates import Render
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.ca.root_rotation import roots_fingerprint, trusted_roots
from labkit.daemon.swarm.cache import Swarm
from labkit.daemon.swarm.network.presentation import present_network
from labkit.daemon.swarm.protocol import read_frame

_STREAM_TIMEOUT_S = 10.0


class TaskStream:
    """One task's log (Stream in cluster.control.executor). The reader must close it."""

    def __init__(self, conversation: Any) -> None:
        self._websocket = conversation
        self.closed = asyncio.Event()

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next channel and line, or None at the end. Raises NotFound on a
        node's error.
        """
        message = await self._websocket.receive()
        if message.type is not WSMsgType.BINARY:
            return None
        channel, data = read_frame(message.data)
        if not channel:
            raise NotFound(data.decode(errors="replace"))
        return channel, data

    async def write(self, data: bytes) -> None:
        """Discard the data: a log is read-only."""

    async def close(self) -> None:
        """Release the connection."""
        self.closed.set()


class Streams:
    """The log streams that were requested and have not connected yet."""

    def __init__(self) -> None:
        self._awaited: dict[str, asyncio.Future[TaskStream]] = {}

    def expect(self) -> tuple[str, Awaitable[TaskStream]]:
        """Return a token for the agent to connect with, and an awaitable for the stream."""
        name = secrets.token_hex(16)
        self._awaited[name] = asyncio.get_running_loop().create_future()
        return name, self._wait(name)

    async def _wait(self, name: str) -> TaskStream:
        try:
            async with asyncio.timeout(_STREAM_TIMEOUT_S):
                return await self._awaited[name]
        except TimeoutError:
            raise Unavailable("the task's node does not send its output") from None
        finally:
            del self._awaited[name]

    async def came(self, name: str, conversation: Any) -> None:
        """Pass an agent's connection to its reader and wait until the reader closes it."""
        awaited = self._awaited.get(name)
        if awaited is None or awaited.done():
            raise NotFound("no request is waiting for this stream")
        stream = TaskStream(conversation)
        awaited.set_result(stream)
        await stream.closed.wait()


_LOG = logging.getLogger("labkit.swarm")
_RETRY_DELAY_S = 0.2
_EVENTS_MAX = 1024
_BATCH_DELAY_S = 0.005
"""Changes within this interval are sent together."""


class AgentWebSocket(Protocol):
    """The WebSocket methods that the dispatcher needs."""

    async def send_str(self, data: str) -> None: ...

    async def receive_json(self) -> Any:
        """Return the next message. Raises TypeError once the connection has closed."""


class HeartbeatAges(Mapping[str, float]):
    """The seconds since each node's last heartbeat reached one manager."""

    def __init__(self, here_s: Callable[[], float]) -> None:
        """Create the tracker; `here_s` returns how long labkitd, which runs the agents, has been
        up.
        """
        self._here_s = here_s
        self._last_heartbeats: dict[str, float] = {}
        self._since = time.monotonic()
        self._grace_s = 0.0

    def heard(self, node_id: str) -> None:
        """Record a heartbeat from a node."""
        self._last_heartbeats[node_id] = time.monotonic()

    def reset_grace_period(self, grace_s: float) -> None:
        """Start a grace period after a change of leader or heartbeat period.

        Nodes may have lost their session with the old leader, or not have the new period yet.
        """
        self._since, self._grace_s = time.monotonic(), grace_s

    def has_arrived_since(self, node_id: str, monotonic_s: float) -> bool:
        """Return whether a heartbeat of a node has arrived since this time."""
        return self._last_heartbeats.get(node_id, 0.0) >= monotonic_s

    def __getitem__(self, node_id: str) -> float:
        last_heartbeat = self._last_heartbeats.get(node_id, 0.0)
        since = last_heartbeat if last_heartbeat >= self._since else self._since + self._grace_s
        return max(0.0, min(time.monotonic() - since, self._here_s()))

    def __iter__(self) -> Iterator[str]:
        return iter(self._last_heartbeats)

    def __len__(self) -> int:
        return len(self._last_heartbeats)


class _Session:
    """The session of one connected node."""

    def __init__(self, node_id: str, conversation: AgentWebSocket) -> None:
        self.node_id = node_id
        self.conversation = conversation
        self.description: Json = {}
        self.has_spoken = asyncio.Event()
        """Set when the node's stored record may need an update."""
        self.news = asyncio.Event()
        self.is_stale = True
        """Whether more than `events` may have changed since the last round."""
        self.told: dict[str, Assignment] = {}
        self.files: dict[str, Any] = {}
        """The sensitive data sent: revisions for `secrets/ID` and `configs/ID`, and
        `logins/SERVICE`.
        """
        self.overlays: Json = {}
        self.epoch = 0
        """The epoch of the keys last sent."""
        self.cluster: Json = {}
        """The role, heartbeat period and manager list last sent."""
        self.events: deque[Json] = deque(maxlen=_EVENTS_MAX)
        """The swarm's events that a manager node has not been sent yet."""

    def invalidate(self) -> None:
        """Have the node's assignments computed again, and sent if they differ."""
        self.is_stale = True
        self.news.set()


class Dispatcher:
    """The dispatcher of one manager, which serves its node sessions."""

    def __init__(
        self,
        swarm: Swarm,
        cluster_id: str,
        render: Render,
        silence: HeartbeatAges,
        send_heartbeat: Callable[[str, float], Awaitable[None]] | None = None,
    ) -> None:
        """Create the dispatcher. `send_heartbeat(node_id, timeout_s)` informs the leader."""
        self._send_heartbeat = send_heartbeat
        self._swarm = swarm
        self._cluster_id = cluster_id
        self._render = render
        self._heartbeat_ages = silence
        self._overlays = OverlaySets(swarm.view)
        self._patches: protocol.Memo = {}
        self._sessions: dict[str, _Session] = {}
        self._streams = Streams()
        self._period_s = PERIOD_S
        self._reports: dict[str, dict[str, TaskStatus]] = {}
        self._has_reports = asyncio.Event()
        self._writing = supervise("task status writer", self._write_reports)
        swarm.follow(self._changed)

    async def close(self) -> None:
        """Stop writing reports; the sessions end with their connections."""
        self._writing.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await self._writing

    def _changed(self, update: Update) -> None:
        self._queue_event(update)
        if is_resubmitted(update):
            return
        kind, _, name = update.key.partition("/")
        if kind != "tasks" or any(
            version and version.value.networks for version in (update.now, update.before)
        ):
            self._overlays.changed()
            self._patches.clear()
        if kind == "tasks":
            if _is_own_report(update):
                return
            for stored in (update.before, update.now):
                session = self._sessions.get(stored.value.node_id) if stored is not None else None
                if session is not None:
                    session.invalidate()
            version = update.now or update.before
            # Peers on other nodes are affected too.
            if version is not None and version.value.networks:
                self._wake_all_sessions()
        elif kind in ("services", "clusters", "networks") or name.startswith("address:"):
            self._wake_all_sessions()
            self._update_period()
        elif kind == "nodes":
            if name in self._sessions:
                self._sessions[name].invalidate()
            if _manager_address(update.before) != _manager_address(update.now):
                self._wake_all_sessions()

    def _queue_event(self, update: Update) -> None:
        event = event_of(update) if self._sessions else None
        for session in self._sessions.values() if event is not None else ():
            node: Node | None = self._swarm.view.value(f"nodes/{session.node_id}")
            if event is not None and node is not None and node.role == "manager":
                session.events.append(event)
                session.news.set()

    def _update_period(self) -> None:
        view = self._swarm.view
        if period_s(view) != self._period_s:
            self._period_s = period_s(view)
            self._heartbeat_ages.reset_grace_period(heartbeat_timeout_s(view))

    def _wake_all_sessions(self) -> None:
        for session in self._sessions.values():
            session.invalidate()

    # -- a session --------------------------------------------------

    async def serve_session(
        self, node_id: str, description: Json, conversation: AgentWebSocket
    ) -> None:
        """Serve a node until it disconnects or falls silent.

        Raises NotFound if it is not in this swarm. Raises Unavailable if its heartbeats do not
        reach the leader from here, so that it tries another manager.
        """
        await self._record_heartbeat(node_id)
        await self._store_description(node_id, description, state="ready")
        session = self._sessions[node_id] = _Session(node_id, conversation)
        session.description = description
        await conversation.send_str(protocol.text({"period_s": period_s(self._swarm.view)}))
        work = [
            supervise(f"assignments {node_id}", partial(self._send_assignments, session)),
            supervise(f"node description {node_id}", partial(self._sync_description_loop, session)),
        ]
        try:
            while True:
                try:
                    async with asyncio.timeout(heartbeat_timeout_s(self._swarm.view)):
                        message = await conversation.receive_json()
                except (TypeError, TimeoutError):
                    return
                # The leader must have the heartbeat before the node is stored as ready.
                if "reports" not in message:
                    await self._record_heartbeat(node_id)
                self._on_heartbeat(session, message)
                answer = {"period_s": period_s(self._swarm.view)}
                await conversation.send_str(protocol.text(answer))
        finally:
            # The node may have reconnected before this old connection ended.
            if self._sessions.get(node_id) is session:
                del self._sessions[node_id]
            for task in work:
                task.cancel()
            await asyncio.gather(*work, return_exceptions=True)

    def has_session(self, node_id: str) -> bool:
        """Return whether a node is connected to this manager."""
        return node_id in self._sessions

    async def _record_heartbeat(self, node_id: str) -> None:
        self._heartbeat_ages.heard(node_id)
        if self._send_heartbeat is not None:
            await self._send_heartbeat(node_id, period_s(self._swarm.view))

    def _on_heartbeat(self, session: _Session, message: Json) -> None:
        """Handle a message without waiting for the store, which may be slow."""
        node: Node | None = self._swarm.view.value(f"nodes/{session.node_id}")
        if node is None:
            raise _unknown_node(session.node_id)
        if "reports" in message:
            statuses = protocol.read_reports(message["reports"])
            self._reports.setdefault(session.node_id, {}).update(statuses)
            self._has_reports.set()
            return
        if epoch_of(self._swarm.now()) != session.epoch:
            session.invalidate()
        session.description = message.get("description", session.description)
        if node.state != "ready" or node.description != session.description:
            session.has_spoken.set()

    async def _sync_description_loop(self, session: _Session) -> None:
        while True:
            await session.has_spoken.wait()
            session.has_spoken.clear()
            try:
                await self._store_description(session.node_id, session.description, state="ready")
            except NotFound:  # the node was removed; its next heartbeat ends the session
                return
            except Unavailable:
                session.has_spoken.set()
                await asyncio.sleep(_RETRY_DELAY_S)

    async def _store_description(self, node_id: str, description: Json, *, state: str = "") -> None:
        key = f"nodes/{node_id}"
        while True:
            stored = self._swarm.view.get(key)
            if stored is None:
                raise _unknown_node(node_id)
            node: Node = stored.value
            new = replace(node, description=description, state=state or node.state, message="")
            if new == node:
                return
            new = replace(new, updated_at=self._swarm.now())
            if await self._swarm.change([Write(key, new, stored.revision)]):
                return

    async def _send_assignments(self, session: _Session) -> None:
        """Send assignments until the connection closes, which also ends the session."""
        session.invalidate()  # a restart repeats the round that failed
        with contextlib.suppress(ConnectionError):
            await self._assignment_loop(session)

    async def _assignment_loop(self, session: _Session) -> None:
        """Send a node the changes to its assignments whenever there are any."""
        view = self._swarm.view
        while True:
            await session.news.wait()
            await asyncio.sleep(_BATCH_DELAY_S)
            session.news.clear()
            is_stale, session.is_stale = session.is_stale, False
            if is_stale:
                await self._send_cluster_state(session)
            if events := list(session.events):
                session.events.clear()
                await session.conversation.send_str(protocol.text({"events": events}))
            if not is_stale:
                continue
            now = self._swarm.now()
            session.epoch = epoch_of(now)
            overlays = self._overlays.of(session.node_id, now)
            assigned = {
                name: task
                for name, task in assignments(view, session.node_id, self._render).items()
                # A new task is held back until its networks can be sent with it.
                if name in session.told or _is_attached(task, overlays)
            }
            changed = [
                task for name, task in assigned.items() if _differs(session.told.get(name), task)
            ]
            removed = [name for name in session.told if name not in assigned]
            files = self._files(session, assigned)
            same = not changed and not removed and not files and overlays == session.overlays
            # An empty set is sent even if it is unchanged: an agent that has restarted removes its
            # leftover containers only once a set arrives.
            if same and session.told:
                continue
            overlay_patch = protocol.patch(session.overlays, overlays, self._patches)
            session.told, session.overlays = assigned, overlays
            await session.conversation.send_str(
                protocol.text(
                    {
                        "version": (self._cluster_id, _generation(view), view.revision),
                        "tasks": protocol.tasks(changed, removed),
                        "files": files,
                        "overlays": overlay_patch,
                    }
                )
            )

    async def _send_cluster_state(self, session: _Session) -> None:
        """Send a node its role, heartbeat period, managers, keys and ingress if they changed."""
        ingress = ingress_network(self._swarm.view)
        nodes = [stored.value for stored in self._swarm.view.every("nodes")]
        cluster = {
            "period_s": period_s(self._swarm.view),
            "role": next((n.spec.get("Role") for n in nodes if n.id == session.node_id), "worker"),
            "managers": [[n.id, n.manager_address] for n in nodes if n.manager_address],
            "ingress": present_network(ingress) if ingress is not None else None,
        }
        swarm = cluster_of(self._swarm.view)
        if swarm is not None and swarm.root_ca:
            cluster["trust"] = roots_fingerprint(trusted_roots(swarm.root_ca))
            secret = gossip_secret(swarm.root_ca)
            cluster["gossip"] = keys_of(secret, self._swarm.now())
        if cluster != session.cluster:
            session.cluster = cluster
            await session.conversation.send_str(protocol.text(cluster))

    def _files(self, session: _Session, assigned: Mapping[str, Assignment]) -> dict[str, Any]:
        """Return the secrets, configs and logins that a node lacks, with None for those to
        remove.
        """
        secrets, configs = files_of(assigned)
        changes: dict[str, Any] = {}
        keys = [*(f"secrets/{name}" for name in secrets), *(f"configs/{name}" for name in configs)]
        for key in keys:
            record = self._swarm.view.get(key)
            if record is not None and key not in session.files:
                session.files[key] = record.revision
                is_template = bool(record.value.spec.get("Templating"))
                changes[key] = {"template": record.value.data} if is_template else record.value.data
        for service, login in logins_of(self._swarm.view, assigned).items():
            keys.append(key := f"logins/{service}")
            if session.files.get(key) != login:
                session.files[key] = login
                changes[key] = base64.b64encode(json.dumps(login).encode()).decode()
        for key in [key for key in session.files if key not in keys]:
            del session.files[key]
            changes[key] = None
        return changes

    # -- reports --------------------------------------------------

    async def _write_reports(self) -> None:
        """Write task status to the store, batching reports that arrive during a write."""
        swarm = self._swarm
        while True:
            await self._has_reports.wait()
            self._has_reports.clear()
            batch, self._reports = self._reports, {}
            writes: list[Write] = []
            for node_id, statuses in batch.items():
                writes += report_writes(swarm.view, node_id, statuses, swarm.now())
            if not writes:
                continue
            # If the store does not respond, all of them are retried.
            refused = {write.key.partition("/")[2] for write in writes}
            try:
                written = await swarm.each(writes)
                refused = {
                    write.key.partition("/")[2]
                    for write, answer in zip(writes, written, strict=True)
                    if answer.refused is not None
                }
                await swarm.reached(max(result.revision for result in written))
            except LabkitError as error:
                _LOG.warning("cannot write task status, will retry: %s", error)
                await asyncio.sleep(0.2)
            for node_id, statuses in batch.items():
                for name, status in statuses.items():
                    if name in refused:  # unless a newer status has arrived
                        self._reports.setdefault(node_id, {}).setdefault(name, status)
                        self._has_reports.set()

    # -- task logs --------------------------------------------------

    async def open(self, node_id: str, task_id: str, request: Logs) -> TaskStream:
        """Open a task's log on its node. Raises Unavailable or NotFound."""
        session = self._sessions.get(node_id)
        if session is None:
            raise Unavailable(f"node {node_id} is not available")
        name, coming = self._streams.expect()
        message = {"stream": name, "task": task_id, "logs": request._asdict()}
        await session.conversation.send_str(protocol.text(message))
        return await coming

    async def stream(self, name: str, conversation: Any) -> None:
        """Accept the log connection that `open` requested from an agent."""
        await self._streams.came(name, conversation)


def _manager_address(node: Object | None) -> str:
    return node.value.manager_address if node is not None else ""


def _unknown_node(node_id: str) -> NotFound:
    return NotFound(f"node {node_id} is not part of this swarm")


def _is_own_report(update: Update) -> bool:
    """Return whether only the status changed, which the node itself reported.

    While many tasks start, most updates are of this kind.
    """
    if update.before is None or update.now is None:
        return False
    before: Task = update.before.value
    now: Task = update.now.value
    return (
        before.node_id == now.node_id
        and before.desired == now.desired
        and before.status.state >= TaskState.ASSIGNED
        and not now.networks
    )


def _differs(last_sent: Assignment | None, task: Assignment) -> bool:
    """Return whether an assignment changed, ignoring the status that the node reported."""
    return last_sent is None or replace(last_sent, status=task.status) != task


def _is_attached(task: Assignment, overlays: Json) -> bool:
    """Return whether the node has an address on each of the task's networks."""
    return all(item["Network"]["ID"] in overlays for item in task.networks)


def _generation(view: View) -> int:
    cluster = cluster_of(view)
    return cluster.generation if cluster is not None else 1
