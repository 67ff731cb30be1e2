"""What a kubelet says of a pod that does not answer its probe."""

import asyncio
import contextlib
import socket
from types import SimpleNamespace

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection

from labkit.daemon.kube.kubelet import probes
from labkit.daemon.kube.kubelet.probes import (
    ExecResult,
    HandlerRunner,
    get_http,
    probe_grpc,
    probe_tcp,
)


async def test_a_refused_probe_has_gos_error_message():
    with socket.socket() as closed:  # bound and not listening: nobody else answers there
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]

        async def make():
            return socket.socket()

        refused = f"dial tcp 127.0.0.1:{port}: connect: connection refused"
        assert await probe_tcp(make, "127.0.0.1", port, 30) == refused
        http_get = {"path": "/x"}
        url = f'Get "http://127.0.0.1:{port}/x"'
        assert await get_http(make, "127.0.0.1", port, http_get, 30) == f"{url}: {refused}"
        await asyncio.sleep(0)


def answer_health(connection, message):
    """Send a gRPC response with one message, or for None, only the status NOT_FOUND."""
    headers = [(":status", "200"), ("content-type", "application/grpc")]
    if message is None:
        connection.send_headers(1, [*headers, ("grpc-status", "5")], end_stream=True)
        return
    connection.send_headers(1, headers)
    connection.send_data(1, b"\0" + len(message).to_bytes(4, "big") + message, pad_length=3)
    connection.send_headers(1, [("grpc-status", "0")], end_stream=True)


@pytest.mark.parametrize(
    ("message", "failure"),
    [
        (b"\x08\x01", ""),
        (b"\x08\x02", 'service unhealthy (responded with "NOT_SERVING")'),
        (b"", 'service unhealthy (responded with "UNKNOWN")'),
        (None, 'does not know the service "db"'),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "does not speak HTTP/2"),
    ],
)
async def test_a_grpc_probe_needs_the_status_serving(message, failure):
    is_closed = asyncio.Event()

    async def serve(reader, writer):
        connection = H2Connection(H2Configuration(client_side=False))
        connection.initiate_connection()
        connection.receive_data(await reader.readuntil(b"\n\x02db"))
        answer_health(connection, message)
        writer.write(message if "HTTP/2" in failure else connection.data_to_send())
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            await reader.read()
        is_closed.set()

    async def make():
        return socket.socket()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        result = await probe_grpc(make, *server.sockets[0].getsockname(), "db", 30)
        await is_closed.wait()
    assert result.endswith(failure) if failure else not result


@pytest.mark.parametrize(
    ("path", "failure"),
    [
        ("/to-page", ""),
        ("/to-nothing", "HTTP probe failed with statuscode: 404"),
        ("/to-other-host", ""),
        ("/loop", 'Get "/loop": stopped after 10 redirects'),
    ],
)
async def test_an_http_probe_follows_redirects_on_its_own_host(path, failure):
    async def serve(reader, writer):
        target = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
        location = {
            "/to-page": "page",
            "/to-nothing": f"http://127.0.0.1:{port}/nothing",
            "/to-other-host": f"http://localhost:{port}/nothing",
            "/loop": "/loop",
        }.get(target, "")
        status = 302 if location else 200 if target == "/page" else 404
        writer.write(f"HTTP/1.1 {status} X\r\nlocation: {location}\r\n\r\n".encode())
        writer.close()

    async def make():
        return socket.socket()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        address, port = server.sockets[0].getsockname()
        runner = HandlerRunner(None, SimpleNamespace(socket=make))
        handler = {"httpGet": {"path": path, "port": port}}
        warnings = []
        result = await runner.run(handler, {}, "", address, 30, is_probe=True, warn=warnings.append)
        assert (result, bool(warnings)) == (failure, path == "/to-other-host")
        if "404" in failure:
            assert await runner.run(handler, {}, "", address, 30) == ""  # as a hook


async def test_an_exec_probe_expands_variables_and_a_hook_does_not(monkeypatch):
    async def echo(_engine, _container, command, _limit_s):
        return ExecResult(1, " ".join(command))

    monkeypatch.setattr(probes, "run_command", echo)
    probe = {"exec": {"command": ["$(FILE)", "[$(POD)]", "$(OTHER)"]}}
    env = [{"name": "FILE", "value": "/f"}, {"name": "POD", "valueFrom": {"fieldRef": {}}}]
    container, runner = {"env": env}, HandlerRunner(None, None)
    assert await runner.run(probe, container, "", "", 1, is_probe=True) == "/f [] $(OTHER)"
    assert await runner.run(probe, container, "", "", 1) == "$(FILE) [$(POD)] $(OTHER)"
