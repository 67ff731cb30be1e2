"""The proxy subresource: forwards HTTP requests to a pod, by its name or through a Service."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.endpoint_slices import endpoints_at_port
from labkit.base.kubeapi.errors import StatusError, not_found
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.control.executor import Request, Stream
from labkit.cluster.kube.service_pods import slices_of
from labkit.daemon.kube.apiserver.streams.connector import PodConnector
from labkit.daemon.kube.apiserver.streams.tls_stream import wrap_tls

if TYPE_CHECKING:
    from labkit.base.network.http_exchange import HttpExchange

_PAGE_BYTES_MAX = 4 << 20
"""Links are rewritten in this much of a page. The rest passes unchanged."""
_TAG = re.compile(r"(?is)(<script[^<>]*>)(.*?(?:</script|\Z))|<[a-z][^<>]*")
_LINK = re.compile(
    r"""(?i)(\s(?:action|background|cite|data|formaction|href|poster|src)=["']?)([^\s"'>]+)"""
)
_STRIPPED_HEADERS = frozenset(
    {
        "accept-encoding",  # links cannot be rewritten in a compressed page
        # The pod must not receive the user's credentials for the API server.
        "authorization",
        "connection",
        "content-length",
        "host",
        "keep-alive",
        "transfer-encoding",
        "upgrade",
    }
)


class ProxyTarget(NamedTuple):
    """The scheme, name and port in a proxy path, such as `https:web:http`."""

    name: str
    port: str = ""
    scheme: str = "http"

    @classmethod
    def read(cls, text: str) -> ProxyTarget:
        """Parse `[scheme:]name[:port]`."""
        parts = text.split(":")
        if len(parts) == 3:
            return cls(parts[1], parts[2], parts[0] or "http")
        return cls(parts[0], parts[1] if len(parts) > 1 else "")


def _unavailable(message: str) -> StatusError:
    return StatusError("ServiceUnavailable", message)


def _pod_and_port(view: View, kind: str, namespace: str, target: ProxyTarget) -> tuple[Json, int]:
    """Resolve a proxy target to a pod and a port. Raises NotFound and ServiceUnavailable."""
    obj = view.value(f"{kind}/{namespace}/{target.name}")
    if obj is None:
        raise not_found(kind, target.name)
    port: Any = target.port
    if kind == "services":
        spec = obj["spec"]
        service_ports = [
            service_port
            for service_port in spec.get("ports") or ()
            if port in ("", service_port.get("name"), str(service_port["port"]))
        ]
        if not service_ports:
            raise _unavailable(f'no service port "{port}" found for service "{target.name}"')
        slices = slices_of(view, f"{namespace}/{target.name}")
        for endpoint, number in endpoints_at_port(slices, service_ports[0]):
            # As in kube-apiserver, a written slice cannot direct the proxy to any other address.
            pod = view.value(f"pods/{namespace}/{endpoint.pod}")
            if endpoint.is_ready and pod and pod["status"].get("podIP") == endpoint.address:
                return pod, number
        raise _unavailable(f'no endpoints available for service "{target.name}"')
    container_ports = [
        port for container in obj["spec"]["containers"] for port in container.get("ports") or ()
    ]
    if port == "":
        port = container_ports[0]["containerPort"] if container_ports else 80
    if not str(port).isdigit():
        port = next(
            (
                container_port["containerPort"]
                for container_port in container_ports
                if container_port.get("name") == port
            ),
            0,
        )
    return obj, int(port)


async def proxy_request(
    request: web.Request, view: View, reach: PodConnector, kind: str, home: str, name: str
) -> web.StreamResponse:
    """Forward the request to the pod and stream its response back."""
    target = ProxyTarget.read(name)
    if target.scheme not in ("http", "https"):
        raise _unavailable(f"{target.name}: the proxy supports only http and https")
    pod, port = _pod_and_port(view, kind, home, target)
    prefix, path = _split_path(request)
    if not path and request.method in ("GET", "HEAD"):  # relative links need the slash
        return web.Response(status=301, headers={"Location": f"{prefix}/{_query(request)}"})
    body = await request.read()
    try:
        stream: Stream = await reach.open(pod, Request("port", port=port))
    except LabkitError as error:
        raise _unavailable(f"error trying to reach service: {error}") from None
    try:
        if target.scheme == "https":
            stream = await wrap_tls(stream)
        return await _forward(request, body, stream, port)
    finally:
        await stream.close()


def _split_path(request: web.Request) -> tuple[str, str]:
    """Split /api/v1/namespaces/NAMESPACE/KIND/NAME/proxy from the path for the pod.

    The split is by position, because the namespace or the name may itself be `proxy`.
    """
    path = request.rel_url.raw_path
    prefix = "/".join(path.split("/")[:8])
    return prefix, path.removeprefix(prefix)


def _query(request: web.Request) -> str:
    return f"?{request.rel_url.raw_query_string}" if request.rel_url.raw_query_string else ""


def _proxied_location(request: web.Request, location: str, port: int) -> str:
    """Rewrite a redirect or a link to the pod itself so that it leads through the proxy."""
    try:
        url = urlsplit(location)
    except ValueError:
        return location
    if url.netloc not in ("", f"localhost:{port}", request.host) or not url.path.startswith("/"):
        return location
    prefix = _split_path(request)[0]
    return url._replace(scheme="", netloc="", path=prefix + url.path.removeprefix(prefix)).geturl()


def _rewrite_links(page: bytes, rewrite: Callable[[str], str]) -> bytes:
    """Apply `rewrite` to the URLs in the tags of an HTML page, but not within scripts."""

    def rewrite_tag(tag: re.Match[str]) -> str:
        return _LINK.sub(lambda link: link[1] + rewrite(link[2]), tag[1] or tag[0]) + (tag[2] or "")

    # Latin-1 maps every byte to itself, so the page's real encoding does not matter.
    return _TAG.sub(rewrite_tag, page.decode("latin-1")).encode("latin-1")


async def _forward(
    request: web.Request, body: bytes, stream: Stream, port: int
) -> web.StreamResponse:
    from labkit.base.network.http_exchange import HttpExchange

    async def receive() -> bytes:
        chunk = await stream.read()
        return b"" if chunk is None else chunk[1]

    target = "/" + _split_path(request)[1].lstrip("/") + _query(request)
    headers = [("Host", f"localhost:{port}"), ("Connection", "close")]
    headers += [
        item for item in request.headers.items() if item[0].lower() not in _STRIPPED_HEADERS
    ]
    exchange = HttpExchange(receive)
    try:
        await stream.write(exchange.encode_request(request.method, target, headers, body))
        response, first_part = await _begin_response(request, exchange, port)
    except (EOFError, ValueError) as error:
        raise _unavailable(f"error trying to reach service: {error}") from None
    await response.prepare(request)
    await response.write(first_part)
    try:
        while data := await exchange.read():
            await response.write(data)
    except (EOFError, ValueError):
        # The client must not take the part that it has for the whole body.
        if request.transport is not None:
            request.transport.close()
        return response
    await response.write_eof()
    return response


async def _begin_response(
    request: web.Request, exchange: HttpExchange, port: int
) -> tuple[web.StreamResponse, bytes]:
    """Return the pod's response with its links rewritten, and what has been read of its body."""
    head = await exchange.read_head()
    rewrite = partial(_proxied_location, request, port=port)
    response = web.StreamResponse(status=head.status)
    for name, value in head.headers:
        if name.lower() not in _STRIPPED_HEADERS:
            response.headers.add(name, rewrite(value) if name.lower() == "location" else value)
    if response.content_type != "text/html" or "Content-Encoding" in response.headers:
        return response, b""
    page = bytearray()
    while len(page) < _PAGE_BYTES_MAX and (data := await exchange.read()):
        page += data
    return response, await asyncio.to_thread(_rewrite_links, bytes(page), rewrite)
