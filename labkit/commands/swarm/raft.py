"""The `raft` command, which shows each manager's Raft state, and `clock`, which sets the
tick rate.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.commands.grammar.dispatch import CommandLineError, parse_command_line
from labkit.commands.grammar.tree import Command, Tree
from labkit.commands.surface import Table
from labkit.commands.swarm.swarm import describe_clock

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


_COLUMNS = ("NAME", "ROLE", "TERM", "VOTE", "LEADER", "LOG", "COMMIT", "APPLIED", "LAST TERM")
_RAFT = Command(
    "",
    "[OPTIONS]",
    "Show each manager's current Raft state",
    "raft:run",
    operands=(0, 0),
    flags="""
--short | Show only the role and the term
""",
)
_CLOCK = Command(
    "",
    "[docker|fast]",
    "Show or change how fast the managers' clocks tick\n\n"
    "docker: one tick per second, as in Docker Swarm; fast: twenty per second, for lessons.",
    "",
    operands=(0, 1),
)
TABLE = Tree("labkit", "", (replace(_RAFT, path="raft"), replace(_CLOCK, path="clock")), ())


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `raft`: print a table of the managers' Raft state."""
    line = parse_command_line(prog, _RAFT, words, surface)
    if line is None:
        return 0
    flags, _ = line
    managers = lab.json("GET", "/v1/raft")
    names = {manager["id"]: manager["name"] for manager in managers}
    columns = _COLUMNS[: _COLUMNS.index("TERM") + 1] if flags["short"] else _COLUMNS
    rows = []
    for manager in managers:
        cells = _cells(manager, names)
        rows.append(tuple(cells.get(column, "") for column in columns))
    surface.table(Table.aligned(columns, rows, managers))
    return 0


def _cells(manager: dict[str, Any], names: dict[int, str]) -> dict[str, str]:
    if "role" not in manager:
        return {"NAME": manager["name"], "ROLE": "did not come up"}
    role = manager["role"].replace("pre_candidate", "pre-vote")
    if manager["paused"]:
        role += " (paused)"
    if not manager["up"]:
        role = "down"
    return {
        "NAME": manager["name"],
        "ROLE": role,
        "TERM": str(manager["term"]),
        "VOTE": names.get(manager["vote"], "-"),
        "LEADER": names.get(manager["leader"], "-"),
        "LOG": f"{manager['first']}..{manager['last']}" if manager["last"] else "empty",
        "COMMIT": str(manager["commit"]),
        "APPLIED": str(manager["applied"]),
        "LAST TERM": str(manager["last_term"]),
    }


def run_clock(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `clock [docker|fast]`: set the Raft timing if one is given, then print it."""
    line = parse_command_line(prog, _CLOCK, words, surface)
    if line is None:
        return 0
    clock = "".join(line[1])
    if clock not in ("", "docker", "fast"):
        raise CommandLineError(
            f"unknown clock '{clock}': expected docker or fast", hint=f"{prog} --help"
        )
    status = lab.json("POST", "/v1/swarm/clock", {"clock": clock})
    surface.out(f"{describe_clock(status)}\n")
    return 0
