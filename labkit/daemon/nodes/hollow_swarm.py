"""A swarm of hollow nodes, whose managers have only a replicated store.

It has the same interface as NodesSwarm. The first releases created only such swarms and stored them
in LABKIT_HOME/swarm, which now belongs to the swarm of the Docker API.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import SystemFailure
from labkit.base.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.members.admin import RemoteMemberAdmin
from labkit.daemon.controlplane.members.group import Members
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
    async def restore(cls, paths: LabPaths, controls: ControlProcesses) -> HollowSwarm | None:
        """Return the swarm of a previous daemon, if any. Raises if its managers cannot start."""
        if _NAME not in controls.all:
            record = await asyncio.to_thread(_migrate_state, paths.home)
            if record is None:
                return None
            names = list(record["managers"].values()), record.get("workers", [])
            return await cls.create(controls, names, record["clock"])
        return cls(controls, controls.get(_NAME))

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


def _migrate_state(home: Path) -> JsonDict | None:
    """Move HOME/swarm/{swarm.json,MANAGER} to their new location and return the record, if any.

    The record is moved last, so an interrupted migration is resumed.
    """
    old, new = home / "swarm", home / _NAME / "store"
    record = Members.found_in(old)
    if record is None:
        return Members.found_in(new)
    try:
        new.mkdir(mode=0o700, parents=True, exist_ok=True)
        for entry in (*record["managers"].values(), "key", "members.json", "swarm.json"):
            if (old / entry).exists():
                (old / entry).rename(new / entry)
        if not any(old.iterdir()):
            old.rmdir()
    except OSError as error:
        raise SystemFailure(f"cannot move {old} to {new}: {error.strerror}") from error
    return record
