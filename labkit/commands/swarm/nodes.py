"""`nodes add|rm|stop|start|pause|unpause|ls`: simulated hosts."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.base.lab.node_platform import DEFAULT_PLATFORM
from labkit.base.output.cell_phase import phase
from labkit.commands.grammar.dispatch import dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


_MAX_LISTED = 40

TABLE = Tree(
    program="nodes",
    description="Simulated hosts, each with a Docker Engine of its own",
    commands=(
        Command(
            "add",
            "[OPTIONS] [NAME...|COUNT]",
            "Add nodes by name or count (one by default)\n\n"
            "`add alpha beta` adds two with these names, `add 3` three with generated names.",
            "nodes:add",
            operands=(0, None),
            flags=f"""
--hollow          | Add hollow nodes, which run no processes; a thousand cost almost nothing
--mount list      | Share a directory of this machine with the nodes: DIRECTORY[:TARGET]
--platform string | Platform of the node; non-Linux ones are hollow (default "{DEFAULT_PLATFORM}")
""",
        ),
        Command(
            "rm",
            "NAME...",
            "Remove nodes and everything on them",
            "nodes:remove",
            operands=(1, None),
        ),
        *(
            Command(word, "NAME...", text, "nodes:change", operands=(1, None))
            for word, text in (
                ("stop", "Stop nodes, shutting their containers down gracefully"),
                ("start", "Start nodes that were stopped or killed"),
                ("pause", "Freeze nodes, like suspended machines"),
                ("unpause", "Resume paused nodes"),
            )
        ),
        Command(
            "mount",
            "DIRECTORY[:TARGET] [NAME...]",
            "Share a directory of this machine with nodes (all by default)\n\n"
            "Containers that start afterwards see it.",
            "nodes:mount",
            operands=(1, None),
        ),
        Command(
            "unmount",
            "TARGET [NAME...]",
            "Stop sharing a directory with nodes (all by default)",
            "nodes:unmount",
            operands=(1, None),
        ),
        Command("mounts", "", "List the shared directories", "nodes:show_mounts", operands=(0, 0)),
        Command(
            "ls",
            "[OPTIONS]",
            "List nodes (the default command)",
            "nodes:show",
            operands=(0, 0),
            flags=f"""
-a, --all | List all nodes, not only the first {_MAX_LISTED}
""",
        ),
    ),
    groups=(),
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `nodes …`."""
    return dispatch(replace(TABLE, program=prog), words or ["ls"], lab, surface)


def remove(call: Call) -> None:
    """Run `nodes rm`: remove nodes."""
    call.client.json("DELETE", "/v1/nodes", {"names": call.args})
    call.surface.out("".join(f"{name}\n" for name in call.args))


def change(call: Call) -> None:
    """Run `nodes stop`, `start`, `pause` or `unpause`."""
    for name in call.args:
        call.client.json("POST", f"/v1/nodes/{name}/{call.command.path}")
    call.surface.out("".join(f"{name}\n" for name in call.args))


def add(call: Call) -> None:
    """Run `nodes add`: create nodes and print their names."""
    names, count, surface = call.args, 0, call.surface
    if len(names) == 1 and names[0].isdecimal():
        names, count = [], int(names[0])
        if not count:
            raise InvalidParameter("nodes add: the count must be at least 1", hint="nodes add 3")
    body = {
        "names": names,
        "count": count,
        "hollow": call.flags["hollow"],
        "platform": call.flags["platform"],
        **mounts_option(call.flags["mount"]),
    }
    with phase("Starting the nodes"):
        created = call.client.json("POST", "/v1/nodes", body)
    for node in created[:_MAX_LISTED]:
        surface.out(f"{node['name']}\n")
    if len(created) > _MAX_LISTED:
        surface.out(f"… {created[-1]['name']} ({len(created)} nodes)\n")
    hollow = sum(node["kind"] == "hollow" for node in created)
    if hollow and not call.flags["hollow"]:
        surface.err("note: this lab has no namespaces, so these nodes are hollow\n")


def mounts_option(mounts: Sequence[str]) -> dict[str, list[str]]:
    """Return the request field for `DIRECTORY[:TARGET]` arguments, with absolute directories."""
    absolute = []
    for text in mounts:
        source, colon, target = text.partition(":")
        absolute.append(f"{source and os.path.abspath(os.path.expanduser(source))}{colon}{target}")
    return {"mounts": absolute} if absolute else {}


def mount(call: Call) -> None:
    """Run `nodes mount`: share a directory, and print the nodes' names."""
    body = {**mounts_option(call.args[:1]), "names": call.args[1:]}
    names = call.client.json("POST", "/v1/node-mounts", body)["nodes"]
    call.surface.out("".join(f"{name}\n" for name in names))


def unmount(call: Call) -> None:
    """Run `nodes unmount`: stop sharing a directory, and print the nodes' names."""
    body = {"target": os.path.abspath(os.path.expanduser(call.args[0])), "names": call.args[1:]}
    names = call.client.json("DELETE", "/v1/node-mounts", body)["nodes"]
    call.surface.out("".join(f"{name}\n" for name in names))


def show_mounts(call: Call) -> None:
    """Run `nodes mounts`: list the directories that each node shares with this machine."""
    everything = {"source": "/", "target": "/", "read_only": False}
    mounts = [
        {"node": node["name"], **shared}
        for node in call.client.json("GET", "/v1/nodes")
        for shared in (
            [everything] if node.get("file_system") == "machine" else node.get("mounts", ())
        )
    ]
    rows = [
        (shared["node"], shared["source"], shared["target"], "ro" if shared["read_only"] else "rw")
        for shared in mounts
    ]
    call.surface.table(Table.aligned(("NODE", "SOURCE", "TARGET", "MODE"), rows, list(mounts)))


def show(call: Call) -> None:
    """Run `nodes ls`: list the nodes."""
    nodes = call.client.json("GET", "/v1/nodes")
    listed = nodes if call.flags["all"] else nodes[:_MAX_LISTED]
    rows = [
        (
            node["name"],
            node["kind"],
            node["status"],
            node["address"] or "-",
            node["platform"],
            f"unix://{node['docker_socket']}" if node["docker_socket"] else "-",
        )
        for node in listed
    ]
    columns = ("NAME", "KIND", "STATUS", "ADDRESS", "PLATFORM", "DOCKER SOCKET")
    call.surface.table(Table.aligned(columns, rows, list(listed)))
    if len(nodes) > len(listed):
        call.surface.out(f"… and {len(nodes) - len(listed)} more (nodes ls --all)\n")
    if without_own := [node["name"] for node in nodes if node.get("file_system") == "machine"]:
        call.surface.err(
            f"note: the file system of {', '.join(without_own)} is this machine's; "
            "a node that you create again gets its own\n"
        )
