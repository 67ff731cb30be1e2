"""Docker's error messages for operations that a host's swarm role does not allow."""

from __future__ import annotations

IN_A_SWARM = (
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join '
    "another one."
)
WORKER = (
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. "
    "Please run this command on a manager node or promote the current node to a manager."
)
JOIN_TIMEOUT = (
    "Timeout was reached before node joined. The attempt to join the swarm will continue in the "
    'background. Use the "docker info" command to see the current swarm status of your node.'
)
_LEAVING = "You are attempting to leave the swarm on a node that is participating as a manager. "
_FORCED = (
    "The only way to restore a swarm that has lost consensus is to reinitialize it with "
    "`--force-new-cluster`. Use `--force` to suppress this message."
)
MANAGER_LEAVES = _LEAVING + _FORCED


def manager_leave_warning(up: int, others: int) -> str:
    """Return the error for a manager that leaves without --force while `up` of `others` run."""
    if not others:
        return (
            f"{_LEAVING}Removing the last manager erases all current state of the swarm. "
            "Use `--force` to ignore this message."
        )
    # A manager that leaves stays a Raft member, so it still counts towards the quorum's size.
    if up <= (others + 1) // 2:
        return (
            f"{_LEAVING}Removing this node leaves {up} managers out of {others + 1}. Without a "
            f"Raft quorum your swarm will be inaccessible. {_FORCED}"
        )
    return MANAGER_LEAVES
