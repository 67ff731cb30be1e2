"""`outage` and `hang`: a dependency is away, for long enough to show how the rest reacts."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping

from labkit.base.polling import wait_until
from labkit.client.targets.disturbances.workload import BLOCKED_S, RESTORE_S, Plan, Workload
from labkit.client.targets.running_load import RunningLoad

_OUTAGE_S_MIN, _OUTAGE_S_MAX = 10, 300
_MARGIN_S = 3
_HANG_S = 2.0
"""A hang lasts until the requests of its first seconds have ended, in whatever way."""
_POLL_S = 0.2


def outage_seconds(tolerance_s: float) -> tuple[int, str]:
    """Return how long an outage lasts, and how that compares with what the probes tolerate."""
    seconds = min(max(math.ceil(tolerance_s) + _MARGIN_S, _OUTAGE_S_MIN), _OUTAGE_S_MAX)
    if not tolerance_s:
        return seconds, "no probe would act on it"
    if seconds <= tolerance_s:
        return seconds, f"too short for the probes, which tolerate {tolerance_s:.0f} s"
    return seconds, f"the probes tolerate {tolerance_s:.0f} s"


def plan_outage(load: RunningLoad, aim: str, workloads: Mapping[str, Workload]) -> Plan:
    """Plan to stop a workload for longer than the probes of the others tolerate."""
    replicas, dependency = load.ready_replicas(), workloads[aim]
    others = {name: workload for name, workload in workloads.items() if name != aim}
    stop = dependency.plan_stop(replicas[aim])
    tolerances = [workload.tolerance_s(replicas[name]) for name, workload in others.items()]
    seconds, comparison = outage_seconds(max(tolerances))
    crashes = {item.name: item.crashes for name in others for item in replicas[name]}
    were_ready = {item.object_name for name in others for item in replicas[name]}

    def kills() -> Counter[str]:
        """Count only replicas that were ready. Any other was broken before the outage."""
        counts = sum((workload.probe_kills() for workload in others.values()), Counter[str]())
        return Counter({name: count for name, count in counts.items() if name in were_ready})

    earlier_kills = kills()

    def is_gone() -> bool:
        current = load.replicas()[aim]
        return not any(replica.is_ready or replica.is_stopping for replica in current)

    def perform() -> None:
        stop()
        # Open connections go on working until its last process has ended.
        wait_until(is_gone, RESTORE_S, every_s=_POLL_S)
        wait_until(lambda: kills() - earlier_kills, seconds, every_s=1)
        load.mark("returned")
        dependency.restore()

    def unhealthy() -> list[str]:
        """Return the replicas that a probe has condemned, once their grace periods are over."""
        names = sorted(kills() - earlier_kills)

        def have_exited() -> bool:
            current = [item for items in load.replicas().values() for item in items]
            return not any(
                item.object_name in names and item.crashes == crashes.get(item.name)
                for item in current
            )

        wait_until(have_exited, BLOCKED_S, every_s=_POLL_S)
        return names

    return Plan(f"stop it for {seconds} s; {comparison}", perform, unhealthy=unhealthy)


def plan_hang(load: RunningLoad, aim: str, dependency: Workload) -> Plan:
    """Plan to freeze a workload. Its ports then still accept connections, but nothing answers."""
    freeze = dependency.plan_freeze(load.ready_replicas()[aim])

    def perform() -> None:
        freeze()
        load.mark("acted")
        wait_until(lambda: load.progress()["complete_s"] > _HANG_S, BLOCKED_S, every_s=_POLL_S)
        load.mark("returned")
        dependency.restore()

    return Plan("freeze it, so that it accepts connections and never answers", perform)
