"""`chaos …`: injecting faults into the cluster, and listing them with `chaos ls`."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.commands.grammar.dispatch import dispatch, whole_number
from labkit.commands.grammar.flags import Validators
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


TABLE = Tree(
    program="chaos",
    description="Inject faults into the cluster's messages and, on real nodes, its "
    "packets.\n\nA NODE is "
    "a name or `leader`; a SIDE is one or more nodes separated by commas.",
    commands=(
        Command(
            "partition",
            "SIDE...",
            "Cut the network between sides\n\nA single side is cut off from all other nodes.",
            "chaos:inject_fault",
            operands=(1, None),
        ),
        Command(
            "heal",
            "[SIDE...]",
            "Remove all network faults, or those between sides",
            "chaos:inject_fault",
            operands=(0, 2),
        ),
        *(
            Command(word, "NODE|leader", text, "chaos:inject_fault", operands=(1, 1))
            for word, text in (
                ("kill", "Crash a node, as if its power had failed"),
                ("restart", "Start a node again, killing it first if it is running"),
                ("pause", "Freeze all processes of a node"),
                ("resume", "Resume a paused node"),
            )
        ),
        *(
            Command(
                word, "SIDE... AMOUNT", text, "chaos:inject_fault_with_amount", operands=(2, None)
            )
            for word, text in (
                ("slow", "Delay the traffic between sides\n\n`slow a b 200ms`"),
                ("lose", "Drop a share of the traffic between sides\n\n`lose a b 30%`"),
            )
        ),
        Command(
            "clock-skew",
            "NODE|leader AMOUNT",
            "Let a manager's clock run fast or slow\n\n"
            "`clock-skew leader 10%` makes it fast, `clock-skew leader -- -10%` slow.",
            "chaos:inject_fault_with_amount",
            operands=(2, 2),
        ),
        Command(
            "monkey",
            "[OPTIONS] [stop]",
            "Inject random faults repeatedly until `monkey stop`",
            "chaos:monkey",
            operands=(0, 1),
            flags="""
--every string | Time between faults (default "5s")
""",
        ),
        Command(
            "ls",
            "[OPTIONS]",
            "List the injected faults (the default command)",
            "chaos:show",
            operands=(0, 0),
            flags="""
-n, --last int | Show only this many of the latest faults (default 20)
""",
        ),
    ),
    groups=(),
)
_VALIDATORS: Validators = {"last": whole_number}


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `chaos …`."""
    tree = replace(TABLE, program=prog)
    return dispatch(tree, words or ["ls"], lab, surface, _VALIDATORS)


def inject_fault(call: Call) -> None:
    """Run `chaos partition`, `heal`, `kill`, `restart`, `pause` or `resume`, which take
    only nodes.
    """
    _post_fault(call, call.args)


def inject_fault_with_amount(call: Call) -> None:
    """Run `chaos slow`, `lose` or `clock-skew`, whose last operand is an amount."""
    _post_fault(call, call.args[:-1], call.args[-1])


def monkey(call: Call) -> None:
    """Run `chaos monkey`: start or stop injecting random faults."""
    if call.args not in ([], ["stop"]):
        raise InvalidParameter(
            f"monkey: unknown argument '{call.args[0]}'; expected stop", hint=f"{call.name} --help"
        )
    _post_fault(call, call.args, "" if call.args else call.flags["every"])


def _post_fault(call: Call, nodes: Sequence[str], amount: str = "") -> None:
    body = {"action": call.command.path, "nodes": list(nodes), "amount": amount}
    entry = call.client.json("POST", "/v1/chaos", body)
    call.surface.out(f"{_describe_fault(entry)}\n")
    for note in entry["notes"]:
        call.surface.err(f"note: {note}\n")


def _describe_fault(entry: dict[str, Any]) -> str:
    return " ".join(word for word in (entry["action"], *entry["nodes"], entry["amount"]) if word)


def show(call: Call) -> None:
    """Run `chaos ls`: list past faults and the links that are faulty now."""
    surface, count = call.surface, call.flags["last"]
    state = call.client.json("GET", "/v1/chaos")
    entries = state["log"][-count:] if count > 0 else []
    rows = [
        (
            time.strftime("%H:%M:%S", time.localtime(entry["at"])),
            entry["by"],
            entry["action"],
            " ".join(entry["nodes"]) or "-",
            entry["amount"] or "-",
            entry["error"] or "; ".join(entry["notes"]) or "-",
        )
        for entry in entries
    ]
    columns = ("AT", "BY", "ACTION", "NODES", "AMOUNT", "NOTE")
    surface.table(Table.aligned(columns, rows, entries))
    if state["monkey"]:
        surface.out(f"\nthe chaos monkey is running: {state['monkey']}\n")
    if state["wires"]:
        surface.out("\nbroken now:\n")
        for link in state["wires"]:
            surface.out(f"  {link['from']} → {link['to']}: {_describe_link_fault(link)}\n")


def _describe_link_fault(link: dict[str, Any]) -> str:
    if link["cut"]:
        return "cut"
    parts = [f"loses {link['loss']:.0%}"] if link["loss"] else []
    parts += [f"{link['delay_ms']:g} ms slower"] if link["delay_ms"] else []
    return ", ".join(parts)
