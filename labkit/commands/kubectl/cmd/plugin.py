"""The `kubectl plugin list` command."""

from __future__ import annotations

import os

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.commands import find_command
from labkit.commands.kubectl.plugins import PREFIX, plugin_files

COMMANDS = (
    Command(
        "plugin list",
        "",
        "List the programs named kubectl-NAME on PATH, which run as kubectl NAME",
        "cmd.plugin:list_plugins",
        operands=(0, 0),
        flags="    --name-only | Print the programs' names without their directories\n",
    ),
)


def list_plugins(call: Call) -> int:
    """Run `kubectl plugin list`."""
    files = list(plugin_files())
    if not files:
        raise CommandError("error: unable to find any kubectl plugins in your PATH")
    call.out("The following compatible plugins are available:\n")
    first_by_name: dict[str, str] = {}
    has_warnings = False
    for file in files:
        call.out(file.name if call.flags["name-only"] else str(file))
        first = first_by_name.setdefault(file.name, str(file))
        words = [word.replace("_", "-") for word in file.name.removeprefix(PREFIX).split("-")]
        path, command, _ = find_command(words)
        if not os.access(file, os.X_OK):
            problem = "identified as a kubectl plugin, but it is not executable"
        elif first != str(file):
            problem = f"is overshadowed by a similarly named plugin: {first}"
        elif command is not None:
            problem = f'overwrites existing command: "kubectl {path}"'
        else:
            continue
        call.warn(f"  - warning: {file} {problem}")
        has_warnings = True
    return int(has_warnings)
