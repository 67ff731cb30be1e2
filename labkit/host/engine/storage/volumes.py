"""Named and anonymous volumes of the local driver: folders under volumes/NAME/_data.

A volume outlives its containers. It is filled from the image when the first container that mounts
it is created, if it is empty, so that a database finds its initial files. A volume with options
(volumeopts.py) is a mount on the lab host, there for as long as a running container uses it.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import stat
import time
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
    Unsupported,
)
from labkit.base.ids import new_id
from labkit.host.engine.storage.rootfiles import RootFiles
from labkit.host.engine.storage.volumeopts import check_options, mount_plan
from labkit.host.image.beneath import open_directory
from labkit.host.image.treewalk import walk

if TYPE_CHECKING:
    from labkit.host.engine.core.containers import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.hostpaths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.trash import Trash
    from labkit.host.isolation.spec import HostNamespaces


__all__ = ["Volume", "Volumes", "check_volume_name"]

_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+\Z")
_NAME_MAX = 255  # it is a folder's name
_ANONYMOUS = "com.docker.volume.anonymous"


def check_volume_name(name: str) -> str:
    """InvalidParameter with Docker's sentence for a name it would refuse."""
    if len(name) == 1:
        raise InvalidParameter(
            f"create {name}: volume name is too short, names should be at least two alphanumeric "
            "characters"
        )
    if len(name) > _NAME_MAX:
        raise InvalidParameter(f"create {name[:300]}: a name has {_NAME_MAX} letters at most")
    if not _NAME.match(name):
        raise InvalidParameter(
            f'create {name}: "{name}" includes invalid characters for a local volume name, only '
            '"[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, '
            "use absolute path"
        )
    return name


@dataclass(frozen=True, slots=True)
class Volume:
    """One volume of the local driver."""

    name: str
    created_ns: int
    labels: Mapping[str, str] = field(default_factory=dict)
    options: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_anonymous(self) -> bool:
        return _ANONYMOUS in self.labels


class Volumes:
    """The volumes of one host."""

    def __init__(
        self,
        stored: Iterable[Mapping[str, Any]],
        containers: ContainerTable,
        records: Records,
        events: EventLog,
        paths: HostPaths,
        trash: Trash,
        host: HostNamespaces | None,
    ) -> None:
        self._containers = containers
        self._records = records
        self._events = events
        self._paths = paths
        self._trash = trash
        self._host = host
        found = [Volume(**row) for row in stored]
        # One whose folder is gone was being removed when an earlier engine was killed.
        self._volumes = {one.name: one for one in found if self.folder(one.name).is_dir()}
        self._mounting = asyncio.Lock()
        self._changing = asyncio.Lock()

    def folder(self, name: str) -> Path:
        """The volume's files on the machine."""
        return self._paths.data / "volumes" / name / "_data"

    def names(self) -> list[str]:
        return sorted(self._volumes)

    def get(self, name: str) -> Volume:
        """The volume called `name`, or NotFound."""
        try:
            return self._volumes[name]
        except KeyError:
            raise NotFound(f"get {name}: no such volume") from None

    def source(self, name: str) -> str:
        """Where a container's mount of the volume comes from, as the lab host sees it."""
        volume = self._volumes.get(name)
        if volume is not None and volume.options:
            return f"/var/lib/docker/volumes/{name}/_data"
        return str(self.folder(name))

    async def ensure(
        self,
        name: str = "",
        labels: Mapping[str, str] | None = None,
        options: Mapping[str, str] | None = None,
        driver: str = "local",
    ) -> Volume:
        """The volume called `name`, made when missing; no name makes an anonymous one.

        One that exists stays as it is, whatever is asked of it now: scripts create again and again.
        """
        if driver not in ("", "local"):
            raise NotFound(
                f'create {name}: error looking up volume plugin {driver}: plugin "{driver}" '
                "not found",
                hint="this lab has the driver local only",
            )
        if not name:
            return await self._ensure(new_id(), {**(labels or {}), _ANONYMOUS: ""}, options or {})
        check_volume_name(name)
        async with self._changing:
            return await self._ensure(name, labels or {}, options or {})

    async def _ensure(
        self, name: str, labels: Mapping[str, str], options: Mapping[str, str]
    ) -> Volume:
        found = self._volumes.get(name)
        if found is not None:
            return found
        check_options(name, options)
        volume = Volume(name, time.time_ns(), dict(labels), dict(options))
        try:
            await asyncio.to_thread(self.folder(name).mkdir, 0o755, parents=True, exist_ok=True)
        except OSError as error:
            raise SystemFailure(f"create {name}: {error.strerror}") from error
        await self._records.write(
            ("INSERT OR REPLACE INTO volumes VALUES (?, ?)", (name, json.dumps(asdict(volume))))
        )
        self._volumes[name] = volume
        await self._events.emit("volume", "create", name, {"driver": "local"})
        return volume

    def users_of(self, name: str) -> list[str]:
        """Ids of the containers, running or not, that mount the volume."""
        return [
            container.id
            for container in self._containers.by_id.values()
            if any(mount.name == name for mount in container.definition.mounts)
        ]

    def size(self, name: str) -> int:
        """Bytes of the volume's files; links are not followed. Blocking."""
        total = 0
        with contextlib.suppress(OSError):
            folder = open_directory(self.folder(name))
            try:
                for _, found, _, _ in walk(folder):
                    total += 0 if stat.S_ISDIR(found.st_mode) else found.st_size
            finally:
                os.close(folder)
        return total

    async def remove(self, name: str) -> None:
        """Delete a volume nobody uses. Its files go first, in one step: a volume that is made later
        by that name must not find them."""
        if self.get(name).is_anonymous:  # nobody makes another of that name
            await self._remove(name)
            return
        async with self._changing:
            await self._remove(name)

    async def _remove(self, name: str) -> None:
        self.get(name)
        users = self.users_of(name)
        if users:
            raise Conflict(
                f"remove {name}: volume is in use - [{', '.join(users)}]",
                hint="remove those containers first",
            )
        del self._volumes[name]
        await asyncio.to_thread(self._trash.throw, self.folder(name).parent)
        await self._records.write_fact(("DELETE FROM volumes WHERE name = ?", (name,)))
        await self._events.emit("volume", "destroy", name, {"driver": "local"})

    def fill(self, name: str, target: str, files: RootFiles) -> None:
        """Copy what the image has at `target` into an empty volume, with owners and modes."""
        volume = self.get(name)
        if volume.options:
            source, kind, _, _ = mount_plan(name, volume.options)
            if kind:
                return  # a fresh tmpfs would be gone before anybody saw the files
            self._paths.let_write(source)
            folder = Path(self._paths.opened(source))
        else:
            folder = self.folder(name)
        with contextlib.suppress(FileNotFoundError):
            if not any(folder.iterdir()):
                files.copy_folder(target, folder)

    # -- volumes with options ----------------------------------------------------------------------

    async def mount(self, name: str) -> None:
        """Have the volume's options mounted on the lab host, if it has any."""
        volume = self.get(name)
        if not volume.options:
            return
        async with self._mounting:
            if self._is_mounted(name):
                return
            source, kind, flags, data = mount_plan(name, volume.options)
            if not kind and "ro" not in flags:
                await asyncio.to_thread(self._paths.let_write, source)
            arguments = {"source": source, "fstype": kind, "flags": list(flags), "data": data}
            error = await self._on_host("mount", name, arguments)
        if error:
            raise SystemFailure(
                f"error while mounting volume '{self.source(name)}': failed to mount local volume: "
                # Go writes reasons small, and the client tells exit code 127 by these words.
                f"mount {source}:{self.source(name)}: {error[:1].lower()}{error[1:]}"
            )

    async def unmount(self, name: str) -> None:
        """Take the mount away again, once no running container uses the volume."""
        if name not in self._volumes or not self._volumes[name].options:
            return
        async with self._mounting:
            if not self._live_users(name) and self._is_mounted(name):
                await self._on_host("umount", name, {"detach": True})

    def _live_users(self, name: str) -> bool:
        return any(
            mount.name == name
            for container in self._containers.by_id.values()
            if container.state.is_live
            for mount in container.definition.mounts
        )

    def _is_mounted(self, name: str) -> bool:
        host = self._host
        if host is None or not host.anchor_pid:
            return False
        with open(f"/proc/{host.anchor_pid}/mountinfo", encoding="utf-8") as file:
            return any(line.split()[4] == self.source(name) for line in file)

    async def _on_host(self, op: str, name: str, arguments: dict[str, Any]) -> str:
        """One primitive in the lab host's mount namespace; the kernel's reason when it refuses."""
        from labkit.host.isolation.box import BoxProcess

        host = self._host
        if host is None or not host.anchor_pid:
            raise Unsupported(
                f"error while mounting volume '{name}': this lab has no host of its own to mount on"
            )
        box = await BoxProcess.start(host, identifier=f"volume-{name}")
        try:
            reply = await box.call(op, target=self.source(name), **arguments)
        finally:
            with contextlib.suppress(LabkitError):
                await box.close()
        return "" if reply.ok else os.strerror(reply.errno)
