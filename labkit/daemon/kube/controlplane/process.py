"""The control process of a Kubernetes cluster: the store, the API server and the controllers.

`ControlProcesses.start` runs `serve` from this module. LABKIT_RUN/kubeconfig then points kubectl at
the API on the machine's loopback, with TLS. LABKIT_RUN/kube/api.sock serves the same API to
labkitd, as the cluster's administrator.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import shutil
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from aiohttp import web

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.network.host_socket import MachineSocket
from labkit.base.tasks import supervise
from labkit.daemon.common.request_usage import count_usage, report_usage
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.local_store import LocalStore
from labkit.daemon.controlplane.members.keys import read_key, write_key
from labkit.daemon.http.routing import make_runner
from labkit.daemon.http.tls import Subject
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.credentials import ADMIN, Credentials, kubeconfig, write_private
from labkit.daemon.kube.controlplane.control_api import ControlApi
from labkit.daemon.kube.controlplane.topology import (
    ControlPlane,
    HaControlPlane,
    SingleControlPlane,
)

_LOG = logging.getLogger("labkit.kube")
_SHUTDOWN_TIMEOUT_S = 0.5
MANAGER = "api"
"""The name of the socket on which labkitd reaches this process's API."""


async def serve(context: Context) -> None:
    """Run the cluster until cancelled.

    The option `control_planes` holds the control-plane nodes' addresses, if there are several.
    """
    async with contextlib.AsyncExitStack() as stack:
        credentials = await asyncio.to_thread(Credentials, context.home)
        planes = await _open_control_plane(stack, context, credentials)

        async def certify(node: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
            await planes.reach(node, body)
            subject = Subject(f"system:node:{node}", ("system:nodes",))
            issued = await asyncio.to_thread(credentials.issue, subject)
            return {
                "certificate": issued.certificate.decode(),
                "key": issued.key.decode(),
                "authority": credentials.authority.certificate.decode(),
            }

        port = await _listen(stack, planes.app(), credentials, context.home)
        stack.callback(supervise("report requests", lambda: report_usage(context.paths)).cancel)
        await context.listen(MANAGER, planes.app())
        await context.listen("kubelets", ControlApi(lambda: planes.any().cluster, certify).app())
        text = kubeconfig(
            f"https://127.0.0.1:{port}",
            credentials.authority.certificate,
            credentials.issue(ADMIN),
        )
        write_private(context.paths.kubeconfig, text)
        stack.callback(context.paths.kubeconfig.unlink, missing_ok=True)
        _LOG.info("the API server listens on port %d", port)
        context.ready()
        await planes.run()


async def _open_control_plane(
    stack: contextlib.AsyncExitStack, context: Context, credentials: Credentials
) -> ControlPlane:
    addresses = context.options.get("control_planes") or {}
    store_dir = context.home / "store"
    if len(addresses) > 1:
        state = None
        if store_dir.exists():  # the cluster had a single API server until now
            async with await _open_local_store(context.home) as store:
                state = store.capture()
        planes = HaControlPlane(context, credentials, addresses, state)
        await stack.enter_async_context(planes)
        # Only now that the members have the state on their disks may the old store go.
        await asyncio.to_thread(shutil.rmtree, store_dir, ignore_errors=True)
        return planes
    store = await stack.enter_async_context(await _open_local_store(context.home))
    cluster = await Cluster.open(store)
    stack.push_async_callback(cluster.close)
    return SingleControlPlane(context, cluster, credentials)


async def _open_local_store(home: Path) -> LocalStore:
    """Open the store of a cluster with a single API server."""
    cipher = await asyncio.to_thread(_cipher, home / "store.key")
    return LocalStore(home / "store", cipher=cipher)


def _cipher(file: Path) -> AesGcm:
    """Return the cipher that encrypts the store at rest, so no Secret is on disk in plain text."""
    key = read_key(file, None)
    if key is None:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        key = AesGcm.new_key()
        write_key(file, key, None)
    return AesGcm(key)


async def _listen(
    stack: contextlib.AsyncExitStack, app: web.Application, credentials: Credentials, home: Path
) -> int:
    """Serve on loopback, on the previous port if it is free, and return the port."""
    count_usage(app)
    runner = make_runner(app, farewell_s=_SHUTDOWN_TIMEOUT_S, tcp_keepalive=True)
    await runner.setup()
    stack.push_async_callback(runner.cleanup)
    listener = bind_api_port(home)
    await web.SockSite(runner, listener, ssl_context=credentials.server()).start()
    return int(listener.getsockname()[1])


def bind_api_port(home: Path) -> socket.socket:
    """Bind a socket on the machine's loopback, to the cluster's previous port if that is free."""
    port_file = home / "port.json"
    previous_port = 0
    with contextlib.suppress(OSError, ValueError):
        previous_port = int(json.loads(port_file.read_text()))
    listener = _bind_loopback(previous_port)
    write_private(port_file, json.dumps(listener.getsockname()[1]))
    return listener


def _bind_loopback(port: int) -> socket.socket:
    for candidate in (port, 0):
        listener = MachineSocket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", candidate))
            return listener
        except OSError:
            listener.close()
            if not candidate:
                raise
    raise AssertionError
