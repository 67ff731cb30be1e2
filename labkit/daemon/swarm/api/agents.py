"""Endpoints for agents: a WebSocket for each session and each log stream, and attachments.

On port 2377 a node is identified by its certificate; on labkitd's socket, by its first message.
"""

from __future__ import annotations

import asyncio
import contextlib
import json

from aiohttp import web

from labkit.base.errors import Forbidden, InvalidParameter, LabkitError, NotFound, Unauthorized
from labkit.cluster.control import Write
from labkit.cluster.control.executor import Logs
from labkit.cluster.swarm.objects import Task
from labkit.cluster.swarm.overlays import attach_container
from labkit.cluster.swarm.tasks import object_id
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.ca.server import peer_identity
from labkit.daemon.swarm.dispatcher import TaskStream


def _websocket() -> web.WebSocketResponse:
    return web.WebSocketResponse(max_msg_size=protocol.MESSAGE_BYTES_MAX, compress=False)


async def agent(call: Call[Manager]) -> web.StreamResponse:
    """GET /agent."""
    member = peer_identity(call.request)
    await call.state.peers.agree()  # on failure, the node tries another manager
    websocket = _websocket()
    await websocket.prepare(call.request)
    try:
        hello = await websocket.receive_json()
        node_id = member.node_id if member is not None else str(hello["node"])
        await call.state.dispatcher.serve_session(node_id, hello["description"], websocket)
    except (TypeError, KeyError, ValueError, InvalidParameter):
        await websocket.close(code=1002, message=b"this is no agent of a swarm")
    except LabkitError as error:
        # 1008 is a policy violation. A close frame's reason has at most 123 bytes (RFC 6455, 5.5).
        await websocket.close(code=1008, message=error.message.encode()[:120])
    return websocket


async def stream(call: Call[Manager]) -> web.StreamResponse:
    """GET /agent/streams/NAME."""
    websocket = _websocket()
    await websocket.prepare(call.request)
    try:
        await call.state.dispatcher.stream(call.params["name"], websocket)
    except LabkitError as error:
        await websocket.close(code=1008, message=error.message.encode()[:120])
    else:
        await websocket.close()
    return websocket


def _caller(call: Call[Manager]) -> str:
    member = peer_identity(call.request)
    if member is None:
        raise Unauthorized("only a node with a certificate of this swarm can do that")
    return member.node_id


async def role(call: Call[Manager]) -> web.Response:
    """Handle GET /agent/role: return the calling node's desired and current roles."""
    node_id = _caller(call)
    await call.state.peers.agree()
    node = call.state.view.value(f"nodes/{node_id}")
    if node is None:
        raise NotFound(f"node {node_id} is not part of this swarm")
    return json_response({"desired": node.spec["Role"], "current": node.role})


async def relay_log(call: Call[Manager]) -> web.StreamResponse:
    """Handle GET /manager/logs: send a task's log to another manager."""
    sender, query = call.state.view.value(f"nodes/{_caller(call)}"), call.request.query
    if sender is None or sender.role != "manager":
        raise Forbidden("only a manager may read the logs of tasks")
    request = Logs(**json.loads(query["logs"]))
    source = await call.state.open_log(query["node"], query["task"], request, sender.id)
    websocket = _websocket()
    try:
        await websocket.prepare(call.request)
        async with asyncio.TaskGroup() as group:
            copying = group.create_task(_copy_log(source, websocket))
            await websocket.receive()  # the other manager closes the connection
            copying.cancel()
    finally:
        await source.close()
    return websocket


async def _copy_log(source: TaskStream, websocket: web.WebSocketResponse) -> None:
    with contextlib.suppress(ConnectionError):
        with contextlib.suppress(NotFound):  # the node no longer has the container
            while (frame := await source.read()) is not None:
                await websocket.send_bytes(protocol.frame(*frame))
        await websocket.send_str("end")


async def attach(call: Call[Manager]) -> web.Response:
    """Handle POST /agent/attachments: allocate an address for a standalone container."""
    manager, node_id, body = call.state, _caller(call), await call.body()
    await manager.peers.agree()
    now = manager.swarm.now()
    name = str(body["container"])
    identifier = object_id("attachment", node_id, body["network"], name, now)
    created: list[Task] = []

    def decide() -> list[Write]:
        task, writes = attach_container(
            manager.view,
            str(body["network"]),
            node_id,
            name,
            identifier,
            now,
            str(body.get("address") or ""),
        )
        created[:] = [task]
        return writes

    await run_shielded(manager.change(decide))
    return json_response({"id": identifier, "networks": created[0].networks}, status=201)


async def attachments(call: Call[Manager]) -> web.Response:
    """Handle GET /agent/attachments: list the IDs of the calling node's attachments."""
    await call.state.peers.agree()
    tasks = call.state.view.by("tasks", "node", _caller(call))
    return json_response([task.value.id for task in tasks if not task.value.service_id])


async def detach(call: Call[Manager]) -> web.Response:
    """Handle DELETE /agent/attachments/ID, ignoring a missing attachment."""
    manager, node_id, key = call.state, _caller(call), f"tasks/{call.params['id']}"

    def decide() -> list[Write]:
        task = manager.view.get(key)
        # A node may release only its own attachments, and never a service's task.
        if task is None or task.value.node_id != node_id or task.value.service_id:
            return []
        return [Write(key, None, task.revision)]

    if decide():
        await run_shielded(manager.change(decide))
    return web.Response(status=204)


ROUTES: tuple[Route, ...] = (
    get("/agent/attachments", attachments),
    post("/agent/attachments", attach),
    delete("/agent/attachments/{id}", detach),
    get(protocol.ROLE_PATH, role),
    get(protocol.LOGS_PATH, relay_log),
    get(protocol.AGENT_PATH, agent),
    get(f"{protocol.STREAM_PATH}{{name}}", stream),
)
