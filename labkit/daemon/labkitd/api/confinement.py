"""Confinement of containers and boxes: capabilities, seccomp filters and limits."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound
from labkit.daemon.common.procfs import namespaces_of
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.daemon.labkitd.boxes import Box
    from labkit.daemon.labkitd.lab import Lab


_ARGUMENTS_MAX = 6  # the maximum for a system call (syscall(2))


async def confinements(lab: Lab, node: str) -> dict[str, dict[str, Any]]:
    """Return a host's confinement reports, keyed by `container:ID` or `box:ID`.

    Each report has the format of GET /v1/containers/X/confinement.
    """
    from labkit.host.engine.reports.confinement import all_confinements

    engine = lab.engine if node == lab.node else lab.engines[node]
    reports = {
        f"container:{identifier}": report
        for identifier, report in (await all_confinements(engine.table)).items()
    }
    for box in lab.boxes.living() if node == lab.node else ():
        try:
            reports[f"box:{box.id}"] = await asyncio.to_thread(_box_confinement, box)
        except NotFound:
            # The box's process has exited in the meantime.
            continue
    return reports


def _box_confinement(box: Box) -> dict[str, Any]:
    from labkit.host.isolation.box.view import counters
    from labkit.host.isolation.confinement import confinement_of

    report = confinement_of(box.pid)
    group = box.process.group
    cgroup_usage: dict[str, Any] = {}
    if box.process.has_cgroup and group is not None and group.folders:
        stats = counters(group)
        cgroup_usage = {
            "memory": {
                "used_bytes": stats.get("memory_usage_bytes", 0),
                "limit_bytes": stats.get("memory_limit_bytes", 0),
                "hits": stats.get("memory_failcnt", 0),
                "oom_kills": stats.get("oom_kills", 0),
            },
            "pids": {"used": stats.get("pids_current", 0), "limit": stats.get("pids_limit", 0)},
        }
    return {"id": box.id, "name": box.name, "privileged": False, **report, "cgroup": cgroup_usage}


async def container_confinement(call: Call[Lab]) -> web.Response:
    """GET /v1/containers/X/confinement: return a container's capabilities, filters and limits."""
    from labkit.host.engine.reports.confinement import confinement

    return json_response(await confinement(call.state.engine.table, call.params["id"]))


async def process_confinement(call: Call[Lab]) -> web.Response:
    """GET /v1/processes/PID: return the confinement, namespaces and cgroups of any process.

    The PID belongs to the kernel that runs the lab. `labkit.isolation` uses this endpoint because
    its caller may run on a different kernel.
    """
    from labkit.host.isolation.confinement import cgroups_of, confinement_of

    pid = call.params["id"]
    if not pid.isascii() or not pid.isdigit():
        raise InvalidParameter(f"{pid!r} is not a process ID")

    def read() -> dict[str, Any]:
        report = confinement_of(int(pid))
        try:
            groups = cgroups_of(pid)
        except OSError as error:
            raise NotFound(f"process {pid} has ended") from error
        return {"confinement": report, "namespaces": namespaces_of(pid), "cgroups": groups}

    return json_response(await asyncio.to_thread(read))


async def seccomp_verdict(call: Call[Lab]) -> web.Response:
    """GET /v1/containers/X/verdict?call=NAME&arg=N…: evaluate the seccomp filter for one call."""
    from labkit.host.engine.reports.confinement import seccomp_verdict as engine_verdict

    name = call.text("call")
    if not name:
        raise InvalidParameter(
            "no system call was specified: call=NAME is missing", hint="call=mount"
        )
    arguments = []
    for argument in call.request.query.getall("arg", [])[:_ARGUMENTS_MAX]:
        try:
            arguments.append(int(argument, 0))
        except ValueError as error:
            raise InvalidParameter(f"argument {argument!r} is not a number") from error
    return json_response(
        await asyncio.to_thread(
            engine_verdict, call.state.engine.table, call.params["id"], name, arguments
        )
    )


ROUTES: tuple[Route, ...] = (
    get("/v1/containers/{id}/confinement", container_confinement),
    get("/v1/containers/{id}/verdict", seccomp_verdict),
    get("/v1/processes/{id}", process_confinement),
)
