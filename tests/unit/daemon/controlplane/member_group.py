"""Three managers in this process, on unix sockets and real disks, without a daemon."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labkit.base.environment.real.addresses import UnixAddress
from labkit.cluster.raft.state import Options
from labkit.cluster.raft.types import Config, Role
from labkit.daemon.controlplane.members.link_faults import LinkFaults
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.controlplane.members.settings import MemberEnvironment, MemberSettings
from labkit.daemon.controlplane.members.trace import Recorder

__all__ = ["Group", "until"]


async def until(holds: Callable[[], bool], seconds: float = 20.0) -> None:
    """Wait until something holds; looks again every few milliseconds."""
    async with asyncio.timeout(seconds):
        while not holds():  # noqa: ASYNC110 - what is waited for rings no bell
            await asyncio.sleep(0.005)


class Group:
    """Members 1 … size. `folder` None: without disks."""

    def __init__(
        self, run: Path, folder: Path | None, size: int = 3, *, recorder: bool = False
    ) -> None:
        self.executor = ThreadPoolExecutor(size)
        self.around = MemberEnvironment(
            "test",
            {number: f"manager-{number}" for number in range(1, size + 1)},
            {number: UnixAddress(run / f"{number}.sock") for number in range(1, size + 1)},
            LinkFaults(random.Random(1)),
            self.executor,
            Recorder({}) if recorder else None,
        )
        config = Config(frozenset(self.around.names))
        settings = MemberSettings(
            0.05, Options(lease_ticks=0), log_bytes_least=40_000, keep_bytes=4_000
        )
        self.members = {
            number: Member(
                number,
                self.around,
                config,
                settings,
                folder=folder / f"m{number}" if folder is not None else None,
            )
            for number in self.around.names
        }

    async def start(self) -> None:
        for member in self.members.values():
            await member.start()

    async def leader(self) -> Member:
        await until(lambda: self.leading() is not None)
        actual_leader = self.leading()
        assert actual_leader is not None
        return actual_leader

    def leading(self) -> Member | None:
        """The leader of the highest term that has committed an entry of it."""
        leaders = [
            m
            for m in self.members.values()
            if m.up
            and not m.paused
            and m.node.role is Role.LEADER
            and m.node.log.term_at(m.node.commit) == m.node.term
        ]
        return max(leaders, key=lambda m: m.node.term) if leaders else None

    def close(self) -> None:
        for member in self.members.values():
            member.crash()
        self.executor.shutdown()
