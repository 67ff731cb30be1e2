"""The `kubectl taint` command."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import AT_LEAST_ONE, DRY_RUN, SELECTOR
from labkit.commands.kubectl.updates import MERGE, dry_run_suffix, fetch_nodes, path_of

COMMANDS = (
    Command(
        "taint",
        "NODE KEY=VALUE:EFFECT... | KEY-...",
        "Add or remove taints, which keep pods off a node",
        "cmd.taint:taint",
        operands=AT_LEAST_ONE,
        flags=DRY_RUN
        + SELECTOR
        + "    --all | Select all nodes\n"
        + "    --overwrite | Allow replacing a taint with the same key and effect\n",
    ),
)


def taint(call: Call) -> int:
    """Run `kubectl taint`."""
    args = call.args[1:] if call.args[0] in ("node", "nodes", "no") else call.args
    names = [arg for arg in args if ":" not in arg and "=" not in arg and not arg.endswith("-")]
    updates = [arg for arg in args if arg not in names]
    if not updates:
        raise CommandError("error: at least one taint update is required")
    for kind, value in fetch_nodes(call, names):
        taints: list[Mapping[str, Any]] = list(value.get("spec", {}).get("taints") or ())
        removed = False
        for arg in updates:
            key, _, effect = arg.removesuffix("-").partition(":")
            key, _, text = key.partition("=")
            remaining = [
                existing
                for existing in taints
                if existing["key"] != key or (effect and existing["effect"] != effect)
            ]
            if arg.endswith("-"):
                if len(remaining) == len(taints):
                    raise CommandError(f'error: taint "{arg[:-1]}" not found')
                removed = True
            else:
                if len(remaining) < len(taints) and not call.flags["overwrite"]:
                    raise CommandError(
                        f"error: node {value['metadata']['name']} already has {key} taint(s) with "
                        "same effect(s) and --overwrite is false"
                    )
                remaining.append({"key": key, "effect": effect} | ({"value": text} if text else {}))
            taints = remaining
        call.write("PATCH", path_of(kind, value), {"spec": {"taints": taints}}, content=MERGE)
        verb = (
            "untainted" if removed and len(updates) == 1 else "modified" if removed else "tainted"
        )
        call.out(f"{kind.display_name(value['metadata']['name'])} {verb}{dry_run_suffix(call)}")
    return 0
