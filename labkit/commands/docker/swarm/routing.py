"""The choice of a manager for Swarm's commands, when no engine was chosen.

Only commands that the lab host would refuse are redirected.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.listing import abbreviate
from labkit.client.selection import Selection

if TYPE_CHECKING:
    from labkit.base.types import JsonDict
    from labkit.client import Client
    from labkit.commands.grammar.flags import Flags
    from labkit.commands.surface import Surface


_LISTING_TIMEOUT_S = 3
_MANAGER_GROUPS = ("service ", "node ", "secret ", "config ", "stack ")
_MANAGER_COMMANDS = ("swarm ca", "swarm join-token", "swarm unlock-key", "swarm update")


def client_for(path: str, flags: Flags, client: Client, surface: Surface) -> Client:
    """Return the client that runs the command `path`. Raises CommandError if no manager is up."""
    if not _needs_manager(path, flags):
        return client
    managers = managers_elsewhere(client)
    if not managers:
        return client
    name = choose_manager(managers, path)
    surface.note(f"sent to {name}, because the lab host is in no swarm")
    return _node_client(name, client.selection)


def _node_client(name: str, selection: Selection) -> Client:
    from labkit.client import Client
    from labkit.client.node_contexts import node_address

    return Client(selection, node_address(name, selection.paths), name=name)


def choose_manager(managers: list[JsonDict], path: str) -> str:
    """Return the manager for the command `path`. Raises CommandError if none is up."""
    running = [node for node in managers if node["status"] == "running"]
    if not running:
        action = "unpause" if managers[0]["status"] == "paused" else "start"
        raise CommandError(
            f"docker {path}: no manager of the lab's swarm is running",
            hint=f"labkit nodes {action} {managers[0]['name']}",
        )
    # The first rather than the leader, so that `self` and `node ps` mean the same node each time.
    in_quorum = [node for node in running if node["manager"] in ("Leader", "Reachable")]
    return str((in_quorum or running)[0]["name"])


def list_on_manager(client: Client, path: str, query: JsonDict) -> list[JsonDict]:
    """Return a listing of the swarm that `client` leads to, or none unless it comes promptly."""
    try:
        if managers := managers_elsewhere(client):
            client = _node_client(choose_manager(managers, path), client.selection)
        with closing(client):
            return list(client.json("GET", path, query=query, timeout_s=_LISTING_TIMEOUT_S))
    except (LabkitError, OSError):
        return []


def note_swarm_networks(client: Client, surface: Surface) -> None:
    """Say where the overlay networks are that a listing of the lab host lacks."""
    if not surface.is_read or not managers_elsewhere(client):
        return
    networks = list_on_manager(client, "/networks", {"filters": {"scope": ["swarm"]}})
    if names := sorted(network["Name"] for network in networks if not network["Ingress"]):
        command = "%swarm" if surface.is_cell else "labkit swarm"
        surface.note(
            f"the lab host is in no swarm; the swarm's managers have {abbreviate(names, 8)}: "
            f"`{command} network ls`"
        )


def _needs_manager(path: str, flags: Flags) -> bool:
    if path == "network create":
        return bool(flags["driver"] == "overlay" or flags["scope"] == "swarm")
    if path == "stack config":
        return False
    return path.startswith(_MANAGER_GROUPS) or path in _MANAGER_COMMANDS


def managers_elsewhere(client: Client) -> list[JsonDict]:
    """Return the managers of the lab's swarm, if `client` is the default and is in no swarm."""
    if not getattr(client, "is_default", False):
        return []
    from labkit.client import LabClient

    lab = LabClient(client.selection)
    try:
        if client.json("GET", "/info")["Swarm"]["LocalNodeState"] != "inactive":
            return []
        nodes = lab.json("GET", "/v1/swarm")["nodes"]
    except LabkitError:
        return []  # there is no swarm, or the command itself reports the problem
    finally:
        lab.close()
    return engine_managers(nodes)


def engine_managers(nodes: list[JsonDict]) -> list[JsonDict]:
    """Return those of a swarm's nodes that are managers with an engine of their own, by name."""
    managers = [node for node in nodes if node["role"] == "manager" and node["kind"] == "namespace"]
    return sorted(managers, key=lambda node: node["name"])
