"""HTTP and TCP probes against a server on the loopback interface.

Follows "Configure Liveness, Readiness and Startup Probes" at kubernetes.io.
"""

import asyncio
import contextlib
import socket
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject, tls_context
from labkit.daemon.kube.kubelet.probes import HandlerRunner

OK = b"HTTP/1.1 200 OK\r\n\r\n"


async def probe(kind, handler, response=OK, tls=None, keep_open=False):
    """Probe a server by the port's name. Return the failure and the lines of the request."""
    lines, is_served = [], asyncio.Event()

    async def serve(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError):
            lines.extend((await reader.readuntil(b"\r\n\r\n")).decode().splitlines())
            writer.write(response)
            if keep_open:
                await reader.read()
        with contextlib.suppress(OSError):
            await writer.wait_closed()
        is_served.set()

    async def make_socket():
        return socket.socket()

    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls) as server:
        address, port = server.sockets[0].getsockname()
        container = {"ports": [{"name": "web", "containerPort": port}]}
        runner = HandlerRunner(None, SimpleNamespace(socket=make_socket))
        # `host` replaces the pod's address.
        spec = {kind: {"host": address, "port": "web", **handler}}
        failure = await runner.run(spec, container, "", None, 30, is_probe=True)
        await is_served.wait()
    return failure, lines


async def test_a_tcp_probe_only_connects():
    assert await probe("tcpSocket", {}) == ("", [])


async def test_an_http_probe_sends_the_kubelets_headers():
    failure, lines = await probe("httpGet", {"path": "healthz"})
    assert (failure, lines[0]) == ("", "GET /healthz HTTP/1.1")
    assert "Accept: */*" in lines
    assert any(line.startswith("User-Agent: kube-probe/1.") for line in lines)


async def test_own_headers_replace_or_remove_the_defaults_in_any_letter_case():
    headers = [("host", "shop.test"), ("Accept", ""), ("User-Agent", ""), ("X", "1"), ("X", "2")]
    handler = {"httpHeaders": [{"name": name, "value": value} for name, value in headers]}
    _, lines = await probe("httpGet", handler)
    assert sorted(lines[1:-1]) == ["Connection: close", "Host: shop.test", "X: 1", "X: 2"]


@pytest.mark.parametrize(
    ("response", "ending"),
    [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP probe failed with statuscode: 400"),
        (b"SSH-2.0-OpenSSH\r\n", "malformed HTTP response"),
        (b"", '/": EOF'),
    ],
)
async def test_an_http_probe_fails_without_a_successful_response(response, ending):
    assert (await probe("httpGet", {}, response))[0].endswith(ending)


@pytest.mark.parametrize("head", [b"204 No Content", b"200 OK\r\nContent-Length: 0"])
async def test_a_response_without_a_body_succeeds_while_the_connection_stays_open(head):
    failure, _ = await probe("httpGet", {}, b"HTTP/1.1 %s\r\n\r\n" % head, keep_open=True)
    assert failure == ""


async def test_a_response_that_a_shell_script_prints_succeeds():
    assert (await probe("httpGet", {}, b"HTTP/1.1 200 OK\n\nok\n", keep_open=True))[0] == ""


async def test_a_path_is_escaped_like_gos():
    _, lines = await probe("httpGet", {"path": "/a b/é?x=%20"})
    assert lines[0] == "GET /a%20b/%C3%A9?x=%20 HTTP/1.1"


async def test_an_https_probe_does_not_verify_the_certificate():
    now = datetime.now(UTC)
    pair = Authority.create("unknown", now).issue(Subject("other"), now, timedelta(days=1))
    failure, _ = await probe(
        "httpGet", {"scheme": "HTTPS"}, tls=tls_context(pair, b"", server=True)
    )
    assert failure == ""
