"""The swarm of `labkit swarm up`: lab nodes that initialize and join it in the usual way.

LABKIT_HOME/swarm-up.json lists its nodes.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.controlplane.members.admin import RemoteMemberAdmin

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.nodes.registry import Nodes
    from labkit.daemon.swarm.agent.membership import Membership


_FILE = "swarm-up.json"


class NodesSwarm:
    """A swarm on real nodes. Its managers run in a control process, reached through `steering`."""

    def __init__(self, paths: LabPaths, controls: ControlProcesses, record: JsonDict) -> None:
        self.managers: list[str] = [str(name) for name in record["managers"]]
        """The managers that the swarm was created with."""
        self.nodes: list[str] = [*self.managers, *(str(name) for name in record["workers"])]
        self.cluster = str(record["cluster"])
        self._controls = controls
        self._file = paths.home / _FILE
        self.steering = RemoteMemberAdmin(self._request)

    async def _request(self, method: str, path: str, body: Any) -> Any:
        return await self._controls.get(self.cluster).ask(CONTROL, method, path, body)

    @classmethod
    def restore(cls, paths: LabPaths, controls: ControlProcesses) -> NodesSwarm | None:
        """Return the swarm of a previous daemon, if any. Raises Conflict if its record is
        damaged.
        """
        file = paths.home / _FILE
        try:
            record = json.loads(file.read_text())
            swarm = cls(paths, controls, record)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Conflict(f"cannot read {file}: {error}") from None
        return swarm if swarm.cluster in controls.all else None

    @classmethod
    async def create(
        cls,
        paths: LabPaths,
        controls: ControlProcesses,
        nodes: Nodes,
        names: tuple[Sequence[str], Sequence[str]],
        cluster: str,
        clock: str,
    ) -> NodesSwarm:
        """Initialize the swarm on the first manager, and join the other nodes with its tokens."""
        managers, workers = names
        first = _membership(nodes, managers[0])
        await first.init({"LabkitClock": clock, "LabkitCluster": cluster})
        record = {"cluster": cluster, "managers": [*managers], "workers": [*workers]}
        swarm = cls(paths, controls, record)
        await asyncio.to_thread(write_json, swarm._file, record)
        tokens = (await first.ask("GET", "/swarm"))["JoinTokens"]
        join = [(name, tokens["Manager"]) for name in managers[1:]]
        join += [(name, tokens["Worker"]) for name in workers]
        address = [first.address]
        joining = [
            _membership(nodes, name).join({"RemoteAddrs": address, "JoinToken": token})
            for name, token in join
        ]
        for outcome in await asyncio.gather(*joining, return_exceptions=True):
            if isinstance(outcome, BaseException):
                await swarm.remove()
                raise outcome
        return swarm

    async def mark_node_down(self, node: str) -> None:
        """Report a stopped or killed node to the control process at once.

        That process detects it by itself, but a request right afterwards must not see the node's
        manager as up.
        """
        with contextlib.suppress(LabkitError):
            await self._request("DELETE", f"/managers/{node}", None)

    async def remove(self) -> None:
        """Remove the swarm. Its nodes and their tasks keep running."""
        if self.cluster in self._controls.all:
            await self._controls.remove(self.cluster)
        await asyncio.to_thread(self._file.unlink, missing_ok=True)


def _membership(nodes: Nodes, name: str) -> Membership:
    membership = nodes.get(name).membership
    assert membership is not None, "a real node that runs can be in a swarm"
    return membership
