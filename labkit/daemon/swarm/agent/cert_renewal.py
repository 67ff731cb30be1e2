"""Renewal of a node's certificate before it expires and when its role or the root CA changes."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError, NotFound
from labkit.base.wall_clock import wait_for_event
from labkit.daemon.swarm.ca.certificates import renewal_at
from labkit.daemon.swarm.ca.client import renew_expired
from labkit.daemon.swarm.ca.root_rotation import roots_fingerprint

if TYPE_CHECKING:
    from labkit.daemon.swarm.agent.manager_client import Uplink
    from labkit.daemon.swarm.ca.identity import Credentials


_LOG = logging.getLogger("labkit.agents")
_RETRY_DELAY_S = 2.0

Control = Callable[..., Awaitable[Any]]
"""`control(METHOD, PATH, body)` sends a request to the swarm's control process."""


async def ensure_manager(control: Control, node: str) -> None:
    """Start a manager on this node unless it has one."""
    await control("POST", f"/managers/{node}")


class Renewal:
    """The certificate renewer of one node (SwarmKit's TLSRenewer)."""

    def __init__(
        self,
        node: str,
        own: Callable[[], Credentials],
        uplink: Uplink | None,
        control: Control,
        keep: Callable[[Credentials], Awaitable[None]],
        tell: Callable[[], None],
    ) -> None:
        """Create the renewer; `keep` stores a new certificate and `tell` is called once it is in
        use.

        Without an uplink, as in a hollow lab, nothing is renewed.
        """
        self._node = node
        self._credentials = own
        self._uplink = uplink
        self._control = control
        self._save_credentials = keep
        self._on_renewed = tell
        self._is_due = asyncio.Event()

    def compare(self, role: str, trust: str, *, manages: bool) -> None:
        """Schedule a renewal if the certificate does not match the swarm's state.

        `role` is the desired role, `trust` the fingerprint of the trusted roots, and `manages`
        whether the node is listed as a manager.
        """
        credentials = self._credentials()
        has_other_root = trust and trust != roots_fingerprint(credentials.root)
        if role != credentials.member.role or (role == "manager" and not manages) or has_other_root:
            self._is_due.set()

    async def run(self) -> None:
        """Start this node's manager if it has one, then renew whenever due, until cancelled."""
        jitter = random.random()  # noqa: S311 - no secret
        if self._credentials().member.role == "manager":
            await self._retry(partial(ensure_manager, self._control, self._node))
        while True:
            due = renewal_at(self._credentials().certificate, jitter)
            await wait_for_event(self._is_due, due.timestamp())
            self._is_due.clear()
            await self._retry(self._renew)

    async def _retry(self, work: Callable[[], Awaitable[None]]) -> None:
        while True:
            try:
                await work()
            except NotFound as error:
                # The node was removed or demoted, so a retry cannot succeed.
                _LOG.error("%s: %s", self._node, error)
            except LabkitError as error:
                _LOG.warning("%s: %s", self._node, error)
                await asyncio.sleep(_RETRY_DELAY_S)
                continue
            return

    async def _renew(self) -> None:
        if self._uplink is None:
            return
        credentials = self._credentials()
        if credentials.has_ended:  # managers reject an expired certificate
            renewed = await renew_expired(
                credentials, partial(self._control, "POST", "/certificates")
            )
        else:
            renewed = await self._uplink.renew()
        await self._save_credentials(renewed.credentials)
        role = renewed.credentials.member.role
        _LOG.info("%s is certified as a %s", self._node, role)
        if role == "manager":
            await ensure_manager(self._control, self._node)
            if credentials.member.role == "manager":
                await self._control("POST", f"/managers/{self._node}/renewed")
        self._on_renewed()
