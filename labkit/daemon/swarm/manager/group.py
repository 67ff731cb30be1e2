"""All managers of a swarm: starting, stopping, promotion and demotion.

Node exits are detected here. labkitd sends everything else to the `.control` socket:

GET /managers: list the managers and whether each is up
GET /nodes: the leader's state of each node, for `labkit swarm status`
GET /history?after=REVISION: changes for the cluster view
POST /managers/NODE: start a manager on a node with a manager certificate
POST /managers/NODE/renewed: reload the node's certificate
POST /certificates: reissue an expired certificate
POST /managers/NODE/alone: force a new cluster with only this manager
DELETE /managers/NODE: stop the manager of a node that has left
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import Conflict, LabkitError, NotFound, Unavailable
from labkit.base.tasks import supervise
from labkit.cluster.control import Update, Write
from labkit.cluster.swarm.objects import Cluster, Node
from labkit.cluster.swarm.tasks import cluster_of
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.controlplane.members.admin import member_admin_route
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, build_app, delete, get, post
from labkit.daemon.swarm.ca.autolock import lock_of, wait_for_key
from labkit.daemon.swarm.ca.root_rotation import finish_rotation, is_rotation_complete
from labkit.daemon.swarm.ca.signer import new_tokens
from labkit.daemon.swarm.dispatcher import HeartbeatAges
from labkit.daemon.swarm.manager.history import history
from labkit.daemon.swarm.manager.instance import ManagerInstance
from labkit.daemon.swarm.manager.listeners import ManagerListeners

if TYPE_CHECKING:
    from labkit.daemon.controlplane.context import Context
    from labkit.daemon.controlplane.members.group import Members
    from labkit.daemon.controlplane.node_host import NodeHost


_LOG = logging.getLogger("labkit.swarm")
_RETRY_DELAY_S = 0.5
_WORKER = {"role": "worker", "member": 0, "manager_address": ""}


class Managers:
    """The managers that run in this process."""

    def __init__(
        self, context: Context, members: Members, places: ManagerListeners, unlock_key: str = ""
    ) -> None:
        """Create the group; `unlock_key` is the key that opened the store."""
        self._context = context
        self._members = members
        self._places = places
        self._running: dict[str, ManagerInstance] = {}
        self._watching: dict[str, asyncio.Task[None]] = {}
        self._locked: dict[str, asyncio.Task[None]] = {}
        """The restarted managers that wait for the unlock key."""
        self._last_keys: dict[str, str] = {}
        """The unlock key that each manager had received when it stopped."""
        self._membership_lock = asyncio.Lock()
        self._dirty = asyncio.Event()
        self._unlock_key = unlock_key
        self._reconciler: asyncio.Task[None] | None = None

    async def open(self) -> None:
        """Start the managers whose nodes are running, and serve labkitd."""
        for member in list(self._members.members.values()):
            if member.up:
                await self._serve(member.name)
        for node in self._members.held:
            self._lock(node, self._unlock_key)
        routes = [*ROUTES, member_admin_route(self._members)]
        app = build_app(self, routes)
        await self._context.listen(CONTROL, app)
        self._reconciler = supervise("manager roles", self._reconcile_loop)

    async def close(self) -> None:
        """Stop all managers."""
        work = [
            *self._watching.values(),
            *self._locked.values(),
            *([self._reconciler] if self._reconciler else []),
        ]
        for task in work:
            task.cancel()
        await asyncio.gather(*work, return_exceptions=True)
        await asyncio.gather(*(managing.close() for managing in self._running.values()))

    @property
    def runs(self) -> bool:
        """Return whether any manager is running."""
        return bool(self._current())

    def _current(self) -> list[ManagerInstance]:
        """Return the running managers that have not been removed."""
        names = self._members.names.values()
        return [managing for node, managing in self._running.items() if node in names]

    def any(self) -> ManagerInstance:
        """Return the leader, or else any running manager. Raises Unavailable."""
        leader = self._members.leader()
        if leader is not None and leader.name in self._running:
            return self._running[leader.name]
        for managing in self._current():
            return managing
        raise Unavailable("no manager of this swarm runs")

    def up(self) -> dict[str, bool]:
        """Return whether each manager is up, by node name."""
        return {member.name: member.up for member in self._members.everyone.values()}

    def node_states(self) -> dict[str, str]:
        """Return the leader's state of each node, by hostname; nothing without a leader."""
        if not self.runs or self._members.leader() is None:
            return {}
        # A host that has left and joined again has several records.
        records = sorted(self.any().swarm.view.every("nodes"), key=lambda stored: stored.created)
        return {stored.value.hostname: stored.value.state for stored in records}

    def history(self, after: int | None) -> dict[str, Any]:
        """Return the recent history from one manager, even without a quorum. Raises Unavailable."""
        managing, leader = self.any(), self._members.leader()
        nodes = [stored.value for stored in managing.swarm.view.every("nodes")]
        leading = [node.id for node in nodes if leader and node.member == leader.number]
        running = {member.number for member in self._members.members.values() if member.up}
        if leader is not None:
            running = {n for n in running if leader.reachability_of(n) != "unreachable"}
        return {
            **history(self._members.named(managing.node).keyspace, -1 if after is None else after),
            "cluster": managing.own.cluster_id,
            "now": managing.swarm.now(),
            "leader": next(iter(leading), ""),
            "lost": [node.id for node in nodes if node.member and node.member not in running],
        }

    # -- start and stop --------------------------------------------------

    async def begin(self, node: str) -> None:
        """Start a manager on a new or returning node, unless one is running.

        With autolock, a returning manager first waits for `docker swarm unlock`.
        """
        if node in self._locked:
            return
        key = self._last_keys.get(node, self._unlock_key)
        if key and node not in self._running and node in self._members.names.values():
            node_id = self._places.credentials(node).member.node_id
            self._check_role(node_id)
            if self._member_belongs_to(node, node_id):
                self._lock(node, key)
                return
        await self._start(node)

    def _lock(self, node: str, key: str) -> None:
        self._locked[node] = asyncio.create_task(self._start_once_unlocked(node, key))

    async def _start_once_unlocked(self, node: str, key: str) -> None:
        try:
            await wait_for_key(self._context, self._members.folder, [node], expected=key)
        finally:
            del self._locked[node]
        try:
            await self._start(node)
        except LabkitError as error:
            _LOG.error("cannot start the unlocked manager on %s: %s", node, error)

    async def _start(self, node: str) -> None:
        async with self._membership_lock:
            if node not in self._running:
                identity = self._places.credentials(node).member
                if identity.role != "manager":
                    raise Conflict(f"node {node} has no manager's certificate")
                self._check_role(identity.node_id)
                if node in self._members.names.values() and not self._member_belongs_to(
                    node, identity.node_id
                ):
                    await self._members.drop(node)  # it left and rejoined with a new ID
                if node not in self._members.names.values():
                    await self._members.add(node)
                member = self._members.named(node)
                if not member.up:
                    await self._members.start_member(member)
                if member.failure is not None:
                    raise member.failure
                if self._members.leader() is None:
                    await self._members.elect()
                await self._serve(node)
        await self._register_manager(node)

    def _check_role(self, node_id: str) -> None:
        """Raise NotFound if the node has been demoted, or has joined through a removed manager."""
        if not self.runs:
            return
        key = f"nodes/{node_id}"
        node: Node | None = self.any().swarm.view.value(key)
        if node is not None and node.spec.get("Role") != "manager":
            raise NotFound(f"node {node_id} is a worker of this swarm")
        if node is None and self._members.removed:
            raise NotFound(
                "cannot add a manager to the managers that --force-new-cluster has left behind",
                hint="join through the manager of the new cluster",
            )

    def _member_belongs_to(self, node: str, node_id: str) -> bool:
        """Return whether the store member on a node belongs to this node ID, as far as is known."""
        if not self.runs:
            return True  # no other manager is running to check against
        number = self._members.named(node).number
        nodes = (stored.value for stored in self.any().swarm.view.every("nodes"))
        return all(record.id == node_id for record in nodes if record.member == number)

    async def _serve(self, node: str) -> None:
        identity = self._places.credentials(node).member
        site, ages = self._places.site(node), HeartbeatAges(self._context.here_s)
        managing = ManagerInstance(self._context, self._members, node, identity, ages, site)
        self._running[node] = managing
        await managing.open(site.port if site is not None else None)
        managing.swarm.follow(self._changed)
        if site is not None:
            self._watching[node] = asyncio.create_task(self._watch(node, site.host))

    async def _register_manager(self, node: str) -> None:
        """Store a node's manager role, member ID and address."""
        managing, number = self._running[node], self._members.named(node).number
        address = self._places.address(node)
        fields = {"role": "manager", "member": number, "manager_address": address}
        await managing.change(f"nodes/{managing.own.node_id}", fields)

    async def _watch(self, node: str, host: NodeHost) -> None:
        """Stop a manager when its node stops, or when it learns that it was removed."""
        stopped = asyncio.create_task(host.ended())
        expelled = asyncio.create_task(self._members.named(node).expelled.wait())
        try:
            await asyncio.wait((stopped, expelled), return_when=asyncio.FIRST_COMPLETED)
            reason = "stopped" if stopped.done() else "was removed from the managers"
        finally:
            stopped.cancel()
            expelled.cancel()
            await asyncio.gather(stopped, expelled, return_exceptions=True)
        _LOG.warning("node %s %s, stopping its manager", node, reason)
        del self._watching[node]
        await self.end(node)

    async def end(self, node: str) -> None:
        """Stop a node's manager at once. It remains a member of the store."""
        async with self._membership_lock:
            await self._end(node)

    async def _end(self, node: str) -> None:
        if (waiting := self._locked.get(node)) is not None:
            waiting.cancel()
            await asyncio.gather(waiting, return_exceptions=True)
            self._locked.pop(node, None)
        task = self._watching.pop(node, None)
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        for member in self._members.everyone.values():
            if member.name == node:
                member.crash()
        self._places.leave(node)
        managing = self._running.pop(node, None)
        if managing is not None:
            if (cluster := cluster_of(managing.swarm.view)) is not None:
                self._last_keys[node] = cluster.unlock_key
            await managing.close()
        if any(member.name == node for member in self._members.removed.values()):
            await self._members.discard(node)

    async def _end_if_discarded(self, node: str) -> None:
        """Stop a removed manager, unless its member runs on until a peer tells it."""
        if node not in self.up():
            await self._end(node)

    def renewed(self, node: str) -> None:
        """Reload a node's certificate."""
        self._places.renewed(node)

    async def force_new_cluster(self, node: str) -> None:
        """Make this manager the only one, with its own state (`--force-new-cluster`).

        The other managers run on until they reach this one, and then become workers.
        """
        async with self._membership_lock:
            if node not in self._running:
                raise Unavailable(f"no manager runs on {node}")
            others = [name for name in self._members.names.values() if name != node]
            await self._members.alone(node)
            for name in others:
                await self._end_if_discarded(name)
        managing = self._running[node]
        view = managing.swarm.view
        await managing.catch_up()
        for stored in list(view.every("clusters")):
            # This manager's revision may be behind what agents have seen. A new generation makes
            # them accept its assignment sets all the same.
            generation = stored.value.generation + 1
            await managing.change(stored.key, {"generation": generation})
        for stored in list(view.every("nodes")):
            other: Node = stored.value
            if other.role == "manager" and other.id != managing.own.node_id:
                spec = {**other.spec, "Role": "worker"}
                await managing.change(stored.key, {"spec": spec, **_WORKER})

    # -- autolock, CA rotation and demotion ----------------------------------------

    def _changed(self, update: Update) -> None:
        if update.key.startswith(("nodes/", "clusters/")):
            self._dirty.set()

    async def _reconcile_loop(self) -> None:
        while True:
            await self._dirty.wait()
            self._dirty.clear()
            if not self.runs:
                continue
            try:
                await self._sync_unlock_key()
                self._sync_snapshot_interval()
                await self._finish_root_rotation()
                for node in self._demoted():
                    await self._demote(node)
            except LabkitError as error:
                _LOG.warning("cannot apply a demotion or autolock change, will retry: %s", error)
                await asyncio.sleep(_RETRY_DELAY_S)
                self._dirty.set()
            except Exception:
                self._dirty.set()  # the restart repeats this round
                raise

    async def _sync_unlock_key(self) -> None:
        """Lock the store with the unlock key in the Cluster record."""
        cluster = cluster_of(self.any().swarm.view)
        if cluster is not None and cluster.unlock_key != self._unlock_key:
            await self._members.set_unlock_key(lock_of(cluster.unlock_key))
            self._unlock_key = cluster.unlock_key

    def _sync_snapshot_interval(self) -> None:
        cluster = cluster_of(self.any().swarm.view)
        if cluster is not None:
            self._members.set_snapshot_interval(cluster.spec["Raft"]["SnapshotInterval"])

    async def _finish_root_rotation(self) -> None:
        """Drop the old root CA once every node has a certificate from the new one."""
        if self._members.leader() is None:
            return
        managing = self.any()
        stored = next(iter(managing.swarm.view.every("clusters")), None)
        if stored is None or not stored.value.root_ca.get("Rotation"):
            return
        cluster: Cluster = stored.value
        nodes = [stored.value for stored in managing.swarm.view.every("nodes")]
        if await asyncio.to_thread(is_rotation_complete, cluster.root_ca, nodes):
            root_ca = finish_rotation(cluster.root_ca)
            # A join token holds the root's digest, so a new root needs new tokens.
            tokens = new_tokens(hashlib.sha256(root_ca["Cert"].encode()).hexdigest())
            now = managing.swarm.now()
            new = replace(cluster, root_ca=root_ca, tokens=tokens, updated_at=now)
            if await managing.swarm.change([Write(stored.key, new, stored.revision)]):
                _LOG.info("the swarm has a new root certificate")

    def _demoted(self) -> list[Node]:
        if self._members.leader() is None:
            return []
        nodes = [stored.value for stored in self.any().swarm.view.every("nodes")]
        return [
            node for node in nodes if node.role == "manager" and node.spec.get("Role") == "worker"
        ]

    async def _demote(self, node: Node) -> None:
        """Remove a manager from Raft first, then record it as a worker."""
        async with self._membership_lock:
            name = self._members.names.get(node.member)
            if name is not None:
                await self._members.drop(name)
                await self._end_if_discarded(name)
        await self.any().change(f"nodes/{node.id}", _WORKER)


async def _list(call: Call[Managers]) -> web.Response:
    return json_response(call.state.up())


async def _node_states(call: Call[Managers]) -> web.Response:
    return json_response(call.state.node_states())


async def _history(call: Call[Managers]) -> web.Response:
    return json_response(call.state.history(call.integer("after")))


async def _alone(call: Call[Managers]) -> web.Response:
    await run_shielded(call.state.force_new_cluster(call.params["node"]))
    return json_response({})


async def _begin(call: Call[Managers]) -> web.Response:
    await run_shielded(call.state.begin(call.params["node"]))
    return json_response({})


async def _renewed(call: Call[Managers]) -> web.Response:
    call.state.renewed(call.params["node"])
    return json_response({})


async def _certify(call: Call[Managers]) -> web.Response:
    body = await call.body()
    signer = call.state.any().signer
    return json_response(await asyncio.to_thread(signer.revive, str(body.get("node_id")), body))


async def _leave(call: Call[Managers]) -> web.Response:
    await run_shielded(call.state.end(call.params["node"]))
    return json_response({})


ROUTES: tuple[Route, ...] = (
    get("/managers", _list),
    get("/nodes", _node_states),
    get("/history", _history),
    post("/managers/{node}/alone", _alone),
    post("/managers/{node}", _begin),
    post("/managers/{node}/renewed", _renewed),
    delete("/managers/{node}", _leave),
    post("/certificates", _certify),
)
