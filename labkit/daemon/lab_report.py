"""What the lab says about itself: limits that hold, warnings, leftovers, and the doctor's lines."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.daemon.guest import report
from labkit.daemon.sockets import is_answered
from labkit.host.isolation.findings import Finding
from labkit.host.isolation.spec import ResourceLimits

if TYPE_CHECKING:
    from labkit.base.paths import LabPaths
    from labkit.daemon.boxes import BoxRegistry
    from labkit.daemon.machine import Machine
    from labkit.host.engine.engine import Engine
    from labkit.host.isolation.cgroups import CgroupDriver

__all__ = ["doctor", "image_source", "leftovers", "limits", "one_id_warning", "warnings"]

_REGISTRY_WAIT_S = 0.3
# One limit of each kind, small enough to be valid everywhere; asking which would not hold changes
# nothing.
_SAMPLES = {
    "memory": ResourceLimits(memory_bytes=64 << 20),
    "swap": ResourceLimits(memory_bytes=64 << 20, memory_swap_bytes=64 << 20),
    "cpu": ResourceLimits(nano_cpus=500_000_000),
    "cpuset": ResourceLimits(cpuset_cpus="0"),
    "pids": ResourceLimits(pids=64),
    "io": ResourceLimits(blkio_weight=500),
}


def limits(groups: CgroupDriver) -> list[dict[str, Any]]:
    """For each kind of limit: does it hold on this machine, and if not, Docker's sentence."""
    found = []
    for name, sample in _SAMPLES.items():
        why = " ".join(groups.warnings_for(sample))
        found.append({"name": name, "holds": not why, "why": why})
    return found


def warnings(machine: Machine) -> list[str]:
    """What is missing here, as sentences."""
    return [
        f"{finding.name}: {finding.found}" + (f" ({finding.meaning})" if finding.meaning else "")
        for finding in machine.probe.reasons
        if not finding.ok
    ] + one_id_warning()


def one_id_warning(uid_map: Path = Path("/proc/self/uid_map")) -> list[str]:
    """A sentence where containers have no second user: nobody granted this one further ids."""
    if sum(int(line.split()[2]) for line in uid_map.read_text().splitlines()) > 1:
        return []
    fails = "programs that change their user, as nginx does, fail"
    return [f"one user id only: {fails}; `labkit doctor` says what helps"]


_asking: asyncio.Task[object] | None = None


async def image_source() -> dict[str, str]:
    """Where official images come from now: what really happened when a registry was asked.

    Nobody having asked yet, it is asked in the background; the answer is waited for only shortly,
    because a status must not take as long as an unreachable registry.
    """
    from labkit.host.image import sources

    global _asking
    found = sources.state()
    if found.source == "unknown":
        if _asking is None or _asking.done():
            _asking = asyncio.ensure_future(sources.probe_registry())
        await asyncio.wait({_asking}, timeout=_REGISTRY_WAIT_S)
        found = sources.state()
    return {"source": found.source, "why": found.why}


async def leftovers(engine: Engine, boxes: BoxRegistry) -> dict[str, int]:
    """Containers (running or not) and boxes that exist now: what an earlier run left behind."""
    containers = await engine.containers.list(all=True)
    return {"containers": len(containers), "boxes": len(boxes.living())}


def _line(finding: Finding) -> dict[str, Any]:
    return {
        "name": finding.name,
        "ok": finding.ok,
        "found": finding.found,
        "meaning": finding.meaning,
        "fix": finding.fix,
    }


def _limit_line(limit: dict[str, Any], machine: Machine) -> dict[str, Any]:
    holds = limit["holds"]
    return {
        "name": f"{limit['name']} limits",
        "ok": holds,
        "found": "enforced" if holds else limit["why"],
        "meaning": "" if holds else "containers run without this limit, and say so",
        "fix": "" if holds else _limit_fix(machine),
    }


def _limit_fix(machine: Machine) -> str:
    """What makes a limit hold that does not: it depends on who may write to the groups."""
    if machine.mode == "rootful":
        return "nothing to do here: this kernel or its boot options leave the controller out"
    if machine.probe.cgroup == "v2":
        # The daemon asks for a delegated scope of its own; what it lacks there, systemd withholds.
        return (
            "log in through systemd (not su); for all limits, as root: systemctl edit "
            "user@.service, [Service] Delegate=cpu cpuset io memory pids, then log in again"
        )
    return (
        "run the lab as root, or boot with systemd.unified_cgroup_hierarchy=1: "
        "cgroup v1 cannot be shared with ordinary users"
    )


async def doctor(paths: LabPaths, machine: Machine, boxes: BoxRegistry) -> list[dict[str, Any]]:
    """GET /v1/doctor: the machine's findings, then the lab's own."""
    found: Iterable[Finding] = machine.findings
    if not found:
        from labkit.host.isolation.doctor import examine

        found = await asyncio.to_thread(examine, paths, machine.probe)
    lines = [_line(finding) for finding in (*report.findings(), *found)]
    lines += [_line(finding) for finding in report.offer(machine.mode)]
    lines += [_limit_line(limit, machine) for limit in limits(boxes.groups)]
    source = await image_source()
    lines.append(
        {
            "name": "images",
            "ok": True,
            "found": source["source"],
            "meaning": source["why"],
            "fix": "",
        }
    )
    reachable = is_answered(paths.docker_socket)
    lines.append(
        {
            "name": "sockets",
            "ok": reachable,
            "found": str(paths.docker_socket),
            "meaning": "" if reachable else "clients cannot connect: the socket was removed",
            "fix": "" if reachable else "labkit down && labkit up",
        }
    )
    return lines
