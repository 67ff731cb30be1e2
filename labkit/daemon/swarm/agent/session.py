"""The agent's session with a dispatcher: it receives assignments and sends task status."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import logging
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import aiohttp

from labkit.base.errors import LabkitError
from labkit.base.tasks import supervise
from labkit.cluster.control.executor import Logs, SetVersion
from labkit.cluster.swarm.objects import Assignment
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.agent.task_files import Template

if TYPE_CHECKING:
    from labkit.daemon.swarm.agent.task_manager import Tasks


_LOG = logging.getLogger("labkit.agents")
_RECONNECT_DELAY_S = 0.1
_MIN_TCP_USER_TIMEOUT_S = 0.5
"""A live peer's kernel acknowledges data within 0.2 s."""

Connect = Callable[[str], Awaitable[aiohttp.ClientWebSocketResponse]]
"""A function that opens a WebSocket to a manager. Raises OSError or aiohttp.ClientError."""


class Session:
    """A node's dispatcher session, which reconnects automatically (SwarmKit's agent session)."""

    def __init__(
        self,
        connect: Connect,
        node_id: str,
        tasks: Tasks,
        describe: Callable[[], Awaitable[Mapping[str, Any]]],
        on_cluster: Callable[[str, Sequence[Sequence[str]], str], None] | None = None,
        on_event: Callable[[Mapping[str, Any]], None] = lambda _: None,
    ) -> None:
        """Create the session.

        `on_cluster(role, managers, trust)` receives the desired role, the manager addresses and the
        fingerprint of the trusted roots. `on_event` receives the swarm's events on a manager node.
        """
        self._connect = connect
        self._node_id = node_id
        self._tasks = tasks
        self._describe = describe
        self._on_cluster = on_cluster
        self._on_event = on_event
        self._assignments: dict[str, Assignment] = {}
        self._files: dict[str, bytes] = {}
        self._overlays: dict[str, Any] = {}
        self._period_s = 5.0
        self._streams: set[asyncio.Task[None]] = set()
        self.has_news = asyncio.Event()
        """Set to send the node's changed description at once."""
        self.is_known = asyncio.Event()
        """Set once a manager has stored this node's description."""
        self.ingress: dict[str, Any] | None = None
        """The swarm's ingress network in Docker's format, as a manager last reported it."""
        self.problem = "no manager was reached yet"
        """The reason why the node is disconnected; empty while it is connected."""

    async def run(self) -> None:
        """Maintain a session with a manager until cancelled."""
        pause_s = 0.0
        try:
            while True:
                await asyncio.sleep(pause_s)
                # Keep the back-off well below the heartbeat period, or the node is marked down.
                pause_s = min(max(pause_s * 2, _RECONNECT_DELAY_S), self._period_s / 4)
                try:
                    websocket = await self._connect(protocol.AGENT_PATH)
                except (OSError, aiohttp.ClientError, TimeoutError, LabkitError) as error:
                    self.problem = str(error) or type(error).__name__
                else:
                    if await self._run_connection(websocket):
                        pause_s = 0.0
                        _LOG.info(
                            "node %s is reconnecting to a manager: %s", self._node_id, self.problem
                        )
        finally:
            for task in self._streams:
                task.cancel()

    async def _run_connection(self, websocket: aiohttp.ClientWebSocketResponse) -> bool:
        """Serve one connection until it closes; return whether the manager ever responded."""
        has_response = False
        self._assignments, self._files, self._overlays = {}, {}, {}
        description = dict(await self._describe())
        hello = {"node": self._node_id, "description": description}
        work: list[asyncio.Task[None]] = []
        try:
            await websocket.send_str(protocol.text(hello))
            self.problem = ""
            work = [
                supervise(f"task reports {self._node_id}", partial(self._report, websocket)),
                supervise(
                    f"heartbeat {self._node_id}",
                    partial(self._heartbeat_loop, websocket, description),
                ),
            ]
            while True:
                # Every heartbeat gets a reply. This timeout catches hung or slow managers; the
                # kernel detects dead ones earlier (_set_tcp_user_timeout).
                async with asyncio.timeout(2 * self._period_s):
                    message = await websocket.receive()
                if message.type is not aiohttp.WSMsgType.TEXT:
                    break
                if not has_response:
                    has_response = True
                    self.is_known.set()
                self._handle_message(json.loads(message.data))
                _set_tcp_user_timeout(websocket, self._period_s / 2)
            self.problem = "the manager closed the session"
        except TimeoutError:
            self.problem = "the manager stopped responding"
        except (OSError, aiohttp.ClientError) as error:
            self.problem = str(error) or type(error).__name__
        finally:
            for task in work:
                task.cancel()
            await asyncio.gather(*work, return_exceptions=True)
            with contextlib.suppress(OSError, aiohttp.ClientError):
                await websocket.close()
        return has_response

    # -- incoming messages --------------------------------------------------

    def _handle_message(self, message: Mapping[str, Any]) -> None:
        period_s = float(message.get("period_s", self._period_s))
        if period_s != self._period_s:
            self._period_s = period_s
            self.has_news.set()  # wake the heartbeat loop, which still uses the old period
        if "managers" in message and self._on_cluster is not None:
            self._on_cluster(message["role"], message["managers"], message.get("trust", ""))
        for event in message.get("events", ()):
            self._on_event(event)
        self.ingress = message.get("ingress", self.ingress)
        if "gossip" in message:
            self._tasks.trust(message["gossip"])
        if "tasks" in message:
            version = SetVersion(*message["version"])
            for name, data in message["files"].items():
                if data is None:
                    self._files.pop(name, None)
                elif isinstance(data, dict):
                    self._files[name] = Template(base64.b64decode(data["template"]))
                else:
                    self._files[name] = base64.b64decode(data)
            for name, task in protocol.read_tasks(message["tasks"]).items():
                if task is None:
                    self._assignments.pop(name, None)
                else:
                    self._assignments[name] = task
            self._overlays = protocol.patched(self._overlays, message.get("overlays") or {})
            self._tasks.provide(dict(self._files), self._overlays, version)
            self._tasks.assign(version, dict(self._assignments))
        if "stream" in message:
            work = asyncio.create_task(self._stream(message))
            self._streams.add(work)
            work.add_done_callback(self._streams.discard)

    # -- outgoing messages --------------------------------------------------

    async def _report(self, websocket: aiohttp.ClientWebSocketResponse) -> None:
        self._tasks.report_again()
        with contextlib.suppress(OSError, aiohttp.ClientError):  # `_run_connection` reconnects
            async for statuses in self._tasks.reports():
                await websocket.send_str(protocol.text({"reports": protocol.reports(statuses)}))

    async def _heartbeat_loop(
        self, websocket: aiohttp.ClientWebSocketResponse, last_sent: dict[str, Any]
    ) -> None:
        with contextlib.suppress(OSError, aiohttp.ClientError):  # `_run_connection` reconnects
            while True:
                if not await self._wait_for_change(self._period_s / 2):
                    await websocket.ping()  # gives the TCP user timeout data to wait for
                    await self._wait_for_change(self._period_s / 2)
                self.has_news.clear()
                description = dict(await self._describe())
                message = {"description": description} if description != last_sent else {}
                last_sent = description
                await websocket.send_str(protocol.text(message))

    async def _wait_for_change(self, seconds: float) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                return await self.has_news.wait()
        return False

    async def _stream(self, message: Mapping[str, Any]) -> None:
        """Stream a task's log over a separate connection."""
        try:
            websocket = await self._connect(protocol.STREAM_PATH + message["stream"])
        except (OSError, aiohttp.ClientError, TimeoutError, LabkitError) as error:
            _LOG.warning("cannot send the output of %s: %s", message["task"], error)
            return
        try:
            source = await self._tasks.open_stream(message["task"], Logs(**message["logs"]))
            try:
                ended = asyncio.ensure_future(websocket.receive())  # the client disconnected
                while True:
                    reading = asyncio.ensure_future(source.read())
                    await asyncio.wait((reading, ended), return_when=asyncio.FIRST_COMPLETED)
                    if not reading.done():
                        reading.cancel()
                        break
                    frame = reading.result()
                    if frame is None:
                        break
                    await websocket.send_bytes(protocol.frame(*frame))
                ended.cancel()
            finally:
                await source.close()
        except LabkitError as error:
            with contextlib.suppress(OSError, aiohttp.ClientError):
                await websocket.send_bytes(protocol.frame(0, error.message.encode()))
        except (OSError, aiohttp.ClientError):
            pass  # the client disconnected
        finally:
            with contextlib.suppress(OSError, aiohttp.ClientError):
                await websocket.close()


def _set_tcp_user_timeout(websocket: aiohttp.ClientWebSocketResponse, seconds: float) -> None:
    """Close the connection if sent data stays unacknowledged for `seconds`.

    With two messages per period, a dead manager is detected within one period even on a busy
    machine, because kernels acknowledge at once.
    """
    sock = websocket.get_extra_info("socket")
    if sock is not None and sock.family != socket.AF_UNIX:
        limit_ms = int(max(seconds, _MIN_TCP_USER_TIMEOUT_S) * 1000)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, limit_ms)
