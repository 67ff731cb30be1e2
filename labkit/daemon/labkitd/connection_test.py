"""The doctor's test of whether a container can download packages.

It starts a container on the default bridge, and does there what pip does: it asks the container's
name servers for PyPI, and requests a page over TLS. The sockets are opened in the container's
network namespace, so the image needs no tools and no download.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import os
import secrets
import socket
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, NotFound, Unavailable
from labkit.base.lab.package_index import ADDRESS, PYPI_SERVERS
from labkit.base.network.trust import client_context
from labkit.daemon.api.packages.server import authority_certificate
from labkit.daemon.http.call import run_shielded
from labkit.host.engine.process.package_access import machine_certificates
from labkit.host.image.registry.availability import offline_mode
from labkit.host.isolation.findings import Finding
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import query_resolvers
from labkit.host.network.namespaces import open_namespace
from labkit.host.offline.catalog import PAUSE, Catalog
from labkit.host.offline.package_index.fetcher import Fetcher
from labkit.host.offline.package_index.sources import pip_sources

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


_NAME = "packages in containers"
_SERVER, _PROJECT = PYPI_SERVERS[0], "flask"
_TIMEOUT_S = 15.0
"""Longer than the index waits for its own source."""
_FIX = (
    "connect to a network, and log in if it has a portal; behind a proxy, set https_proxy, and "
    "SSL_CERT_FILE if it has its own CA, then run: labkit down && labkit up"
)


async def examine_connection(engine: Engine) -> Finding:
    """Return whether a new container reaches PyPI, directly or through the lab's index."""
    if offline_mode():
        return Finding(_NAME, True, "not tested, because LABKIT_OFFLINE is set")
    if not engine.way_out.can_redirect:
        return Finding(_NAME, True, "not tested; without nftables, only pip has the lab's index")
    await engine.way_out.refresh(probe=True, afresh=True)
    try:
        async with _container_namespace(engine) as namespace:
            address = await _request_from(engine, namespace)
    except (LabkitError, OSError) as error:
        return Finding(_NAME, False, str(error), "pip install fails in a container", _FIX)
    if address != ADDRESS:
        return Finding(_NAME, True, f"a container reaches {_SERVER} directly")
    found = f"from the lab's index, because {engine.way_out.obstacle}"
    try:
        await asyncio.to_thread(_request_from_machine)
    except Unavailable as error:
        meaning = "only cached packages and labkit's own, such as Flask, can be installed"
        return Finding(_NAME, False, f"{found}; {error.message}", meaning, _FIX)
    return Finding(_NAME, True, found)


@contextlib.asynccontextmanager
async def _container_namespace(engine: Engine) -> AsyncIterator[int]:
    """Run a temporary container, and yield a descriptor of its network namespace."""
    async with contextlib.AsyncExitStack() as stack:
        image = await asyncio.to_thread(Catalog().build, PAUSE, engine.ports.images)
        stack.push_async_callback(_remove_unless_named, engine, image.image_id)
        name = f"labkit-doctor-{secrets.token_hex(4)}"
        await engine.containers.create({"Image": image.image_id}, name=name)
        stack.push_async_callback(engine.containers.remove, name, force=True)
        await run_shielded(engine.containers.start(name))
        shim = engine.table.find(name).shim
        if shim is None:
            raise Unavailable("the test's container exited at once")
        namespace = open_namespace(shim.init_pid)
        stack.callback(os.close, namespace)
        yield namespace


async def _remove_unless_named(engine: Engine, image_id: str) -> None:
    with contextlib.suppress(LabkitError):  # a pod or another test uses the image
        if not engine.ports.images.get(image_id).repo_tags:
            await engine.images.remove(image_id)


async def _request_from(engine: Engine, namespace: int) -> str:
    """Request a page of PyPI from a namespace; return the server's address. Raises Unavailable."""
    plumbing = engine.plumbing
    assert plumbing is not None
    resolvers = engine.way_out.update_resolvers()
    response = await query_resolvers(
        resolvers,
        wire.query(secrets.randbits(16), _SERVER),
        lambda _: plumbing.socket(namespace, socket.AF_INET, socket.SOCK_DGRAM),
    )
    addresses = []
    with contextlib.suppress(wire.DnsError):
        answers = wire.decode(response or b"").answers
        addresses = [record.text for record in answers if record.kind == wire.A]
    if not addresses:
        raise Unavailable(
            f"a container's name servers ({', '.join(resolvers)}) do not resolve {_SERVER}"
        )
    with await plumbing.socket(namespace, socket.AF_INET, socket.SOCK_STREAM) as sock:
        try:
            status = await asyncio.to_thread(_page_status, sock, addresses[0])
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"a container cannot connect to {_SERVER}: {error}") from error
    if status != 200:
        raise Unavailable(f"{_SERVER} answers a container's request for {_PROJECT} with {status}")
    return addresses[0]


def _page_status(sock: socket.socket, address: str) -> int:
    trusted = machine_certificates() + authority_certificate()
    context = client_context(cadata=trusted.decode("ascii", "ignore"))
    sock.settimeout(_TIMEOUT_S)
    sock.connect((address, 443))
    with contextlib.closing(http.client.HTTPSConnection(_SERVER, context=context)) as connection:
        connection.sock = context.wrap_socket(sock, server_hostname=_SERVER)
        connection.request("HEAD", f"/simple/{_PROJECT}/")
        return connection.getresponse().status


def _request_from_machine() -> None:
    """Ask the index's sources, whose failure its cache would hide. Raises Unavailable."""
    sources = pip_sources()
    for index in sources.indexes:
        with contextlib.suppress(NotFound):
            Fetcher().read(f"{index}/{_PROJECT}/", cert=sources.cert)
