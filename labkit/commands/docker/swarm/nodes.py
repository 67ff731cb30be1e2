"""`node ls`, `update`, `promote`, `demote`, `rm`."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.docker.formatter.rows import natural_sort_key
from labkit.commands.docker.options.container import parse_key_values
from labkit.commands.docker.swarm.lookup import for_each_operand, get_object, self_id
from labkit.commands.grammar.formatting import ListingFormat, filters_of, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_VIEW = ListingFormat(
    type_name="*node.nodeContext",
    headings={
        "ID": "ID",
        "Self": "",
        "Hostname": "HOSTNAME",
        "Status": "STATUS",
        "Availability": "AVAILABILITY",
        "ManagerStatus": "MANAGER STATUS",
        "EngineVersion": "ENGINE VERSION",
        "TLSStatus": "TLS STATUS",
    },
    table="{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t{{.Availability}}\t"
    "{{.ManagerStatus}}\t{{.EngineVersion}}",
    raw="node_id: {{.ID}}\nhostname: {{.Hostname}}\nstatus: {{.Status}}\n"
    "availability: {{.Availability}}\nmanager_status: {{.ManagerStatus}}\n",
    raw_quiet="node_id: {{.ID}}",
)


def listing(call: Call) -> None:
    """List the nodes, marking the engine's own node with a star."""
    query = {"filters": filters_of(call.flags["filter"])}
    nodes = call.client.request("GET", "/nodes", query=query).json() or []
    info = call.client.request("GET", "/info").json()["Swarm"] if nodes else {}
    nodes.sort(key=lambda node: natural_sort_key(node["Description"].get("Hostname", "")))
    rows = [_row(node, info) for node in nodes]
    show(call.surface, _VIEW, rows, call.flags["format"], quiet=call.flags["quiet"])


def _row(node: JsonDict, info: JsonDict) -> JsonDict:
    description, manager = node["Description"], node.get("ManagerStatus") or {}
    reachability = "Leader" if manager.get("Leader") else manager.get("Reachability", "")
    root = ((info.get("Cluster") or {}).get("TLSInfo") or {}).get("TrustRoot")
    node_root = (description.get("TLSInfo") or {}).get("TrustRoot")
    tls_status = (
        "Unknown"
        if not node_root or not root
        else "Ready"
        if node_root == root
        else "Needs Rotation"
    )
    return {
        "ID": node["ID"],
        "Self": node["ID"] == info.get("NodeID"),
        "Hostname": description.get("Hostname", ""),
        "Status": node["Status"]["State"].capitalize(),
        "Availability": node["Spec"]["Availability"].capitalize(),
        "ManagerStatus": reachability.capitalize(),
        "EngineVersion": (description.get("Engine") or {}).get("EngineVersion", ""),
        "TLSStatus": tls_status,
    }


def _update_node(call: Call, name: str, change: Callable[[JsonDict], None]) -> bool:
    """Apply `change` to a node's spec and send it; return False if nothing changed."""
    node = get_object(call, "nodes", self_id(call) if name == "self" else name)
    spec = {**node["Spec"], "Labels": dict(node["Spec"].get("Labels") or {})}
    change(spec)
    if spec == {**node["Spec"], "Labels": node["Spec"].get("Labels") or {}}:
        return False
    query = {"version": node["Version"]["Index"]}
    call.client.request("POST", f"/nodes/{node['ID']}/update", query=query, json=spec)
    return True


def update(call: Call) -> None:
    """Change a node's role, availability or labels."""
    flags, name = call.flags, call.args[0]

    def change(spec: JsonDict) -> None:
        if flags.given("role"):
            spec["Role"] = flags["role"]
        if flags.given("availability"):
            spec["Availability"] = flags["availability"]
        spec["Labels"] |= parse_key_values(flags["label-add"])
        for key in flags["label-rm"]:
            if key not in spec["Labels"]:
                raise CommandError(f"key {key} doesn't exist in node's labels")
            del spec["Labels"][key]

    _update_node(call, name, change)
    call.surface.out(f"{name}\n")


def promote(call: Call) -> None:
    """Promote nodes to managers."""
    _set_role(call, "manager", "Node {} promoted to a manager in the swarm.",
              "Node {} is already a manager.")  # fmt: skip


def demote(call: Call) -> None:
    """Demote nodes to workers."""
    _set_role(call, "worker", "Manager {} demoted in the swarm.", "Node {} is already a worker.")


def _set_role(call: Call, role: str, changed_message: str, unchanged_message: str) -> None:
    for name in call.args:
        message = (
            changed_message
            if _update_node(call, name, lambda spec: spec.update(Role=role))
            else unchanged_message
        )
        call.surface.out(message.format(name) + "\n")


def remove(call: Call) -> None:
    """Remove nodes from the swarm."""
    query = {"force": call.flags["force"]}
    for_each_operand(
        call, lambda name: call.client.request("DELETE", f"/nodes/{name}", query=query)
    )
