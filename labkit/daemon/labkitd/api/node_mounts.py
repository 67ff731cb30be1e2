"""Lab API endpoints for the directories that the machine shares with nodes."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.lab.user_directories import USER_DIRECTORIES_HEADER, user_directories
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.daemon.nodes.registry import Nodes
    from labkit.host.isolation.node_root import NodeMount


def requested_mounts(call: Call[Lab], body: JsonDict) -> list[NodeMount]:
    """Return the mounts for new nodes: the client's own directories and the body's "mounts"."""
    from labkit.daemon.nodes.file_system import user_mounts

    header = call.request.headers.get(USER_DIRECTORIES_HEADER)
    try:
        directories = json.loads(header) if header else user_directories()
    except ValueError:
        directories = None
    return [*user_mounts(_texts(directories, USER_DIRECTORIES_HEADER)), *_mounts(call, body)]


def _mounts(call: Call[Lab], body: JsonDict) -> list[NodeMount]:
    from labkit.daemon.nodes.file_system import parse_mount

    return [
        parse_mount(text, call.state.paths) for text in _texts(body.get("mounts", []), "mounts")
    ]


def _texts(value: object, name: str) -> list[str]:
    if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
        raise InvalidParameter(f"{name} must be a list of strings")
    return value


def _node_names(nodes: Nodes, body: JsonDict) -> list[str]:
    """Return the nodes that the body names, or else all, without the hollow ones."""
    named = [nodes.get(name) for name in _texts(body.get("names", []), "names")]
    names = [node.name for node in named or nodes.all.values() if not node.record.hollow]
    if not names:
        raise NotFound(
            "there is no node with a file system",
            hint="`labkit kube start`, `swarm up` and `nodes add` create nodes, and take --mount",
        )
    return names


async def mount(call: Call[Lab]) -> web.Response:
    """POST /v1/node-mounts {"mounts": ["/srv/site:/data"], "names": []}: share directories."""
    body, nodes = await call.body(), (await call.state.fleet()).nodes
    mounts, names = _mounts(call, body), _node_names(nodes, body)
    await run_shielded(nodes.share(names, mounts))
    return json_response({"nodes": names})


async def unmount(call: Call[Lab]) -> web.Response:
    """DELETE /v1/node-mounts {"target": "/data", "names": []}: stop sharing a directory."""
    body, nodes = await call.body(), (await call.state.fleet()).nodes
    target = body.get("target")
    if not isinstance(target, str):
        raise InvalidParameter("target must be a string")
    names = await run_shielded(nodes.unshare(_node_names(nodes, body), target))
    if not names:
        raise NotFound(f"no directory is shared at {target}", hint="labkit nodes mounts")
    return json_response({"nodes": names})


ROUTES: tuple[Route, ...] = (post("/v1/node-mounts", mount), delete("/v1/node-mounts", unmount))
