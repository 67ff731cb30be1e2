"""A gossip simulation in virtual time that measures convergence for any group size."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from labkit.base.environment.sim.loop import Loop
from labkit.base.environment.sim.network import Link, Network
from labkit.base.environment.sim.rng import seeded
from labkit.cluster.gossip.node import Gossip, GossipOptions
from labkit.cluster.gossip.types import Member, Status

MS = 1_000_000
SECOND = 1000 * MS


class Group:
    """A simulated group of `size` members. With `acquainted`, they start with the full
    member list.
    """

    def __init__(
        self,
        size: int,
        seed: int = 0,
        *,
        link: Link | None = None,
        options: GossipOptions | None = None,
        acquainted: bool = True,
        tick_ns: int = 100 * MS,
    ) -> None:
        self.rng = seeded(seed)
        self.loop = Loop()
        self.tick_ns = tick_ns
        self.options = options
        self.network = Network(self.loop, self.rng, self._deliver, link or Link())
        self.members: dict[int, Gossip] = {}
        self.down: set[int] = set()
        all_members = {node: Member(node, 0, Status.ALIVE) for node in range(1, size + 1)}
        for node in all_members:
            member = self.add(node)
            if acquainted:
                member.members.update(all_members)

    def add(self, node: int) -> Gossip:
        """Start a gossip process on a new or restarted node."""
        member = self.members[node] = Gossip(node, self.rng, self.options)
        self.down.discard(node)
        self.loop.after(self.rng.randrange(self.tick_ns), self._tick, member)
        return member

    def kill(self, node: int) -> None:
        """Stop a node without notice to its peers."""
        self.down.add(node)

    def run(self, seconds: float) -> None:
        self.loop.run_until(self.loop.now + int(seconds * SECOND))

    def until(self, holds: Callable[[], bool], limit_s: float = 300.0) -> float | None:
        """Run until a condition holds, polling every 100 ms; return the seconds taken, or None on
        timeout.
        """
        begin = self.loop.now
        while not holds():
            if self.loop.now - begin >= limit_s * SECOND:
                return None
            self.run(0.1)
        return (self.loop.now - begin) / SECOND

    def running(self) -> list[Gossip]:
        return [member for node, member in self.members.items() if node not in self.down]

    def _tick(self, member: Gossip) -> None:
        if member.id in self.down or self.members[member.id] is not member:
            return
        self.loop.after(self.tick_ns, self._tick, member)
        member.tick()
        self._flush(member)

    def _deliver(self, source: int, target: int, message: Any) -> None:
        member = self.members.get(target)
        if member is not None and target not in self.down:
            member.receive(message)
            self._flush(member)

    def _flush(self, member: Gossip) -> None:
        for target, message in member.take()[0]:
            self.network.send(member.id, target, message)

    def flush(self, node: int) -> None:
        """Send the messages that a direct call to a member has queued."""
        self._flush(self.members[node])


@dataclass(frozen=True, slots=True)
class Convergence:
    """Convergence times in virtual seconds; None if not converged within five minutes."""

    size: int
    endpoint_everywhere_s: float | None
    death_noticed_s: float | None
    death_everywhere_s: float | None
    newcomer_everywhere_s: float | None
    messages_per_node_second: float


def measure(size: int, seed: int = 0, loss: float = 0.01) -> Convergence:
    """Measure how long a new endpoint, a node failure and a join take to reach all nodes."""
    group = Group(size, seed, link=Link(500_000, 500_000, loss=loss))
    group.run(2.0)
    group.members[1].put("web.1", "10.0.0.3")
    endpoint = group.until(lambda: all(m.table.get("web.1") for m in group.running()))
    victim = size
    group.kill(victim)

    def has_status(status: Status, quorum: Callable[[Any], bool]) -> Callable[[], bool]:
        return lambda: quorum(m.members[victim].status is status for m in group.running())

    noticed = group.until(has_status(Status.SUSPECT, any))
    dead = group.until(has_status(Status.DEAD, all))
    total = None if noticed is None or dead is None else noticed + dead
    newcomer = size + 1
    group.add(newcomer).join([1])
    group.flush(newcomer)
    joined = group.until(lambda: all(newcomer in m.members for m in group.running()))
    seconds = group.loop.now / SECOND
    return Convergence(
        size, endpoint, noticed, total, joined, group.network.sent / size / max(seconds, 1e-9)
    )
