"""The kubelet's HTTPS API on port 10250, through which the API server reaches a node's pods."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from aiohttp import web

from labkit.base.errors import Forbidden, LabkitError, NotFound
from labkit.base.types import Json
from labkit.cluster.control.executor import Request, Stream
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import ErrorFormat, Handler, Route, build_app, get
from labkit.daemon.kube.apiserver.streams.connector import PodConnector
from labkit.daemon.kube.apiserver.streams.logs import send_logs
from labkit.daemon.kube.apiserver.streams.port_forward import forward
from labkit.daemon.kube.apiserver.streams.remote_command import serve_remote_command
from labkit.daemon.kube.upstream.installation import KUBELET_CLIENT

KUBELET_PORT = 10250
# The API server renames these parameters for the kubelet (ExecStdinParam and its siblings).
_STREAM_PARAMS = {"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"}


class _PlainErrors(ErrorFormat):
    """The kubelet's error format: plain text, which the API server passes on to its client."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        del error
        return web.Response(text=message, status=status)


class KubeletServer:
    """The API of one kubelet. Only the API server, which authorizes its users, may call it."""

    def __init__(
        self,
        connector: PodConnector,
        pods: Callable[[], Mapping[str, Json]],
        summary: Callable[[], Json],
    ) -> None:
        """Create the API. `pods` returns the node's pods by key, `summary` their resource usage."""
        self._connector = connector
        self._pods = pods
        self._summary = summary

    def app(self) -> web.Application:
        """Build the application."""
        routes: list[Route[None]] = [
            get("/healthz", self._health),
            get("/pods", self._list_pods),
            get("/stats/summary", self._stats),
            get("/containerLogs/{namespace}/{pod}/{container}", self._logs),
        ]
        for method in ("GET", "POST"):
            routes += [
                Route(method, "/exec/{namespace}/{pod}/{container}", self._exec_or_attach),
                Route(method, "/attach/{namespace}/{pod}/{container}", self._exec_or_attach),
                Route(method, "/portForward/{namespace}/{pod}", self._port_forward),
            ]
        guarded = [Route(route.method, route.path, _authorized(route.handler)) for route in routes]
        return build_app(None, guarded, errors=_PlainErrors())

    def _pod(self, call: Call[None]) -> Json:
        pod = self._pods().get(f"pods/{call.params['namespace']}/{call.params['pod']}")
        if pod is None:
            raise NotFound(f'pod "{call.params["pod"]}" does not exist')
        return pod

    async def _health(self, _: Call[None]) -> web.Response:
        return web.Response(text="ok")

    async def _list_pods(self, _: Call[None]) -> web.Response:
        pods = list(self._pods().values())
        return json_response({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods})

    async def _stats(self, _: Call[None]) -> web.Response:
        return json_response(self._summary())

    async def _logs(self, call: Call[None]) -> web.StreamResponse:
        url = call.request.rel_url.update_query(container=call.params["container"])
        return await send_logs(call.request.clone(rel_url=url), self._connector, self._pod(call))

    async def _exec_or_attach(self, call: Call[None]) -> web.StreamResponse:
        pod, container, query = self._pod(call), call.params["container"], call.request.query
        if not _is_running(pod, container):
            raise NotFound(f'container not found ("{container}")')
        streams = {name: query.get(param) == "1" for name, param in _STREAM_PARAMS.items()}
        operation, command = call.request.path.split("/")[1], tuple(query.getall("command", []))
        request = Request(operation, container, command, streams["tty"], streams["stdin"])
        stream = await self._connector.open(pod, request)
        return await serve_remote_command(call.request, stream, streams)

    async def _port_forward(self, call: Call[None]) -> web.StreamResponse:
        pod, request = self._pod(call), call.request

        async def open_port(port: int) -> Stream:
            return await self._connector.open(pod, Request("port", port=port))

        if "port" in request.query:  # the API server's own parameter is `ports`
            request = request.clone(rel_url=request.rel_url.with_query(ports=request.query["port"]))
        return await forward(request, open_port)


def _is_running(pod: Json, container: str) -> bool:
    return any(
        status["name"] == container and "running" in (status.get("state") or {})
        for field in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
        for status in pod["status"].get(field) or ()
    )


def _authorized(handler: Handler) -> Handler:
    """Wrap a handler so that it refuses the other certificates that the cluster's CA signs."""

    async def handle(call: Call[None]) -> web.StreamResponse:
        subject = (call.request.get_extra_info("peercert") or {}).get("subject", ())
        if (("commonName", KUBELET_CLIENT),) not in subject:
            raise Forbidden("only the API server may call the kubelet")
        return await handler(call)

    return handle
