"""Admission of Raft peers by one member, with a log of recent rejections."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.cluster.raft.errors import BadMessage
from labkit.daemon.controlplane.members.disk_identity import PeerDisks
from labkit.daemon.controlplane.members.settings import MemberEnvironment

_LOG = logging.getLogger("labkit.swarm")
_MAX_REFUSALS = 20
REMOVED = "member was removed from the cluster"
"""The rejection from which a member learns that it has been removed."""


class Admission:
    """The peer admission of one member. `refusals` also lists peers that rejected this member."""

    def __init__(self, number: int, around: MemberEnvironment) -> None:
        self.refusals: list[str] = []
        self._number = number
        self._environment = around
        self._peer_disks: PeerDisks | None = None
        self._removed: set[int] = set()

    def open(self, folder: Path | None) -> None:
        """Load the recorded identities of the peers' disks. Raises SystemFailure."""
        self._peer_disks = PeerDisks(folder / "peers.json") if folder is not None else None

    def introduced(self, hello: Mapping[str, Any]) -> int:
        """Validate a peer's handshake and return its member ID. Raises LabkitError to reject it."""
        number = hello.get("node")
        # `isinstance` would accept True as member 1.
        name = self._environment.names.get(number) if type(number) is int else None
        if name is not None and number in self._removed:
            raise BadMessage(REMOVED)
        try:
            if hello.get("labkit") != 1 or hello.get("swarm") != self._environment.cluster:
                raise BadMessage("this is another swarm")
            if type(number) is not int or name is None or number == self._number:
                raise BadMessage(f"node {number!r:.40} is no member of this swarm")
            if self._peer_disks is not None:
                self._peer_disks.check(number, name, hello)
        except LabkitError as error:
            self.note(f"{name or 'a stranger'} was not let in: {error.message}")
            raise
        return number

    def forget(self, number: int) -> None:
        """Discard the disk identity of a removed member, and reject it from now on."""
        self._removed.add(number)
        if self._peer_disks is not None:
            self._peer_disks.forget(number)

    def note(self, text: str) -> None:
        """Record a rejection, unless it repeats a recent one."""
        if text not in self.refusals[-3:]:
            member_name = self._environment.names.get(self._number, "")
            _LOG.warning("%s: %s", member_name, text)
            self.refusals.append(text)
            del self.refusals[:-_MAX_REFUSALS]
