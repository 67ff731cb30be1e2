"""What a namespace or a root directory holds, in a few short lines."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import Any

WORDS = {
    "uts": "name",
    "pid": "processes",
    "mnt": "mounts",
    "net": "network",
    "ipc": "messages",
    "cgroup": "cgroup tree",
    "user": "user IDs",
}
"""What each kind of namespace holds, in the order in which the course introduces them."""

State = Mapping[str, Any]
Group = Mapping[str, Any]


def contents_of(state: State, kind: str, owner: Group, neighbours: Sequence[Group]) -> list[str]:
    """Return the lines for the namespace of `owner`. The host's processes are its `neighbours`."""
    if kind == "pid":
        return _processes(state, owner, neighbours)
    contents = state["contents"].get(f"{kind}:{owner['namespaces'].get(kind)}")
    if not contents:
        return ["not readable"]
    entries, count = contents["entries"], contents["count"]
    if kind == "uts":
        return [entries[0][0]]
    noun = "mount" if kind == "mnt" else "interface"
    names = ", ".join(entry[0] for entry in entries)
    return [f"{count} {noun}{'s' * (count != 1)}", names + ", …" * (count > len(entries))]


def root_lines(root: Mapping[str, Any], width: float) -> list[str]:
    """Return the first names in a root directory."""
    names = " ".join(root["names"]) or "(empty)"
    return wrap(names, int(width / 7), max_lines=2, placeholder=" …")


def _processes(state: State, owner: Group, neighbours: Sequence[Group]) -> list[str]:
    """Return the first processes and a count. The host sees the containers' under other PIDs."""
    everyone = [each for group in (state["host"], *state["groups"]) for each in group["processes"]]
    if owner is state["host"]:
        count, level = len(everyone) + state["others"], 0
        mains = [group["main"] for group in neighbours]
        listed = [process for process in everyone if process["pid"] in mains]
    else:
        inode = owner["namespaces"]["pid"]
        listed = [process for process in everyone if process["namespaces"].get("pid") == inode]
        count, level = len(listed), -1
    listed.sort(key=lambda process: process["chain"][level])
    lines = [f"{process['chain'][level]}: {process['command']}" for process in listed[:2]]
    return [*lines, f"and {count - len(lines)} more"] if count > len(lines) else lines
