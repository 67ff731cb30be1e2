"""One running manager: its cache of the store, its API and its port for agents.

The controllers run on the manager whose store member is the leader.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import NotFound, Unavailable
from labkit.base.tasks import supervise
from labkit.cluster.control import Update, WorkQueue, Write
from labkit.cluster.swarm import controllers
from labkit.cluster.swarm.heartbeat import heartbeat_timeout_s, mark_unknown, period_s
from labkit.cluster.swarm.templates import render
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.http.routing import make_runner
from labkit.daemon.swarm.api import build_swarm_app
from labkit.daemon.swarm.api.agents import ROUTES as AGENTS
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.ca.server import build_join_app
from labkit.daemon.swarm.ca.signer import Signer
from labkit.daemon.swarm.cache import Swarm
from labkit.daemon.swarm.dispatcher import Dispatcher, HeartbeatAges
from labkit.daemon.swarm.manager.leader_link import LeaderLink
from labkit.daemon.swarm.manager.log_broker import LogBroker
from labkit.daemon.swarm.manager.peers import StorePeers

if TYPE_CHECKING:
    from labkit.daemon.controlplane.context import Context
    from labkit.daemon.controlplane.members.group import Members
    from labkit.daemon.swarm.ca.certificates import NodeIdentity
    from labkit.daemon.swarm.ca.listener import ManagerPort
    from labkit.daemon.swarm.manager.listeners import ManagerListener


_LOG = logging.getLogger("labkit.swarm")
_SHUTDOWN_TIMEOUT_S = 0.5


class ManagerInstance:
    """One running manager. Open it once its store member is up; close it when its node stops."""

    def __init__(
        self,
        context: Context,
        members: Members,
        node: str,
        own: NodeIdentity,
        silence: HeartbeatAges,
        listener: ManagerListener | None = None,
    ) -> None:
        self.node = node
        self.own = own
        self._context = context
        self._store = members.store(node)
        self.swarm = Swarm(self._store)
        self.swarm.view.silence = silence
        self._heartbeat_ages = silence
        member = members.named(node)
        self._leader = LeaderLink(member, silence.heard)
        self._dispatcher = Dispatcher(
            self.swarm, own.cluster_id, render, silence, self._leader.send_heartbeat
        )
        self._logs = LogBroker(member, self.swarm.view, self._dispatcher, listener)
        self._peers = StorePeers(members, node, self.swarm)
        self.signer = Signer(self.swarm, self._peers.agree)
        self._agent_server: web.AppRunner | None = None
        self._leading: asyncio.Task[None] | None = None

    async def open(self, port: ManagerPort | None) -> None:
        """Serve the API on the manager's socket, and agents on its port if it has one."""
        await self.swarm.open()
        manager = Manager(
            self.own.node_id,
            self.swarm,
            self._dispatcher,
            self._peers,
            leader=self._leader,
            logs=self._logs,
        )
        await self._context.listen(self.node, build_swarm_app(manager))
        if port is not None:
            self._agent_server = make_runner(
                build_join_app(self.signer, manager, AGENTS),
                farewell_s=_SHUTDOWN_TIMEOUT_S,
                tcp_keepalive=True,
            )
            await self._agent_server.setup()
            port.http = self._agent_server.server
        self._leading = supervise(f"leadership {self.node}", self._lead)

    async def close(self) -> None:
        """Stop serving."""
        if self._leading is not None:
            await _cancel(self._leading)
        await self._context.unlisten(self.node)
        if self._agent_server is not None:
            await self._agent_server.cleanup()
        await self._dispatcher.close()
        await self.swarm.close()

    async def catch_up(self) -> None:
        """Wait until all committed writes are visible here. Raises Unavailable without a leader."""
        await self._peers.agree()

    async def change(self, key: str, fields: Mapping[str, Any]) -> None:
        """Set fields of a stored swarm object. Raises NotFound if there is none."""
        await self.swarm.loaded.wait()
        while True:
            stored = self.swarm.view.get(key)
            if stored is None:
                raise NotFound(f"{key} is not part of this swarm")
            new = replace(stored.value, **fields)
            if new == stored.value:
                return
            new = replace(new, updated_at=self.swarm.now())
            if await self.swarm.change([Write(key, new, stored.revision)]):
                return

    # -- controllers --------------------------------------------------

    async def _lead(self) -> None:
        """Run the controllers whenever this manager's member is the leader."""
        deciding: asyncio.Task[None] | None = None
        try:
            async for leads in self._store.leadership():
                if deciding is not None:
                    await _cancel(deciding)
                deciding = supervise("orchestrators", self._run_controllers) if leads else None
        finally:
            if deciding is not None:
                await _cancel(deciding)

    async def _run_controllers(self) -> None:
        await self.swarm.loaded.wait()
        _LOG.info("the manager on %s leads", self.node)
        self._heartbeat_ages.reset_grace_period(heartbeat_timeout_s(self.swarm.view))
        driver = WorkQueue(self.swarm.view, controllers())
        runner = Runner(driver, lambda writes, _: self.swarm.carry_out(writes))

        def changed(update: Update) -> None:
            driver.on_update(update)
            runner.wake()

        self.swarm.follow(changed)
        marking = supervise("unknown nodes", self._mark_unknown_nodes)
        try:
            driver.start(tuple(self.swarm.view.kinds()))
            await runner.run()
        finally:
            self.swarm.unfollow(changed)
            marking.cancel()

    async def _mark_unknown_nodes(self) -> None:
        """Mark the nodes that have not reported to this new leader, so that they get no tasks.

        SwarmKit marks all at once, because an election ends every session. Ours outlast a short
        one, so each node first gets the time for its next heartbeat.
        """
        view = self.swarm.view
        has_reported = partial(self._heartbeat_ages.has_arrived_since, monotonic_s=time.monotonic())
        delay_s = 1.5 * period_s(view)
        await asyncio.sleep(delay_s)
        writes = mark_unknown(view, has_reported, self.swarm.now())
        if writes and self._context.here_s() >= delay_s:
            with contextlib.suppress(Unavailable):  # the next leader starts over
                await self.swarm.each(writes)


async def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
