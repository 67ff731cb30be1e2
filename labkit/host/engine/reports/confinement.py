"""The data for the namespaces view: a container's confinement and its cgroup usage."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, NotFound
from labkit.base.types import JsonDict
from labkit.host.engine.process.specs import seccomp_policy
from labkit.host.isolation.capabilities import capability_sets
from labkit.host.isolation.confinement import confinement_of, syscall_verdict

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.model.container import Container, Definition
    from labkit.host.isolation.cgroups.stats import CgroupStats


async def confinement(containers: ContainerTable, reference: str) -> JsonDict:
    """Return a running container's capabilities, seccomp mode, IDs, masked paths and cgroup.

    Raises NotFound for an unknown container, and Conflict if it is not running.
    """
    container = containers.find(reference)
    if container.shim is None or not container.state.is_live:
        raise Conflict(
            f"container {container.name} is not running: it has no process to inspect",
            hint=f"docker start {container.name}",
        )
    return await asyncio.to_thread(_describe, container)


async def all_confinements(containers: ContainerTable) -> dict[str, JsonDict]:
    """Return the confinement of every running container by ID, omitting any that just exited."""

    def read() -> dict[str, JsonDict]:
        by_id = {}
        for container in list(containers.by_id.values()):
            if container.shim is not None and container.state.is_live:
                try:
                    by_id[container.id] = _describe(container)
                except NotFound:
                    continue
        return by_id

    return await asyncio.to_thread(read)


def seccomp_verdict(
    containers: ContainerTable, reference: str, call: str, arguments: Sequence[int] = ()
) -> JsonDict:
    """Return the action of the container's seccomp filter for the system call `call`.

    Raises NotFound for an unknown container, InvalidParameter for an unknown call.
    """
    container = containers.find(reference)
    profile = seccomp_policy(container.definition)
    host = container.definition.host
    bounding_set = capability_sets(
        host.cap_add or (), host.cap_drop or (), privileged=host.privileged
    ).bounding
    return {"container": container.name, **syscall_verdict(profile, bounding_set, call, arguments)}


def _describe(container: Container) -> JsonDict:
    assert container.shim is not None
    restrictions = confinement_of(container.shim.init_pid)
    counters: CgroupStats = container.shim.stats()
    return {
        "id": container.id,
        "name": container.name,
        "privileged": container.definition.host.privileged,
        **restrictions,
        "cgroup": _usage_and_limits(counters, container.definition),
    }


def _usage_and_limits(counters: CgroupStats, definition: Definition) -> JsonDict:
    """Return usage and limit per controller. A limit of 0 is none; a missing key, no accounting."""
    host = definition.host
    cpus = host.nano_cpus / 1e9
    if not cpus and host.cpu_quota > 0:
        # The kernel's default period is 100 ms.
        cpus = host.cpu_quota / (host.cpu_period or 100_000)
    usage: JsonDict = {"version": counters.version, "controllers": sorted(counters.controllers)}
    if "memory" in counters.controllers:
        usage["memory"] = {
            "used_bytes": counters.memory_usage_bytes,
            "limit_bytes": counters.memory_limit_bytes,
            "hits": counters.memory_failcnt,
            "oom_kills": counters.oom_kills,
        }
    if "pids" in counters.controllers:
        usage["pids"] = {"used": counters.pids_current, "limit": counters.pids_limit}
    if counters.controllers & {"cpu", "cpuacct"}:
        usage["cpu"] = {
            "used_ns": counters.cpu_total_ns,
            "read_at_ns": counters.read_at_ns,
            "limit_cpus": cpus,
            "periods": counters.throttling_periods,
            "throttled_periods": counters.throttled_periods,
        }
    return usage
