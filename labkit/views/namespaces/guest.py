"""The namespaces view's experiment: a second container that shares what the reader chooses."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.views.common.actions import Effect, action

GUEST = "guest"
GUEST_KEY, REMOVAL = "guest slot", "remove guest"
"""The keys of the place where the guest would be, and of the button that removes it."""
_COMMAND = ["sleep", "2d"]

Group = Mapping[str, Any]


def find_guest(groups: Sequence[Group]) -> Group | None:
    """Return the experiment's container. A user's own of that name runs something else."""
    for group in groups:
        commands = [process["command"].split() for process in group["processes"]]
        if (group["kind"], group["name"]) == ("container", GUEST) and _COMMAND in commands:
            return group
    return None


def guest_actions(neighbour: str, groups: Sequence[Group]) -> list[dict[str, Any]]:
    """Return the actions that start the guest beside the container `neighbour`, or remove it."""
    if find_guest(groups):
        effect = Effect(f"removed the container {GUEST}")
        argv = ["docker", "rm", "-f", GUEST]
        return [action(f"Remove {GUEST}", argv, effect, control=REMOVAL)]
    if any(group["name"] == GUEST for group in groups):
        return []
    options = {
        f"the network of {neighbour}": ["--network", f"container:{neighbour}"],
        f"the processes of {neighbour}": ["--pid", f"container:{neighbour}"],
        "the host’s network": ["--network", "host"],
        "the host’s name": ["--uts", "host"],
        "nothing": [],
    }
    actions = []
    for label, option in options.items():
        argv = ["docker", "run", "-d", "--name", GUEST, *option, "busybox", *_COMMAND]
        did = f"started a container {GUEST} that shares {label}"
        effect = Effect(did, undo={GUEST: [f"docker rm -f {GUEST}"]})
        heading = f"Start a container {GUEST} that shares"
        actions.append(action(label, argv, effect, on=GUEST_KEY, group=heading))
    return actions
