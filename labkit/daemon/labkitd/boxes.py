"""Boxes: helper processes that a notebook drives one kernel primitive at a time.

A box exits with its daemon (its command socket closes), but its files and cgroup remain. Each box
is therefore recorded in a file before it is created, and the next daemon cleans up every box still
listed there.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import signal
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, InvalidParameter, NotFound, Unsupported
from labkit.base.files.stored_file import replace_file
from labkit.daemon.common.daemonize import process_start_ticks

if TYPE_CHECKING:
    from labkit.host.isolation.box.box import BoxProcess
    from labkit.host.isolation.cgroups import CgroupDriver
    from labkit.host.isolation.spec import HostNamespaces


_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}\Z")
_BOXES_MAX = 64


@dataclass(slots=True)
class Box:
    """A running box. `lock` serializes its primitives."""

    id: str
    name: str
    labels: dict[str, str]
    process: BoxProcess
    created_ns: int
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def pid(self) -> int:
        """The pid of the process that runs primitives (a child, after a pid namespace unshare)."""
        return self.process.pid


class BoxRegistry:
    """The registry that creates, finds and removes boxes.

    `data` is the lab host's /var/lib/docker.
    """

    def __init__(
        self, host: HostNamespaces | None, groups: CgroupDriver, data: Path, record: Path
    ) -> None:
        self.host = host
        self.groups = groups
        self._data = data
        self._record = record
        self._boxes: dict[str, Box] = {}
        self._starting: dict[str, str] = {}

    # -- persistent state --------------------------------------------------------------------------

    def sweep(self) -> list[str]:
        """Clean up the boxes of a previous daemon and return their names. Blocks: start-up only."""
        from labkit.host.isolation.box.support import clean_boxes

        try:
            entries = json.loads(self._record.read_text())
        except (OSError, ValueError):
            entries = []
        names = []
        for entry in entries if isinstance(entries, list) else []:
            pid, ticks = int(entry.get("pid", 0)), int(entry.get("start_ticks", 0))
            with contextlib.suppress(ProcessLookupError, PermissionError):
                # A box that was still starting has no pid, and a recorded pid may have been reused.
                if pid > 1 and process_start_ticks(pid) == ticks:
                    os.kill(pid, signal.SIGKILL)
            self._remove_files(entry["id"])
            names.append(str(entry.get("name", "")))
        clean_boxes(self.groups)
        self._record.unlink(missing_ok=True)
        return names

    def _save(self) -> None:
        entries: list[dict[str, str | int]] = [
            {"id": key, "name": name} for key, name in self._starting.items()
        ]
        for box in self._boxes.values():
            with contextlib.suppress(ProcessLookupError):
                entries.append(
                    {
                        "id": box.id,
                        "name": box.name,
                        "pid": box.pid,
                        "start_ticks": process_start_ticks(box.pid),
                    }
                )
        text = json.dumps(entries)
        replace_file(self._record, text, mode=0o644, durable=False, follow_symlinks=False)

    # -- lookup ------------------------------------------------------------------------------------

    def living(self) -> list[Box]:
        """Return all boxes, oldest first."""
        return list(self._boxes.values())

    def get(self, reference: str) -> Box:
        """Return the box with this id, name or unique id prefix. Raises NotFound."""
        box = self._boxes.get(reference)
        if box is not None:
            return box
        matches = [box for box in self._boxes.values() if box.name == reference]
        matches = matches or [box for box in self._boxes.values() if box.id.startswith(reference)]
        if len(matches) != 1 or not reference:
            raise NotFound(
                f"No such box: {reference[:80]}",
                hint="a box ends when its lab stops; create one with %box new NAME",
            )
        return matches[0]

    def folder(self, box_id: str) -> Path:
        """Return the directory of a box's files, as a path in the daemon's mount namespace."""
        return self._data / "boxes" / box_id

    # -- lifecycle ---------------------------------------------------------------------------------

    async def create(self, name: str, labels: dict[str, str]) -> Box:
        """Start a box on the lab host. Raises Conflict when the name is taken."""
        if self.host is None:
            raise Unsupported(
                "cannot create a box: this lab runs without containers",
                hint="`labkit doctor` shows what is missing on this machine",
            )
        if _NAME.match(name) is None:
            raise InvalidParameter(
                f"Invalid box name ({name[:80]}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed"
            )
        if name in self._starting.values() or any(b.name == name for b in self.living()):
            raise Conflict(
                f'Conflict. The box name "{name}" is already in use.',
                hint=f"close it with Box.find({name!r}).close(), or choose another name",
            )
        if len(self._boxes) + len(self._starting) >= _BOXES_MAX:
            raise Conflict(f"cannot create another box: the limit of {_BOXES_MAX} boxes is reached")
        from labkit.host.isolation.box.box import BoxProcess

        box_id = new_id()
        self._starting[box_id] = name
        try:
            self._save()
            process = await BoxProcess.start(self.host, identifier=box_id, driver=self.groups)
            self._boxes[box_id] = Box(box_id, name, labels, process, time.time_ns())
        finally:
            del self._starting[box_id]
            self._save()
        return self._boxes[box_id]

    async def remove(self, reference: str) -> None:
        """Remove a box with its processes, cgroup and files."""
        box = self.get(reference)
        async with box.lock:
            if self._boxes.get(box.id) is not box:
                return
            await box.process.close()
            await asyncio.to_thread(self._remove_files, box.id)
            del self._boxes[box.id]
            self._save()

    def save_pids(self) -> None:
        """Save the pids again: a box's pid changes when it unshares its pid namespace."""
        self._save()

    def _remove_files(self, box_id: str) -> None:
        box_dir = self.folder(box_id)
        if not box_dir.is_dir():
            return
        from labkit.base.files.directories import open_directory
        from labkit.host.image.confined_fs import remove_tree

        parent = open_directory(box_dir.parent)
        try:
            remove_tree(box_dir.name, dir_fd=parent)
        finally:
            os.close(parent)

    async def close(self) -> None:
        """Remove every box."""
        for box in self.living():
            with contextlib.suppress(NotFound):
                await self.remove(box.id)
