"""The `kubectl annotate` command."""

from __future__ import annotations

from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import UPDATE_FLAGS
from labkit.commands.kubectl.updates import update_metadata

COMMANDS = (
    Command(
        "annotate",
        "TYPE NAME KEY=VALUE... | KEY-...",
        "Add, change or remove annotations of objects",
        "cmd.annotate:annotate",
        flags=UPDATE_FLAGS
        + """\
-A, --all-namespaces | Include objects from all namespaces
    --field-selector string | Filter by field, such as status.phase=Running
    --list      | Print the annotations of each object
    --overwrite | Allow changing the value of an existing annotation
""",
    ),
)


def annotate(call: Call) -> int:
    """Run `kubectl annotate`."""
    return update_metadata(call, "annotations", "annotated")
