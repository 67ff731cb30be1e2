"""The kubelet's HTTPS client against a server on the loopback interface.

The server stands for both API servers; the certificate requests show which one the client chose.
"""

import socket
from datetime import UTC, datetime, timedelta

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from labkit.base.errors import NotFound, Unavailable
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject, tls_context
from labkit.daemon.kube.kubelet import api_client
from labkit.daemon.kube.kubelet.api_client import HttpsKubeletClient, with_keepalive


class ControlPlane:
    def __init__(self):
        self.authority = Authority.create("cluster", datetime.now(UTC))
        self.chosen, self.sockets = [], []
        self.status, self.body = 200, b"{}"

    def issue(self, name, **options):
        return self.authority.issue(Subject(name), datetime.now(UTC), timedelta(days=1), **options)

    async def ask(self, _service, _method, _path, body):
        self.chosen.append(body["door"])
        pair = self.issue("system:node:own")
        fields = {**pair._asdict(), "authority": self.authority.certificate}
        return {name: pem.decode() for name, pem in fields.items()}

    def make_socket(self):
        self.sockets.append(socket.socket())
        return self.sockets[-1]

    async def respond(self, _request):
        return web.Response(status=self.status, body=self.body)


@pytest.fixture
def plane():
    return ControlPlane()


@pytest.fixture
async def client(plane, monkeypatch):
    app = web.Application()
    app.router.add_post("/nodes/own/alive", plane.respond)
    app.router.add_get("/nodes/own/set", plane.respond)
    server = TestServer(app)
    pair = plane.issue("server", names=[server.host])
    await server.start_server(ssl=tls_context(pair, plane.authority.certificate, server=True))
    monkeypatch.setattr(api_client, "_PORT", server.port)
    planes = [("other", server.host), ("own", server.host)]
    client = HttpsKubeletClient(plane, "own", planes, plane.make_socket)
    yield client
    await client.close()
    await server.close()


async def test_requests_share_one_connection_to_the_nodes_own_server(client, plane):
    plane.body = b'{"known": true}'
    assert [await client.ask("/alive", {}) for _ in range(2)] == [{"known": True}] * 2
    assert (plane.chosen, len(plane.sockets)) == (["own"], 1)


async def test_a_refusal_is_raised_and_keeps_the_server(client, plane):
    plane.status, plane.body = 404, b'{"message": "no such node"}'
    for _ in range(2):
        with pytest.raises(NotFound, match="no such node"):
            await client.ask("/alive", {})
    assert plane.chosen == ["own"]


async def test_a_server_error_leads_to_the_next_server(client, plane):
    plane.status = 503
    with pytest.raises(Unavailable, match="status 503"):
        await client.ask("/alive", {})
    plane.status = 200
    assert await client.ask("/alive", {}) == {}
    assert plane.chosen == ["own", "other"]


async def test_a_watch_yields_one_update_for_each_line(client, plane):
    plane.body = b'{"revision": 1}\n{"revision": 2}\n{"incomplete'
    assert [update["revision"] async for update in client.watch_node()] == [1, 2]


async def test_a_refused_watch_is_an_outage(client, plane):
    plane.status = 403
    with pytest.raises(Unavailable, match="status 403"):
        await anext(client.watch_node())


def test_a_connection_to_a_lost_peer_fails_within_seconds():
    with with_keepalive(socket.socket()) as sock:
        idle_s, interval_s, count, timeout_ms = (
            sock.getsockopt(socket.IPPROTO_TCP, getattr(socket, f"TCP_{name}"))
            for name in ("KEEPIDLE", "KEEPINTVL", "KEEPCNT", "USER_TIMEOUT")
        )
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    assert idle_s + interval_s * count < 10
    assert 0 < timeout_ms < 10_000
