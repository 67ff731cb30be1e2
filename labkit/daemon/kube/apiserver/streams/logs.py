"""The log subresource: streams a container's output."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import time
from collections.abc import AsyncIterator, Mapping
from datetime import datetime
from typing import Any

from aiohttp import web

from labkit.base.kubeapi.errors import bad_request
from labkit.cluster.control.executor import Logs, Stream
from labkit.daemon.kube.apiserver.request_info import is_set, seconds_of
from labkit.daemon.kube.apiserver.streams.connector import PodConnector

_FIELDS = ("initContainers", "containers", "ephemeralContainers")
_BINARY, _BASE64 = "binary.k8s.io", "base64.binary.k8s.io"


def container_of(pod: Mapping[str, Any], wanted: str) -> str:
    """Return the requested container's name, or the only one's. Raises BadRequest otherwise."""
    spec, name = pod["spec"], pod["metadata"]["name"]
    all_names = [container["name"] for field in _FIELDS for container in spec.get(field) or ()]
    if wanted:
        if wanted not in all_names:
            raise bad_request(f"container {wanted} is not valid for pod {name}")
        return wanted
    names = [container["name"] for container in spec["containers"]]
    if len(names) > 1:
        init_names = [container["name"] for container in spec.get("initContainers") or ()]
        others = f" or one of the init containers: [{' '.join(init_names)}]" if init_names else ""
        raise bad_request(
            f"a container name must be specified for pod {name}, choose one of: "
            f"[{' '.join(names)}]{others}"
        )
    return str(names[0])


def _container_status(pod: Mapping[str, Any], container: str) -> Mapping[str, Any]:
    status = pod.get("status") or {}
    for field in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"):
        for container_status in status.get(field) or ():
            if container_status["name"] == container:
                return dict(container_status)
    return {}


def _check_has_logs(pod: Mapping[str, Any], container: str, *, previous: bool) -> None:
    """Raise BadRequest, with the reason, if the container has no logs yet."""
    status, name = _container_status(pod, container), pod["metadata"]["name"]
    last = (status.get("lastState") or {}).get("terminated")
    if previous:
        if not last:
            raise bad_request(
                f'previous terminated container "{container}" in pod "{name}" not found'
            )
        return
    if not status and (pod.get("status") or {}).get("phase") == "Failed":  # its node rejected it
        raise bad_request(f'container "{container}" in pod "{name}" is not available')
    waiting = (status.get("state") or {}).get("waiting")
    if (not status or waiting) and not last:
        reason = (waiting or {}).get("reason") or "ContainerCreating"
        messages = {
            "ErrImagePull": "image can't be pulled",
            "ImagePullBackOff": "trying and failing to pull image",
        }
        detail = f"waiting to start: {messages.get(reason, reason)}"
        raise bad_request(f'container "{container}" in pod "{name}" is {detail}')


async def send_logs(
    request: web.Request, reach: PodConnector, pod: Mapping[str, Any]
) -> web.StreamResponse:
    """Respond to GET …/log."""
    query = request.query
    container = container_of(pod, query.get("container", ""))
    previous = is_set(query, "previous")
    if not pod["spec"].get("nodeName"):
        return web.Response(status=204)  # kube-apiserver has no node to ask, and no error
    _check_has_logs(pod, container, previous=previous)
    since = 0.0
    if query.get("sinceSeconds"):
        since = time.time() - seconds_of(query["sinceSeconds"])
    elif query.get("sinceTime"):
        try:
            since = datetime.fromisoformat(query["sinceTime"]).timestamp()
        except ValueError:
            raise bad_request(f'parsing time "{query["sinceTime"]}"') from None
    logs_request = Logs(
        container,
        follow=is_set(query, "follow"),
        since=since,
        timestamps=is_set(query, "timestamps"),
        tail=int(seconds_of(query["tailLines"])) if query.get("tailLines") else -1,
        previous=previous,
    )
    limit_bytes = int(seconds_of(query.get("limitBytes", "")))
    stream = await reach.open(pod, logs_request)
    try:
        if request.headers.get("Upgrade", "").lower() == "websocket":
            return await _send_messages(request, _chunks(stream, limit_bytes))
        response = web.StreamResponse(headers={"Content-Type": "text/plain"})
        await response.prepare(request)
        with contextlib.suppress(ConnectionError):
            async for chunk in _chunks(stream, limit_bytes):
                await response.write(chunk)
            await response.write_eof()
        return response
    finally:
        await stream.close()


async def _chunks(stream: Stream, limit_bytes: int) -> AsyncIterator[bytes]:
    sent = 0
    while not sent >= limit_bytes > 0 and (chunk := await stream.read()) is not None:
        text = chunk[1][: limit_bytes - sent] if limit_bytes else chunk[1]
        sent += len(text)
        yield text


async def _send_messages(request: web.Request, chunks: AsyncIterator[bytes]) -> web.StreamResponse:
    """Send the log over a WebSocket until it ends or the client leaves."""
    socket = web.WebSocketResponse(protocols=(_BINARY, _BASE64))
    await socket.prepare(request)

    async def send() -> None:
        try:
            async for chunk in chunks:
                if socket.ws_protocol == _BASE64:
                    await socket.send_str(base64.b64encode(chunk).decode())
                else:
                    await socket.send_bytes(chunk)
        finally:
            await socket.close()

    sender = asyncio.ensure_future(send())
    try:
        async for _ in socket:  # reading answers pings and notices that the client has left
            pass
    finally:
        sender.cancel()
        await asyncio.gather(sender, return_exceptions=True)
    return socket
