"""The timing settings of a store's members, and the environment that they share."""

from __future__ import annotations

from concurrent.futures import Executor
from dataclasses import dataclass, field

from labkit.base.environment.real.transport import PeerAddress
from labkit.base.errors import InvalidParameter
from labkit.base.linux.running_kernel import is_user_mode_linux
from labkit.cluster.raft.state import Options
from labkit.daemon.controlplane.members.link_faults import LinkFaults
from labkit.daemon.controlplane.members.trace import Recorder


@dataclass(frozen=True, slots=True)
class MemberSettings:
    """A member's timing and compaction settings. `options` are in ticks of `tick_s` seconds.

    A snapshot is taken once the log exceeds both `log_bytes_least` and the previous snapshot, or
    once it has `snapshot_entries` entries, unless that is 0.
    `keep_bytes` of older log are retained for slow followers.
    """

    tick_s: float = 1.0
    options: Options = field(default_factory=Options)
    log_bytes_least: int = 16_000_000
    keep_bytes: int = 2_000_000
    snapshot_entries: int = 0


@dataclass(slots=True)
class MemberEnvironment:
    """The state that a store's members share: names, addresses, faults, recorder and disk threads.

    Without an `executor`, disk work runs on the event loop; without a `recorder`, nothing is
    traced.
    """

    cluster: str
    names: dict[int, str]
    places: dict[int, PeerAddress]
    link_faults: LinkFaults
    executor: Executor | None = None
    recorder: Recorder | None = None


CLOCKS: dict[str, float] = {"docker": 1.0, "fast": 0.05}
"""Seconds per tick.

`docker` matches Swarm: one tick per second, a heartbeat every tick, and an election timeout of ten
to twenty ticks. `fast` is twenty times faster, for lessons.
"""
_OWN_KERNEL_TICK_S = 0.25
"""The shortest tick in User-Mode Linux, whose one processor faster heartbeats would keep busy."""


def settings_for(clock: str) -> MemberSettings:
    """Return the member settings for a clock. Raises InvalidParameter for an unknown one."""
    tick_s = CLOCKS.get(clock)
    if tick_s is None:
        raise InvalidParameter(f"there is no clock {clock!r}", hint=f"one of: {', '.join(CLOCKS)}")
    if is_user_mode_linux():
        tick_s = max(tick_s, _OWN_KERNEL_TICK_S)
    return MemberSettings(tick_s, Options(election_ticks=10, heartbeat_ticks=1))
