"""The control plane of a cluster: its API servers, their store and the controllers.

`SingleControlPlane` is one API server with a local store. `HaControlPlane` runs a member of a
replicated store and an API server on each control-plane node; the controllers and the scheduler run
where their leases are held. A server without quorum responds as it would with etcd.

kubectl connects to the machine's loopback, which belongs to no node. So that this address outlives
every node, a built-in load balancer passes its requests to a running server. A virtual IP would
belong to a node, and the machine has no route into the node network.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol, Self

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.errors import StatusError, StoreTimeoutError
from labkit.base.tasks import run_supervised, supervise
from labkit.cluster.kube.apiserver.bootstrap import maintained_objects
from labkit.cluster.kube.apiserver.endpoint_reconciler import reconcile_api_endpoints
from labkit.cluster.kube.leader_election import LeaderElector
from labkit.cluster.store.state_machine import Capture
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.controlplane.members.admin import member_admin_route
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.http.routing import build_app
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.apiserver.server import kube_app
from labkit.daemon.kube.controlplane.instance import SCHEDULER, ApiServer
from labkit.daemon.kube.controlplane.leader_election import run_as_leader
from labkit.daemon.kube.controlplane.store_peers import Peers

_LOG = logging.getLogger("labkit.kube")
_STORE_TIMEOUT_S = 5.0
"""How long a request waits for a store that has no leader, as with etcd."""
_RETRY_DELAY_S = 0.2
_ANNOUNCE_INTERVAL_S = 0.5
_RECONCILE_INTERVAL_S = 5.0
_SERVER_LEASE_S = 15.0
"""The silence after which an API server leaves the Endpoints, as with a real server's lease."""
_COMPONENTS: Mapping[str, Callable[[str], bool]] = {
    "kube-controller-manager": lambda name: name != SCHEDULER,
    "kube-scheduler": lambda name: name == SCHEDULER,
}
"""For each lease, a predicate that selects the controllers its holder runs."""


class ControlPlane(Protocol):
    """The interface of the single and the highly available control plane."""

    def any(self) -> ApiServer:
        """Return a running API server. Raises StatusError."""

    def app(self) -> web.Application:
        """Build the API application for clients outside the node network."""

    async def reach(self, node: str, door: Mapping[str, Any]) -> None:
        """Make the API reachable for the kubelet of a node that has started."""

    async def run(self) -> None:
        """Run the control plane until cancelled."""


class SingleControlPlane:
    """A control plane with one API server and a local store."""

    def __init__(self, context: Context, cluster: Cluster, credentials: Credentials) -> None:
        self._server = ApiServer(context, cluster, credentials)
        self._address = ""

    def any(self) -> ApiServer:
        """Return the only API server."""
        return self._server

    def app(self) -> web.Application:
        """Build the API server's application."""
        return self._server.api.app()

    async def reach(self, node: str, door: Mapping[str, Any]) -> None:  # noqa: ARG002
        """Open the API listener on the cluster's first node and advertise its address."""
        address = self._address = str(door["address"])
        await self._server.listener.open(str(door["door"]), address)
        cluster = self._server.cluster
        await cluster.commit(reconcile_api_endpoints(cluster.view, [address]))

    async def run(self) -> None:
        """Run the controllers until cancelled."""
        try:
            await asyncio.gather(
                run_supervised("controllers", self._server.run_controllers),
                run_supervised("the Service kubernetes", self._maintain_api_service),
            )
        finally:
            await self._server.listener.close()

    async def _maintain_api_service(self) -> None:
        while True:
            await asyncio.sleep(_RECONCILE_INTERVAL_S)
            if self._address:
                await _reconcile_api_service(self._server.cluster, [self._address])


class HaControlPlane:
    """A highly available control plane on several nodes. Use it as an async context manager."""

    def __init__(
        self,
        context: Context,
        credentials: Credentials,
        addresses: Mapping[str, str],
        state: Capture | None = None,
    ) -> None:
        """Create the control plane on the nodes in `addresses` (by node name).

        `state` is the content of the local store, when a single control plane grows to several.
        """
        self._context = context
        self._credentials = credentials
        self._peers = Peers(context.paths, addresses)
        self._members = Members(
            context.home / "members",
            list(addresses),
            run=context.run,
            place_of=self._peers.of,
            clock="fast",
            state=state,
        )
        self._lock = asyncio.Lock()
        self._up: dict[str, ApiServer] = {}
        self._node_tasks: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Self:
        await self._members.open()
        app = build_app(self._members, [member_admin_route(self._members)])
        await self._context.listen(CONTROL, app)
        self._node_tasks = [
            supervise(f"control plane {node}", partial(self._supervise_node, node))
            for node in self._peers.addresses
        ]
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._node_tasks:
            task.cancel()
        await asyncio.gather(*self._node_tasks, return_exceptions=True)
        await self._members.close()
        self._peers.close()

    # -- load balancing ----------------------------------------------------------------------------

    def any(self) -> ApiServer:
        """Return a running API server, preferring the store leader's: it needs no round trip."""
        leader = self._members.leader()
        if leader is not None and leader.name in self._up:
            return self._up[leader.name]
        for server in self._up.values():
            return server
        raise StatusError("ServiceUnavailable", "no API server of this cluster is up")

    def app(self) -> web.Application:
        """Build the load balancer's application."""
        return kube_app(self._balance)

    async def _balance(self, request: web.Request) -> web.StreamResponse:
        while True:
            server = self.any()
            handler_task = asyncio.ensure_future(server.api.handle(request))
            try:
                futures: list[asyncio.Future[Any]] = [handler_task, server.gone]
                await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
                if handler_task.done():
                    return handler_task.result()
            finally:
                handler_task.cancel()
            # The server's node has stopped. A read-only request can be retried on another server.
            has_started = getattr(request.writer, "output_size", 0) > 0
            if has_started and request.transport is not None:
                # Part of a response was sent, so an error status can no longer reach the client.
                request.transport.abort()
            if has_started or request.method not in ("GET", "HEAD"):
                raise StoreTimeoutError

    # -- node lifecycle ----------------------------------------------------------------------------

    async def reach(self, node: str, door: Mapping[str, Any]) -> None:
        """Do nothing: each API server starts with its node."""

    async def _supervise_node(self, node: str) -> None:
        """Run a server on a control-plane node whenever that node is running."""
        while True:
            with contextlib.suppress(LabkitError):  # the node is down
                await self._run_on_node(node)
            await asyncio.sleep(_RETRY_DELAY_S)

    async def _run_on_node(self, node: str) -> None:
        """Serve until the node stops. Raises Unavailable if it is not running."""
        host, member = self._peers.host(node), self._members.named(node)
        tasks = [
            supervise(f"API server {node}", partial(self._keep_serving, node)),
            supervise(f"store member {node}", partial(self._keep_joined, member)),
        ]
        try:
            await host.ended()
            _LOG.warning("node %s has stopped, and so has its API server", node)
        finally:
            self._remove_server(node)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            member.crash()
            self._peers.leave(node)

    async def _keep_joined(self, member: Member) -> None:
        """Restart a store member whenever it stops, for example because the disk was full."""
        while True:
            if not member.up:
                async with self._lock:
                    await self._members.start_member(member)
                    if self._members.leader() is None:
                        await self._members.elect()
            await asyncio.sleep(_STORE_TIMEOUT_S)

    def _remove_server(self, node: str) -> None:
        server = self._up.pop(node, None)
        if server is not None:
            server.gone.set_result(None)

    async def _keep_serving(self, node: str) -> None:
        try:
            await self._serve(node)
        finally:
            self._remove_server(node)

    async def _serve(self, node: str) -> None:
        store = self._members.store(node)
        store.patience_s = _STORE_TIMEOUT_S
        cluster = None
        while cluster is None:
            try:
                cluster = await Cluster.open(store, shared=True)
            except LabkitError as error:
                _LOG.info("the API server on %s waits for the store: %s", node, error)
                await asyncio.sleep(_RETRY_DELAY_S)
        server = ApiServer(self._context, cluster, self._credentials)
        member = self._members.named(node)
        # Metrics are not in the store, and a kubelet reports to only one server.
        server.kubelets.on_usage = partial(_notify_peers, member, "usage")
        member.calls.handlers["usage"] = server.kubelets.record_usage
        try:
            await server.listener.open(node, self._peers.addresses[node])
            self._up[node] = server
            identity = f"{node}_{cluster.registry.rng.randrange(1 << 32):08x}"
            async with asyncio.TaskGroup() as group:
                advertise = partial(self._advertise, member, cluster)
                group.create_task(run_supervised(f"API server endpoints {node}", advertise))
                for name, selects in _COMPONENTS.items():
                    candidate = LeaderElector(name, identity)
                    elect = partial(
                        run_as_leader, cluster, candidate, partial(server.run_controllers, selects)
                    )
                    group.create_task(run_supervised(f"{name} {node}", elect))
        finally:
            await server.listener.close()
            await cluster.close()

    # -- the Service kubernetes --------------------------------------------------

    async def _advertise(self, member: Member, cluster: Cluster) -> None:
        """Announce this server to the others. Beside the store's leader, write the Endpoints."""
        announced_at: dict[str, float] = {}

        def on_announcement(address: str) -> None:
            announced_at[address] = time.monotonic()

        member.calls.handlers["announce"] = on_announcement
        own_address = self._peers.addresses[member.name]
        while True:
            if not member.paused:
                _notify_peers(member, "announce", own_address)
            if member.leads:
                oldest = time.monotonic() - _SERVER_LEASE_S
                others = [address for address, at in announced_at.items() if at > oldest]
                await _reconcile_api_service(cluster, [own_address, *others])
            await asyncio.sleep(_ANNOUNCE_INTERVAL_S)

    async def run(self) -> None:
        """Wait until cancelled; the servers run in their own tasks."""
        await asyncio.Event().wait()


async def _reconcile_api_service(cluster: Cluster, addresses: list[str]) -> None:
    """Point the Service `kubernetes` at the API servers, and restore it and its ServiceCIDR."""
    with contextlib.suppress(LabkitError):  # the next round repeats it
        for write in maintained_objects():
            if cluster.view.get(write.key) is None:
                await cluster.commit([write])
        if writes := reconcile_api_endpoints(cluster.view, addresses):
            await cluster.commit(writes)


def _notify_peers(member: Member, method: str, *args: Any) -> None:
    for peer in member.node.config.voters - {member.number}:
        member.calls.notify(peer, method, *args)
