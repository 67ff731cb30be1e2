"""Data for the notebook's views: namespaces, lifecycles, mounts, Compose projects and timelines."""

from __future__ import annotations

import asyncio
import os
import time
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import NotFound
from labkit.base.lab.changes import CHANGES
from labkit.daemon.common.namespace_contents import namespace_contents
from labkit.daemon.common.procfs import ProcessOwner, describe_all, namespaces_of
from labkit.daemon.common.root_directory import describe_root
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get
from labkit.daemon.labkitd.api.confinement import confinements
from labkit.daemon.labkitd.testbed_processes import owners_on_testbeds
from labkit.host.isolation.anchor import host_name

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.engine import Engine


_CHANGE_WAIT_S = 20.0


def owners_of(lab: Lab, node: str = "") -> dict[int, ProcessOwner]:
    """Return the owners of the top-level processes of a node or the lab host, by PID.

    Their descendants are found later by walking /proc.
    """
    node = node or lab.node
    owners = {
        1: ProcessOwner("host", name="pid 1"),
        os.getpid(): ProcessOwner("labkit", name="labkitd"),
    }
    if anchor_pid := _anchor_pid(lab, node):
        owners[anchor_pid] = ProcessOwner("anchor", name=node)
    for entry in _engines(lab)[node].views.process_owners():
        owner = entry["owner"]
        owners[int(entry["pid"])] = ProcessOwner(
            owner["kind"], owner.get("id", ""), owner.get("name", ""), owner.get("image", "")
        )
    for box in lab.boxes.living() if node == lab.node else ():
        owners[box.pid] = ProcessOwner("box", box.id, box.name, box.labels.get("image", ""))
    return owners


def _engines(lab: Lab) -> dict[str, Any]:
    return {lab.node: lab.engine, **lab.engines}


def engine_with(lab: Lab, container_id: str) -> Engine:
    """Return the engine of the node that has this container, or else the lab host's."""
    engines: list[Engine] = [
        each for each in lab.engines.values() if container_id in each.table.by_id
    ]
    return engines[0] if engines else lab.engine


def _anchor_pid(lab: Lab, node: str) -> int:
    if node == lab.node:
        return lab.host.anchor_pid if lab.host is not None else 0
    return next(int(entry["anchor_pid"]) for entry in lab.nodes if entry["name"] == node)


async def namespaces(call: Call[Lab]) -> web.Response:
    """GET /v1/views/namespaces?node=NAME: return the processes of a node or the lab host, with
    their namespaces and confinement. `workloads` and `boxes` list what runs on every host.
    """
    from labkit.host.isolation.confinement import capability_catalogue

    lab = call.state
    node, engines = call.text("node") or lab.node, _engines(lab)
    hostnames = {name: host_name(name) for name in engines}
    if node not in engines and node == hostnames[lab.node]:
        node = lab.node
    if node not in engines:
        raise NotFound(f"no running node named {node}", hint=f"one of: {', '.join(engines)}")
    taken_at_ns = time.time_ns()
    # Everything that needs the node is asked for before the first wait, in which it may stop.
    owners, host = owners_of(lab, node), host_namespaces(lab, node)
    host_pid = _anchor_pid(lab, node) or os.getpid()
    workloads = {name: engine.views.workloads() for name, engine in engines.items()}
    boxes = [box.name for box in lab.boxes.living()]
    confinement = await confinements(lab, node)
    if node == lab.node and lab.testbeds:
        owners |= await asyncio.to_thread(owners_on_testbeds, dict(lab.testbeds))
    processes, others = await asyncio.to_thread(describe_all, owners)
    host_root = await asyncio.to_thread(_add_roots, processes, host_pid)
    return json_response(
        {
            "host": {
                "name": node,
                "is_node": node != lab.node,
                "namespaces": host,
                "root": host_root,
            },
            "hostnames": hostnames,
            "workloads": workloads,
            "boxes": {lab.node: boxes},
            "processes": processes,
            "others": others,
            "contents": await asyncio.to_thread(namespace_contents, _without_machine(processes)),
            "confinement": confinement,
            "capabilities": capability_catalogue(),
            "taken_at_ns": taken_at_ns,
        }
    )


def _add_roots(processes: list[dict[str, Any]], host_pid: int) -> dict[str, Any] | None:
    """Give the processes of containers and boxes their `root`, and return the host's."""
    for process in processes:
        if process["owner"]["kind"] in ("container", "box", "testbed"):
            process["root"] = describe_root(process["pid"], host_pid)
    return describe_root(host_pid, host_pid)


def _without_machine(processes: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Leave out the machine's first process, whose namespaces are no part of the lab."""
    return [process for process in processes if process["owner"]["kind"] != "host"]


def host_namespaces(lab: Lab, node: str = "") -> dict[str, int]:
    """Return the namespaces of a node or the lab host, or the daemon's if it has none."""
    pid = _anchor_pid(lab, node or lab.node)
    return (namespaces_of(pid) if pid else {}) or namespaces_of("self")


async def lifecycle(call: Call[Lab]) -> web.Response:
    """GET /v1/views/lifecycle: return the container state machine and each container's history."""
    return json_response(call.state.engine.views.lifecycle())


async def disk(call: Call[Lab]) -> web.Response:
    """GET /v1/views/disk: return the usage that `docker system df` reports, and the free space."""
    usage = await call.state.engine.system.disk_usage()
    fs_stats = await asyncio.to_thread(os.statvfs, call.state.paths.home)
    return json_response({"usage": usage, "free_bytes": fs_stats.f_bavail * fs_stats.f_frsize})


async def changes(call: Call[Lab]) -> web.Response:
    """GET /v1/views/changes?seen=N: return the count of the lab's changes, once it is not N.

    It returns N itself after a while. A view waits here between two reads of its state.
    """
    seen = call.integer("seen")
    return json_response(await CHANGES.wait(-1 if seen is None else seen, _CHANGE_WAIT_S))


async def mounts(call: Call[Lab]) -> web.Response:
    """GET /v1/views/mounts?container=X…: return the mounts of these containers, or of all."""
    from labkit.host.engine.reports.mount_view import mount_view

    containers = call.request.query.getall("container", [])
    engine = engine_with(call.state, containers[0] if containers else "")
    return json_response(await mount_view(engine.table, engine.volumes, containers))


async def compose(call: Call[Lab]) -> web.Response:
    """GET /v1/views/compose?project=X…: return the resources of these projects, or of all."""
    from labkit.host.engine.reports.compose_view import compose_view

    engine = call.state.engine
    projects = call.request.query.getall("project", [])
    return json_response(
        await compose_view(
            engine.table, engine.network_table, engine.volumes, engine.connections, projects
        )
    )


async def container_timeline(call: Call[Lab]) -> web.Response:
    """GET /v1/containers/X/timeline: return the kernel steps of the container's last start."""
    return _with_clock(call.state.engine.views.timeline(call.params["id"]))


async def exec_timeline(call: Call[Lab]) -> web.Response:
    """GET /v1/execs/X/timeline: return the kernel steps of one exec."""
    return _with_clock(call.state.engine.views.exec_timeline(call.params["id"]))


def _with_clock(timeline: dict[str, Any]) -> web.Response:
    """Respond with a timeline and the daemon's clock: the client may run on another kernel."""
    return json_response({**timeline, "now_ns": time.monotonic_ns()})


ROUTES: tuple[Route, ...] = (
    get("/v1/views/namespaces", namespaces),
    get("/v1/views/lifecycle", lifecycle),
    get("/v1/views/disk", disk),
    get("/v1/views/mounts", mounts),
    get("/v1/views/compose", compose),
    get("/v1/views/changes", changes),
    get("/v1/containers/{id}/timeline", container_timeline),
    get("/v1/execs/{id}/timeline", exec_timeline),
)
