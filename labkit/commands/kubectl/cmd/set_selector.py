"""The `kubectl set selector` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import parse_labels
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import AT_LEAST_ONE, UPDATE_FLAGS
from labkit.commands.kubectl.updates import MERGE, path_of, print_write_result, send_patch

COMMANDS = (
    Command(
        "set selector",
        "service NAME KEY=VALUE,...",
        "Replace the selector of a Service",
        "cmd.set_selector:set_selector",
        operands=AT_LEAST_ONE,
        flags=UPDATE_FLAGS,
    ),
)


def set_selector(call: Call) -> int:
    """Run `kubectl set selector`."""
    labels = parse_labels(call.args.pop())
    for kind, value in target_objects(call):
        if kind.kind != "Service":
            raise CommandError("error: setting a selector is only supported for Services")
        removed = dict.fromkeys((value.get("spec") or {}).get("selector") or ())
        body = {"spec": {"selector": removed | labels}}
        after = send_patch(call, path_of(kind, value), value, body, MERGE, manager="kubectl-set")
        print_write_result(call, kind, after, "selector updated")
    return 0
