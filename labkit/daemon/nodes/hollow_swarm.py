"""A swarm of hollow nodes, whose managers have only a replicated store.

It has the same interface as NodesSwarm.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labkit.daemon.controlplane.members.admin import RemoteMemberAdmin
from labkit.daemon.controlplane.members.process import SERVE, SOCKET

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcess, ControlProcesses


_NAME = "managers"
"""The name of the hollow swarm's control process."""


class HollowSwarm:
    """A hollow swarm. Its managers run in a control process, administered through `steering`."""

    def __init__(self, controls: ControlProcesses, control: ControlProcess) -> None:
        options = control.options
        self.managers: list[str] = list(options["managers"])
        self.nodes: list[str] = [*self.managers, *options["workers"]]
        self._controls = controls
        self.steering = RemoteMemberAdmin(self._request)

    async def _request(self, method: str, path: str, body: Any) -> Any:
        return await self._controls.get(_NAME).ask(SOCKET, method, path, body)

    @classmethod
    def restore(cls, controls: ControlProcesses) -> HollowSwarm | None:
        """Return the swarm of a previous daemon, if any."""
        return cls(controls, controls.get(_NAME)) if _NAME in controls.all else None

    @classmethod
    async def create(
        cls, controls: ControlProcesses, names: tuple[Sequence[str], Sequence[str]], clock: str
    ) -> HollowSwarm:
        """Start the managers, with the state on disk if there is any."""
        managers, workers = names
        options = {"managers": [*managers], "workers": [*workers], "clock": clock}
        return cls(controls, await controls.start(_NAME, SERVE, options))

    async def remove(self) -> None:
        """Remove the swarm and its state."""
        await self._controls.remove(_NAME)
