"""Nodes join a manager over TLS on loopback, renew their certificates, and are turned away."""

from __future__ import annotations

import asyncio
import hashlib
import socket
import ssl
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from aiohttp import web

from labkit.base.errors import Forbidden, InvalidParameter, NotFound, Unauthorized, Unavailable
from labkit.cluster.control import View
from labkit.cluster.swarm.join_tokens import read_token
from labkit.cluster.swarm.objects import Cluster, Node
from labkit.daemon.http.tls import tls_context
from labkit.daemon.swarm.ca import root_rotation
from labkit.daemon.swarm.ca.certificates import NodeIdentity, member_of, renewal_at
from labkit.daemon.swarm.ca.client import join, renew, renew_expired
from labkit.daemon.swarm.ca.connection import address_of, manager_session, request_manager
from labkit.daemon.swarm.ca.identity import NodeDisk, credentials
from labkit.daemon.swarm.ca.listener import ManagerAddress, ManagerPort
from labkit.daemon.swarm.ca.server import build_join_app
from labkit.daemon.swarm.ca.signer import Signer, new_root, new_tokens

pytestmark = pytest.mark.long


class Objects:
    """A swarm's objects without a store."""

    def __init__(self):
        self.view = View()
        self.now = time.time
        self.view.put("clusters/c1", Cluster("c1", {}, **new_root(self.now())), 1)
        self.unheard = []
        """What the other managers have decided and this one has not heard of."""

    async def agree(self):
        while self.unheard:
            self.view.put(*self.unheard.pop(0))

    async def change(self, writes):
        for write in writes:
            stored = self.view.get(write.key)
            if (stored.revision if stored else 0) != write.based_on:
                return False
            self.view.put(write.key, write.value, self.view.revision + 1)
        return True

    def cluster(self):
        return self.view.value("clusters/c1")


def socket_of(family=socket.AF_INET):
    return socket.socket(family, socket.SOCK_STREAM)


class Manager:
    async def open(self):
        self.objects = Objects()
        self.signer = Signer(self.objects, self.objects.agree)
        self.own = credentials(*self.signer.own(NodeIdentity("c1", "m1", "manager")))
        self.port = ManagerPort(self.own)
        self.runner = web.AppRunner(build_join_app(self.signer, None), shutdown_timeout=0.1)
        await self.runner.setup()
        self.port.http = self.runner.server
        manager_address = ManagerAddress("127.0.0.1", socket_of, lambda: self.own, self.port, 0)
        server = await manager_address.listen(asyncio.Protocol)
        self.number = server.sockets[0].getsockname()[1]
        self.address = f"127.0.0.1:{self.number}"
        return self

    def token(self, role="Worker"):
        return self.objects.cluster().tokens[role]

    async def close(self):
        self.port.close()
        await self.runner.cleanup()


@pytest.fixture
async def manager():
    opened = await Manager().open()
    yield opened
    await opened.close()


async def test_a_node_joins_in_the_role_of_its_token(manager, tmp_path):
    for role in ("worker", "manager"):
        wishes = {"availability": "drain"}
        joined = await join([manager.address], manager.token(role.title()), socket_of, wishes)
        member = joined.credentials.member
        assert member[::2] == ("c1", role)
        node = manager.objects.view.value(f"nodes/{member.node_id}")
        assert node.spec == {"Role": role, "Availability": "drain"}
        assert node.address == "127.0.0.1"
        disk = NodeDisk(tmp_path / role)
        assert disk.credentials() is None
        disk.keep(joined.credentials)
        assert disk.credentials() == joined.credentials
        key = tmp_path / role / "certificates" / "swarm-node.key"
        assert key.stat().st_mode & 0o777 == 0o600


async def test_a_certificate_is_renewed_for_the_role_that_the_node_shall_have(manager):
    joined = await join([manager.address], manager.token(), socket_of, {})
    node_credentials = joined.credentials
    actual_node = manager.objects.view.get(f"nodes/{node_credentials.member.node_id}")
    node = replace(actual_node.value, spec={**actual_node.value.spec, "Role": "manager"})
    manager.objects.unheard.append((actual_node.key, node, actual_node.revision + 1))
    renewed_again = (await renew(node_credentials, manager.address, socket_of)).credentials
    assert renewed_again.member == node_credentials.member._replace(role="manager")
    assert renewed_again.issued.key != node_credentials.issued.key
    manager.objects.view.delete(actual_node.key, actual_node.revision + 2)
    with pytest.raises(NotFound, match="is not part of this swarm"):
        await renew(renewed_again, manager.address, socket_of)


async def test_the_root_ca_rotates_without_interrupting_sessions(manager):
    """Whoever knows the old root only and whoever has the new certificate get on."""
    objects = manager.objects

    def keep(root_ca):
        objects.view.put("clusters/c1", replace(objects.cluster(), root_ca=root_ca), 50)

    def certified(*names):
        return [
            Node(
                "n",
                {},
                {"TLSInfo": root_rotation.tls_info(name.root.decode(), name.issued[0].decode())},
            )
            for name in names
        ]

    late = (await join([manager.address], manager.token(), socket_of, {})).credentials
    early = (await join([manager.address], manager.token(), socket_of, {})).credentials
    keep(root_rotation.start_rotation(objects.cluster().root_ca, time.time()))
    early = (await renew(early, manager.address, socket_of)).credentials
    assert early.root.count(b"BEGIN CERTIFICATE") == 2
    assert not root_rotation.is_rotation_complete(objects.cluster().root_ca, certified(early, late))
    # The manager is certified anew as well; who has not heard of it still believes it.
    manager.port.renew(credentials(*manager.signer.own(NodeIdentity("c1", "m1", "manager"))))
    late = (await renew(late, manager.address, socket_of)).credentials
    assert root_rotation.is_rotation_complete(objects.cluster().root_ca, certified(early, late))
    keep(root_rotation.finish_rotation(objects.cluster().root_ca))
    last = (await renew(late, manager.address, socket_of)).credentials
    assert last.root.count(b"BEGIN CERTIFICATE") == 1
    assert last.root not in (manager.own.root, late.root)
    assert await renew(last, manager.address, socket_of)


async def test_certificates_are_renewed_after_a_long_suspend(manager):
    """All certificates have run out; a majority of the managers is needed to renew any."""
    joined = await join([manager.address], manager.token("Manager"), socket_of, {})
    awake, manager.objects.now = time.time, lambda: time.time() - 100 * 24 * 3600
    late = (await renew(joined.credentials, manager.address, socket_of)).credentials
    node_credentials = credentials(*manager.signer.own(NodeIdentity("c1", "m1", "manager")))
    manager.objects.now = awake
    assert late.has_ended
    assert node_credentials.has_ended
    with pytest.raises(Unavailable):
        await renew(late, manager.address, socket_of)
    # From the lab itself it gets a new one all the same.
    renewed_again = await renew_expired(
        late, lambda body: asyncio.to_thread(manager.signer.revive, late.member.node_id, body)
    )
    assert not renewed_again.credentials.has_ended

    port = ManagerPort(node_credentials)
    port.http = port.frames = asyncio.Protocol
    server = await ManagerAddress("127.0.0.1", socket_of, lambda: node_credentials, port, 0).listen(
        port.frames
    )
    number = server.sockets[0].getsockname()[1]
    way = ManagerAddress("127.0.0.1", socket_of, lambda: late, None, number)
    transport, _ = await way.connect(asyncio.Protocol)
    transport.abort()
    strict = ManagerAddress("127.0.0.1", socket_of, lambda: renewed_again.credentials, None, number)
    with pytest.raises(ssl.SSLCertVerificationError):
        await strict.connect(asyncio.Protocol)
    port.close()


async def test_a_wrong_token_is_refused(manager):
    cluster = manager.objects.cluster()
    digest = read_token(manager.token()).root
    old = manager.token()
    tokens = new_tokens(digest, cluster.tokens, ["Worker"])
    assert tokens["Manager"] == cluster.tokens["Manager"]
    manager.objects.view.put("clusters/c1", replace(cluster, tokens=tokens), 9)
    with pytest.raises(Forbidden, match="A valid join token is necessary to join this cluster"):
        await join([manager.address], old, socket_of, {})
    other = new_root(time.time())["tokens"]["Worker"]
    with pytest.raises(InvalidParameter, match=r"remote CA does not match fingerprint\. Expected"):
        await join([manager.address], other, socket_of, {})
    with pytest.raises(InvalidParameter, match="invalid join token"):
        await join([manager.address], "SWMTKN-1-abc", socket_of, {})
    assert not list(manager.objects.view.every("nodes"))


async def test_an_unreachable_address_is_named(manager):
    with socket_of() as taken:
        taken.bind(("127.0.0.1", 0))  # bound, and not listening
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        with pytest.raises(Unavailable, match=f"dial tcp {address}: connect: connection refused"):
            await join([address], manager.token(), socket_of, {})
        # With one that answers beside it, all is well.
        assert await join([address, manager.address], manager.token(), socket_of, {})


async def test_without_a_certificate_there_is_no_renewal(manager):
    context = tls_context(None, manager.own.root)
    async with manager_session(manager.address, socket_of, context) as session:
        with pytest.raises(Unauthorized):
            await request_manager(session, manager.address, "POST", "/renew", {})


class Frames(asyncio.Protocol):
    """Says what it hears."""

    def __init__(self):
        self.heard = asyncio.get_running_loop().create_future()
        self.lost = asyncio.get_running_loop().create_future()

    def data_received(self, data):
        self.heard.set_result(data)

    def connection_lost(self, error):
        self.lost.set_result(error)


async def test_only_managers_send_frames(manager):
    served = Frames()
    manager.port.frames = lambda: served
    worker = (await join([manager.address], manager.token(), socket_of, {})).credentials
    manager_address = ManagerAddress("127.0.0.1", socket_of, lambda: worker, None, manager.number)
    transport, caller = await manager_address.connect(Frames)
    transport.write(b"\0\0\0\1x")
    await asyncio.wait_for(caller.lost, 5)
    assert not served.heard.done()
    other = (await join([manager.address], manager.token("Manager"), socket_of, {})).credentials
    manager_address = ManagerAddress("127.0.0.1", socket_of, lambda: other, None, manager.number)
    transport, _ = await manager_address.connect(Frames)
    transport.write(b"\0\0\0\1x")
    assert await asyncio.wait_for(served.heard, 5) == b"\0\0\0\1x"
    transport.close()


async def test_a_manager_shows_its_new_certificate_at_once(manager):
    before = manager.own
    manager.own = credentials(*manager.signer.own(before.member))
    manager.port.renew(manager.own)
    context = tls_context(None, manager.own.root)
    _, writer = await asyncio.open_connection(
        "127.0.0.1", manager.number, ssl=context, server_hostname="swarm-manager"
    )
    certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.close()
    pem = manager.own.issued.certificate
    assert certificate == ssl.PEM_cert_to_DER_cert(pem.decode())


def test_a_node_s_certificate_says_what_docker_s_does():
    objects = Objects()
    signer = Signer(objects, objects.agree)
    issued, root = signer.own(NodeIdentity("c1", "n1", "manager"))
    member, identity = member_of(issued.certificate)
    assert member == ("c1", "n1", "manager")
    assert identity.names == ("swarm-manager", "n1", "swarm-ca")
    assert identity.issuer == "swarm-ca"
    assert identity.ends - identity.begins == timedelta(days=90, hours=1)
    assert read_token(signer._cluster()[0].tokens["Worker"]).root == (
        hashlib.sha256(root).hexdigest()
    )
    now = datetime.now(UTC)
    assert now + timedelta(days=44) < renewal_at(identity, 0) < renewal_at(identity, 1)
    assert renewal_at(identity, 1) < now + timedelta(days=73)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("192.168.99.101:2377", ("192.168.99.101", 2377)),
        ("10.0.0.1", ("10.0.0.1", 2377)),
        ("[fd00::1]:4000", ("fd00::1", 4000)),
        ("fd00::1", ("fd00::1", 2377)),
    ],
)
def test_manager_addresses_are_parsed_with_default_port_2377(text, expected):
    assert address_of(text) == expected


@pytest.mark.parametrize("text", ["", ":2377", "host:port", "10.0.0.1:99999"])
def test_invalid_manager_addresses_are_refused(text):
    with pytest.raises(InvalidParameter, match="is no manager's address"):
        address_of(text)
