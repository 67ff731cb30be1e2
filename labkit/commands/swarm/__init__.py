"""The cluster commands `nodes`, `swarm`, `chaos`, `raft` and `clock`, for `labkit` and `%lab`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from labkit.client.selection import Selection

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


def run(
    group: str, words: Sequence[str], lab: LabClient, surface: Surface, *, prog: str = "labkit"
) -> int:
    """Run one command line; `prog` is what stands before the group in help texts.

    Raises LabkitError with a hint for what cannot be done.
    """
    from labkit.commands.swarm import chaos, nodes, raft, swarm

    groups: dict[str, Callable[[Sequence[str], LabClient, Surface, str], int]] = {
        "nodes": nodes.run,
        "swarm": swarm.run,
        "chaos": chaos.run,
        "raft": raft.run,
        "clock": raft.run_clock,
    }
    return groups[group](words, lab, surface, f"{prog} {group}" if prog else f"%{group}")


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run a cluster command in a terminal; the first argument is the group, such as `nodes`."""
    from labkit.commands.terminal import run_for_lab

    group, *words = argv
    return run_for_lab(
        group, lambda lab, surface: run(group, words, lab, surface), selection, timeout_s=600
    )
