"""The lab API on labkit.sock, used by views, checks and the CLI."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.daemon.common.version import SERVER_HEADER
from labkit.daemon.http.routing import build_app
from labkit.daemon.labkitd.api import (
    activity,
    boxes,
    captures,
    cluster,
    confinement,
    diagnosis,
    engines,
    host_exec,
    images,
    kube,
    layers,
    lesson,
    loads,
    netlink,
    node_mounts,
    port_forward,
    programs,
    raft,
    status,
    swarms,
    trash,
    views,
)

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.daemon.labkitd.lab import Lab


def build_lab_app(lab: Lab) -> web.Application:
    """Build the application that is served on labkit.sock."""
    routes = [
        route
        for module in (
            status,
            views,
            captures,
            confinement,
            diagnosis,
            engines,
            port_forward,
            activity,
            boxes,
            host_exec,
            programs,
            node_mounts,
            netlink,
            images,
            layers,
            lesson,
            loads,
            raft,
            cluster,
            kube,
            swarms,
            trash,
        )
        for route in module.ROUTES
    ]
    return build_app(lab, routes, versioned=False, headers={"Server": SERVER_HEADER})
