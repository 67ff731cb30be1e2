"""Lookup of Swarm objects by name, and a helper for commands with several operands."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.swarm.spec import Find

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


def get_object(call: Call, kind: str, reference: str) -> dict[str, Any]:
    """Return the Swarm object at GET /KIND/REFERENCE."""
    obj: dict[str, Any] = call.client.request("GET", f"/{kind}/{reference}").json()
    return obj


def self_id(call: Call) -> str:
    """Return the ID of the engine's own node. Raises CommandError if it is not in a swarm."""
    node_id = call.client.request("GET", "/info").json()["Swarm"].get("NodeID")
    if not node_id:
        # Listing nodes fails with the engine's own message, which explains the problem better.
        call.client.request("GET", "/nodes")
        raise CommandError("node ID not found in /info")
    return str(node_id)


def id_resolver(call: Call) -> Find:
    """Return a function that resolves the name of a network, secret or config to its ID."""

    @cache
    def find(kind: str, name: str) -> str:
        if kind == "network":
            network = call.client.request(
                "GET", f"/networks/{name}", query={"scope": "swarm"}
            ).json()
            return str(network["Id"])
        query = {"filters": {"name": {name: True}}}
        for obj in call.client.request("GET", f"/{kind}s", query=query).json() or ():
            if name in (obj["Spec"]["Name"], obj["ID"]):
                return str(obj["ID"])
        raise CommandError(f"{kind} not found: {name}")

    return find


def for_each_operand(call: Call, act: Callable[[str], Any]) -> None:
    """Call `act` on each operand and print a line for each success; raise all failures at
    the end.
    """
    failures = []
    for name in call.args:
        try:
            act(name)
        except LabkitError as error:
            failures.append(getattr(error, "sentence", error.message))
            continue
        call.surface.out(f"{name}\n")
    if failures:
        raise CommandError("\n".join(failures))
