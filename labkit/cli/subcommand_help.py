"""The help of `labkit` and `%lab`, and their advice on a command that they do not have."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence

from labkit.cli.subcommands import ENTRIES, GROUPS, HIDDEN

HELP_WORDS = ("help", "--help", "-h")


def overview(program: str, description: str, summaries: Mapping[str, str]) -> str:
    """Return the help of `program`, given the summary of each command that it has."""
    remaining = {name: summary for name, summary in summaries.items() if name not in HIDDEN}
    width = max(map(len, remaining))
    sections = [f"Usage:  {program} COMMAND", description]
    for title, group in GROUPS.items():
        names = [name for name in group if name in remaining]
        lines = [f"  {name:<{width}}  {remaining.pop(name)}" for name in names]
        if lines:
            sections.append("\n".join([f"{title}:", *lines]))
    sections.append("More:\n" + textwrap.indent(textwrap.fill(", ".join(remaining)), "  "))
    sections.append(f"Run '{program} help COMMAND' for more on a command.")
    return "\n\n".join(sections) + "\n"


def help_arguments(topic: Sequence[str]) -> list[str]:
    """Return the arguments that print the help for `help TOPIC…`, or none for the overview.

    Operands are dropped: `docker run busybox --help` would start a container.
    """
    if not topic or topic[0] in (*HELP_WORDS, "version"):
        return []
    has_commands = topic[0] in ENTRIES and ENTRIES[topic[0]].operands == "COMMAND"
    return [*topic[: 2 if has_commands or topic[0] == "view" else 1], "--help"]


def suggest(program: str, name: str) -> str:
    """Return what to type in place of `PROGRAM NAME`, which is no command."""
    from labkit.client.diagnosis.patterns import closest

    nearest = name if name in ENTRIES else closest(name, ENTRIES)
    if nearest is None:
        return f"{program} --help"
    entry = ENTRIES[nearest]
    if program == "%lab":
        return (
            f"%lab {nearest}"
            if entry.magic
            else entry.instead or f"labkit {nearest} (in a terminal)"
        )
    spelling = f"labkit {nearest}" if entry.terminal else entry.instead or f"%lab {nearest}"
    return f"{spelling} (in a notebook)" if spelling.startswith("%") else spelling
