"""A swarm that `labkit swarm up` made: nodes of this lab that began and joined it as any would.

LABKIT_HOME/swarm-up.json says which nodes they are.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError
from labkit.base.paths import LabPaths
from labkit.daemon.managers.folder import CONTROL
from labkit.daemon.managers.members.diskidentity import write_json
from labkit.daemon.managers.members.steering import FarSteering

if TYPE_CHECKING:
    from labkit.daemon.agents.membership import Membership
    from labkit.daemon.managers.control import Controls
    from labkit.daemon.nodes.registry import Nodes

__all__ = ["NodesSwarm"]

_FILE = "swarm-up.json"
Json = dict[str, Any]


class NodesSwarm:
    """Its managers are in a control process; `steering` reaches them."""

    def __init__(self, paths: LabPaths, controls: Controls, record: Json) -> None:
        self.managers: list[str] = [str(name) for name in record["managers"]]
        """Those that it began with."""
        self.nodes: list[str] = [*self.managers, *(str(name) for name in record["workers"])]
        self._cluster = str(record["cluster"])
        self._controls = controls
        self._file = paths.home / _FILE
        self.steering = FarSteering(self._ask)

    async def _ask(self, method: str, path: str, body: Any) -> Any:
        return await self._controls.get(self._cluster).ask(CONTROL, method, path, body)

    @classmethod
    def found(cls, paths: LabPaths, controls: Controls) -> NodesSwarm | None:
        """The one of an earlier daemon. Raises Conflict when its record is damaged."""
        file = paths.home / _FILE
        try:
            record = json.loads(file.read_text())
            found = cls(paths, controls, record)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Conflict(f"cannot read {file}: {error}") from None
        return found if found._cluster in controls.all else None

    @classmethod
    async def begin(
        cls,
        paths: LabPaths,
        controls: Controls,
        nodes: Nodes,
        names: tuple[Sequence[str], Sequence[str]],
        cluster: str,
        clock: str,
    ) -> NodesSwarm:
        """The first manager begins it, the other nodes join with its tokens."""
        managers, workers = names
        first = _membership(nodes, managers[0])
        await first.init({"LabkitClock": clock, "LabkitCluster": cluster})
        record = {"cluster": cluster, "managers": [*managers], "workers": [*workers]}
        found = cls(paths, controls, record)
        await asyncio.to_thread(write_json, found._file, record)
        tokens = (await first.ask("GET", "/swarm"))["JoinTokens"]
        join = [(name, tokens["Manager"]) for name in managers[1:]]
        join += [(name, tokens["Worker"]) for name in workers]
        address = [first.address]
        joining = [
            _membership(nodes, name).join({"RemoteAddrs": address, "JoinToken": token})
            for name, token in join
        ]
        for done in await asyncio.gather(*joining, return_exceptions=True):
            if isinstance(done, BaseException):
                await found.remove()
                raise done
        return found

    async def ended(self, node: str) -> None:
        """The node has just been stopped or killed. The managers' process notices by itself, but
        whoever asks right after is not to hear that its manager is up."""
        with contextlib.suppress(LabkitError):
            await self._ask("DELETE", f"/managers/{node}", None)

    async def remove(self) -> None:
        """End it for good. Its nodes go on, and their tasks with them."""
        if self._cluster in self._controls.all:
            await self._controls.remove(self._cluster)
        await asyncio.to_thread(self._file.unlink, missing_ok=True)


def _membership(nodes: Nodes, name: str) -> Membership:
    found = nodes.get(name).membership
    assert found is not None, "a real node that runs can be in a swarm"
    return found
