"""The proxy subresource: forwards HTTP requests to a pod, by its name or through a Service."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.control.executor import Request, Stream
from labkit.cluster.kube.service_pods import slices_of
from labkit.daemon.kube.apiserver.streams.connector import PodConnector
from labkit.daemon.kube.apiserver.streams.tls_stream import wrap_tls
from labkit.kubeapi.endpoint_slices import endpoints_at_port
from labkit.kubeapi.errors import StatusError, not_found

_HEAD_MAX = 1 << 16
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
        await stream.write(_head(request, body, port) + body)
        return await _send_back(request, stream, port)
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


def _head(request: web.Request, body: bytes, port: int) -> bytes:
    """Encode the request head as HTTP/1.0, so that the response ends with the connection."""
    path, query = "/" + _split_path(request)[1].lstrip("/"), _query(request)
    lines = [f"{request.method} {path}{query} HTTP/1.0", f"Host: localhost:{port}"]
    lines += [f"{k}: {v}" for k, v in request.headers.items() if k.lower() not in _STRIPPED_HEADERS]
    lines += [f"Content-Length: {len(body)}"] if body else []
    return "\r\n".join([*lines, "", ""]).encode()


async def _send_back(request: web.Request, stream: Stream, port: int) -> web.StreamResponse:
    buffer = b""
    while b"\r\n\r\n" not in buffer and len(buffer) < _HEAD_MAX:
        chunk = await stream.read()
        if chunk is None:
            break
        buffer += chunk[1]
    head, _, rest = buffer.partition(b"\r\n\r\n")
    status_line, *lines = head.decode("latin-1").split("\r\n")
    try:
        status = int(status_line.split(" ", 2)[1])
    except (IndexError, ValueError):
        raise _unavailable("error trying to reach service: the response is not HTTP") from None
    response = web.StreamResponse(status=status)
    for line in lines:
        name, _, value = line.partition(":")
        if name.strip().lower() == "location":
            value = _proxied_location(request, value.strip(), port)
        if name.strip().lower() not in _STRIPPED_HEADERS:
            response.headers.add(name.strip(), value.strip())
    if response.content_type == "text/html" and "Content-Encoding" not in response.headers:
        page = bytearray(rest)
        while len(page) < _PAGE_BYTES_MAX and (chunk := await stream.read()) is not None:
            page += chunk[1]
        rewrite = partial(_proxied_location, request, port=port)
        rest = await asyncio.to_thread(_rewrite_links, bytes(page), rewrite)
    await response.prepare(request)
    if rest:
        await response.write(rest)
    while (chunk := await stream.read()) is not None:
        await response.write(chunk[1])
    await response.write_eof()
    return response
