"""Released names of `labkit.commands` that labkit itself no longer uses."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from labkit.client import Client
from labkit.commands.advice.docker import _evidence, _mounts_and_ports
from labkit.commands.advice.typed_line import read_line
from labkit.commands.docker import COMMANDS
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind


def remark_on_run(argv: Sequence[str], connect: Callable[[], Client]) -> str | None:
    """Return a remark on the volumes or ports of a container that was created, or None."""
    return _mounts_and_ports(read_line(COMMANDS, "", argv), _evidence(argv, connect))


def list_namespace(call: Call, kind: Kind) -> str:
    return call.search_namespace(kind)


GROUPS: dict[str, str] = {
    "nodes": "Simulated hosts: add, rm, stop, start, pause, unpause, ls",
    "swarm": "A cluster of managers and workers: up, status, down",
    "chaos": "Inject faults into the cluster and list past ones",
    "raft": "Each manager's Raft state: role, term, vote, log",
    "clock": "Switch between Docker's timeouts and faster ones",
}
