"""The contents of `labkit status` and `labkit doctor`: enforced limits, warnings and leftovers."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.linux.privileges import has_no_new_privs
from labkit.base.manual import manual_page
from labkit.base.packages.uml_installation import WITHOUT_CONTAINERS, firewall_advice
from labkit.base.packages.uml_modules import build_percent
from labkit.daemon.common.sockets import is_listening
from labkit.daemon.labkitd.file_system_check import examine_file_system
from labkit.daemon.uml import report
from labkit.daemon.uml.kernel_selection import inside
from labkit.host.isolation.cgroups.delegation import delegation_fix
from labkit.host.isolation.cgroups.layout import find_layout
from labkit.host.isolation.findings import SETUP_FIX, Finding, explain_hollow_mode
from labkit.host.isolation.single_id import UID_MAP, has_single_id, refuses_owners, shares_single_id
from labkit.host.isolation.spec import ResourceLimits

if TYPE_CHECKING:
    from labkit.base.lab.paths import LabPaths
    from labkit.daemon.common.machine import Machine
    from labkit.daemon.labkitd.boxes import BoxRegistry
    from labkit.host.engine.engine import Engine
    from labkit.host.isolation.cgroups import CgroupDriver


_REGISTRY_WAIT_S = 0.3
_SAMPLED = "the lab measures containers instead, and kills at their memory limits"
# One sample limit of each kind, valid on every machine. They are only used to query which limits
# cannot be enforced.
_SAMPLES = {
    "memory": ResourceLimits(memory_bytes=64 << 20),
    "swap": ResourceLimits(memory_bytes=64 << 20, memory_swap_bytes=64 << 20),
    "cpu": ResourceLimits(nano_cpus=500_000_000),
    "cpuset": ResourceLimits(cpuset_cpus="0"),
    "pids": ResourceLimits(pids=64),
    "io": ResourceLimits(blkio_weight=500),
}


def limits(groups: CgroupDriver) -> list[dict[str, Any]]:
    """Return, for each kind of limit, whether a cgroup enforces it, and what happens if not."""
    rows = []
    for name, sample in _SAMPLES.items():
        reason = " ".join(groups.warnings_for(sample))
        is_sampled = bool(reason) and name == "memory"
        why = _SAMPLED if is_sampled else reason
        rows.append({"name": name, "holds": not reason, "why": why, "is_sampled": is_sampled})
    return rows


def obstacle(machine: Machine, rules_error: str) -> str:
    """Return what keeps whole chapters from working, with the cause and the next step, or ""."""
    if machine.mode == "hollow":
        cause = explain_hollow_mode(machine.probe)
        return f"The lab cannot run containers here. {cause} {WITHOUT_CONTAINERS}"
    if rules_error and _is_firewall_coming():
        return (
            "Containers run. The kernel's network modules are still being built, for about two "
            "minutes; a cell that needs them waits."
        )
    if rules_error:
        return (
            "Containers run, but each reaches only its own network, because this kernel lacks "
            f"nftables. Before the chapters on networks, Swarm and Kubernetes: {_firewall_fix()}."
        )
    return ""


def _is_firewall_coming() -> bool:
    return inside() is not None and build_percent() is not None


def _firewall_fix() -> str:
    if inside():
        return firewall_advice()
    return (
        "update the kernel (`wsl --update`, or a newer Docker Desktop) and restart; "
        f"{manual_page('machines.md')} lists the options that it needs"
    )


def warnings(machine: Machine, *, is_lesson: bool = False) -> list[str]:
    """Return a warning for each feature that this machine lacks."""
    if machine.mode == "hollow":
        return [obstacle(machine, "")]
    return [
        f"{finding.name}: {finding.found}" + (f" ({finding.meaning})" if finding.meaning else "")
        for finding in machine.probe.reasons
        if not finding.ok
    ] + one_id_warning(is_lesson=is_lesson)


def one_id_warning(uid_map: Path = UID_MAP, *, is_lesson: bool = False) -> list[str]:
    """Return a warning if only one uid is mapped, because the user has no subordinate ids."""
    if not has_single_id(uid_map):
        return []
    advice = "NoNewPrivileges is set" if has_no_new_privs() else "`labkit setup` adds a range"
    return [_one_id_text(advice, is_lesson=is_lesson)]


def _one_id_text(advice: str, *, is_lesson: bool) -> str:
    fails = "programs that change their user, as nginx does, fail"
    if is_lesson:
        fails = f"a container's non-root user runs as ID 0 without capabilities, and {fails}"
    return f"one user id only: {fails}; {advice} (see `labkit doctor`)"


def file_system_warnings(paths: LabPaths, machine: Machine) -> list[str]:
    """Return what the lab's file system lacks. Without owners, lessons act as with one ID."""
    finding = examine_file_system(paths) if machine.host else None
    if finding is None or finding.ok:
        return []
    messages = [f"{finding.found}: {finding.fix}"]
    if refuses_owners(paths.home):
        cause = "the lab's file system refuses other owners"
        messages.append(_one_id_text(cause, is_lesson=shares_single_id(paths)))
    return messages


_registry_probe: asyncio.Task[object] | None = None


async def image_source() -> dict[str, str]:
    """Return where official images come from, based on the last request to a registry.

    If there was none, the registry is probed in the background. The probe is awaited only briefly,
    so that an unreachable registry does not delay the status.
    """
    from labkit.host.image.registry import availability

    global _registry_probe
    state = availability.state()
    if state.source == "unknown":
        if _registry_probe is None or _registry_probe.done():
            _registry_probe = asyncio.ensure_future(availability.probe_registry())
        await asyncio.wait({_registry_probe}, timeout=_REGISTRY_WAIT_S)
        state = availability.state()
    return {"source": state.source, "why": state.why}


async def leftovers(engine: Engine, boxes: BoxRegistry) -> dict[str, int]:
    """Count the existing containers (running or not) and boxes, left over from earlier runs."""
    containers = await engine.containers.list(all=True)
    return {"containers": len(containers), "boxes": len(boxes.living())}


def _finding_json(finding: Finding) -> dict[str, Any]:
    return {
        "name": finding.name,
        "ok": finding.ok,
        "found": finding.found,
        "meaning": finding.meaning,
        "fix": finding.fix,
    }


def _limit_json(limit: dict[str, Any], machine: Machine) -> dict[str, Any]:
    is_enforced = limit["holds"]
    meaning = "containers run without this limit and print a warning"
    if limit["is_sampled"]:
        meaning = "lessons about the memory cgroup itself are skipped"
    return {
        "name": f"{limit['name']} limits",
        "ok": is_enforced,
        "found": "enforced" if is_enforced else limit["why"],
        "meaning": "" if is_enforced else meaning,
        "fix": "" if is_enforced else _limit_fix(machine),
    }


def _limit_fix(machine: Machine) -> str:
    """Return the advice for a limit that is not enforced; it depends on the cgroup permissions."""
    if machine.mode == "rootful":
        return "no fix here: this kernel or its boot options disable the cgroup controller"
    if machine.probe.cgroup == "v2":
        # The daemon requests its own delegated scope, so a missing controller is withheld by
        # systemd.
        return SETUP_FIX
    if find_layout().uses_unified:
        return delegation_fix(find_layout())
    return (
        "run the lab as root, or boot with systemd.unified_cgroup_hierarchy=1: "
        "cgroup v1 cannot be shared with ordinary users"
    )


def _examine_firewall(rules_error: str) -> Finding:
    """Return whether the kernel accepts the lab's rules. `rules_error` is from the lab's start."""
    from labkit.host.network.firewall.probe import refused_rules

    if rules_error and _is_firewall_coming():
        return Finding("network modules", False, "being built", "what needs them waits")
    try:
        refused = refused_rules()
    except OSError as error:
        return Finding("nftables", False, f"not tested: {error}", "the rules may not work")
    if rules_error:
        refused["container networks"] = rules_error
    if not refused:
        return Finding("nftables", True, "works for networks, Services and NetworkPolicies")
    return Finding(
        "nftables",
        False,
        "; ".join(dict.fromkeys(refused.values())),
        f"the kernel refuses the rules for {', '.join(refused)}",
        _firewall_fix(),
    )


async def doctor(
    paths: LabPaths, machine: Machine, boxes: BoxRegistry, engine: Engine | None = None
) -> list[dict[str, Any]]:
    """Return the body of GET /v1/doctor: the machine's findings, then the lab's."""
    findings: Iterable[Finding] = machine.findings
    if not findings:
        from labkit.host.isolation.doctor import examine

        findings = await asyncio.to_thread(examine, paths, machine.probe)
    if engine is not None and engine.plumbing is not None:
        from labkit.daemon.labkitd.address_overlaps import examine_addresses
        from labkit.daemon.labkitd.connection_test import examine_connection

        connection = await examine_connection(engine)
        outbound = engine.way_out.outbound
        if outbound is not None:
            findings = [outbound if old.name == outbound.name else old for old in findings]
        firewall = await asyncio.to_thread(_examine_firewall, engine.plumbing.rules_error)
        findings = [old for old in findings if old.name != "nftables"]
        findings += [firewall, connection, *examine_addresses(engine)]
    if machine.host and (storage := await asyncio.to_thread(examine_file_system, paths)):
        findings = [*findings, storage]
    lines = [_finding_json(finding) for finding in (*report.findings(), *findings)]
    lines += [_finding_json(finding) for finding in report.offer(machine.mode)]
    if machine.mode != "hollow":
        lines += [_limit_json(limit, machine) for limit in limits(boxes.groups)]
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
    reachable = is_listening(paths.docker_socket)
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
