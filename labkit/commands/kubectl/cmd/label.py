"""The `kubectl label` command, and the metadata update that `annotate` shares."""

from __future__ import annotations

from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import UPDATE_FLAGS
from labkit.commands.kubectl.updates import (
    update_metadata,
)

COMMANDS = (
    Command(
        "label",
        "TYPE NAME KEY=VALUE... | KEY-...",
        "Add, change or remove labels of objects",
        "cmd.label:label",
        flags=UPDATE_FLAGS
        + """\
-A, --all-namespaces | Include objects from all namespaces
    --field-selector string | Filter by field, such as status.phase=Running
    --list      | Print the labels of each object
    --overwrite | Allow changing the value of an existing label
""",
    ),
)


def label(call: Call) -> int:
    """Run `kubectl label`."""
    return update_metadata(call, "labels", "labeled")
