"""Named and anonymous volumes of the local driver: directories under volumes/NAME/_data.

A volume outlives its containers. If it is empty, it is populated from the image when a container
that mounts it is created, so that a database finds its initial files. A volume with driver options
is a mount on the lab host, which exists while a running container uses it.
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

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
    Unsupported,
)
from labkit.base.files.directories import open_directory
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.engine.storage.volume_options import check_options, mount_plan
from labkit.host.image.confined_fs import ConfinedRoot, proc_path
from labkit.host.image.layers.walk import walk

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.trash import Trash
    from labkit.host.isolation.spec import HostNamespaces


_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+\Z")
_NAME_MAX = 255  # it becomes a directory name
_ANONYMOUS = "com.docker.volume.anonymous"


def check_volume_name(name: str) -> str:
    """Return the name. Raises InvalidParameter with Docker's message if it is invalid."""
    if len(name) == 1:
        raise InvalidParameter(
            f"create {name}: volume name is too short, names should be at least two alphanumeric "
            "characters"
        )
    if len(name) > _NAME_MAX:
        raise InvalidParameter(
            f"create {name[:300]}: a volume name has at most {_NAME_MAX} characters"
        )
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
        volumes = [Volume(**row) for row in stored]
        # A volume without a directory was being removed when an earlier engine was killed.
        self._volumes = {
            volume.name: volume for volume in volumes if self.data_dir(volume.name).is_dir()
        }
        # A power cut or a damaged database can lose the row of a volume that has data.
        for data in paths.data.glob("volumes/*/_data"):
            name = data.parent.name
            with contextlib.suppress(OSError):
                if name not in self._volumes and _NAME.match(name) and os.listdir(data):
                    self._volumes[name] = Volume(name, data.parent.stat().st_mtime_ns)
        self._mount_lock = asyncio.Lock()
        self._name_lock = asyncio.Lock()

    def data_dir(self, name: str) -> Path:
        """Return the volume's data directory on the machine."""
        return self._paths.data / "volumes" / name / "_data"

    def names(self) -> list[str]:
        return sorted(self._volumes)

    def get(self, name: str) -> Volume:
        """Return the volume called `name`. Raises NotFound."""
        try:
            return self._volumes[name]
        except KeyError:
            raise NotFound(f"get {name}: no such volume") from None

    def source(self, name: str) -> str:
        """Return the source path for mounting the volume, as seen from the lab host."""
        volume = self._volumes.get(name)
        if volume is not None and volume.options:
            return f"/var/lib/docker/volumes/{name}/_data"
        return str(self.data_dir(name))

    async def ensure(
        self,
        name: str = "",
        labels: Mapping[str, str] | None = None,
        options: Mapping[str, str] | None = None,
        driver: str = "local",
    ) -> Volume:
        """Return the volume called `name`, creating it if needed; no name creates an anonymous one.

        An existing volume is returned unchanged, whatever the options, because scripts create the
        same volume repeatedly.
        """
        if driver not in ("", "local"):
            raise NotFound(
                f'create {name}: error looking up volume plugin {driver}: plugin "{driver}" '
                "not found",
                hint="this lab has only the local volume driver",
            )
        if not name:
            return await self._ensure(new_id(), {**(labels or {}), _ANONYMOUS: ""}, options or {})
        check_volume_name(name)
        async with self._name_lock:
            return await self._ensure(name, labels or {}, options or {})

    async def _ensure(
        self, name: str, labels: Mapping[str, str], options: Mapping[str, str]
    ) -> Volume:
        existing = self._volumes.get(name)
        if existing is not None:
            return existing
        check_options(name, options)
        volume = Volume(name, time.time_ns(), dict(labels), dict(options))
        try:
            await asyncio.to_thread(self.data_dir(name).mkdir, 0o755, parents=True, exist_ok=True)
        except OSError as error:
            raise SystemFailure(f"create {name}: {error.strerror}") from error
        await self._records.write(
            ("INSERT OR REPLACE INTO volumes VALUES (?, ?)", (name, json.dumps(asdict(volume))))
        )
        self._volumes[name] = volume
        await self._events.emit("volume", "create", name, {"driver": "local"})
        return volume

    def users_of(self, name: str) -> list[str]:
        """Return the IDs of the containers, running or not, that mount the volume."""
        return [
            container.id
            for container in self._containers.by_id.values()
            if any(mount.name == name for mount in container.definition.mounts)
        ]

    def size(self, name: str) -> int:
        """Return the total size of the volume's files in bytes, not following symlinks.
        Blocking.
        """
        total = 0
        with contextlib.suppress(OSError):
            directory_fd = open_directory(self.data_dir(name))
            try:
                for _, entry_stat, _, _ in walk(directory_fd):
                    total += 0 if stat.S_ISDIR(entry_stat.st_mode) else entry_stat.st_size
            finally:
                os.close(directory_fd)
        return total

    async def remove(self, name: str) -> None:
        """Delete an unused volume.

        Its files are removed first, atomically, so that a later volume with the same name cannot
        see them.
        """
        if self.get(name).is_anonymous:  # its name is never reused, so no lock is needed
            await self._remove(name)
            return
        async with self._name_lock:
            await self._remove(name)

    async def _remove(self, name: str) -> None:
        self.get(name)
        users = self.users_of(name)
        if users:
            raise Conflict(
                f"remove {name}: volume is in use - [{', '.join(users)}]",
                hint="remove those containers first",
            )
        # Before the first await, so that a concurrent removal finds no such volume.
        del self._volumes[name]
        await asyncio.to_thread(self._trash.discard, self.data_dir(name).parent)
        await self._records.write_irreversible(("DELETE FROM volumes WHERE name = ?", (name,)))
        await self._events.emit("volume", "destroy", name, {"driver": "local"})

    def populate(self, name: str, target: str, files: RootFiles) -> None:
        """Copy the image's files at `target` into an empty volume, with owners and modes."""
        volume = self.get(name)
        if volume.options:
            source, kind, _, _ = mount_plan(name, volume.options)
            if kind:
                return  # a new tmpfs would be unmounted before the files were used
            self._paths.let_write(source)
            opened = self._paths.files.open(source)
        else:
            opened = ConfinedRoot(self._paths.data).open(f"volumes/{name}/_data")
        with contextlib.suppress(FileNotFoundError), opened as fd:
            directory = proc_path(fd, ".")
            if not os.listdir(directory):
                files.copy_directory(target, directory)

    # -- volumes with options ----------------------------------------------------------------------

    async def mount(self, name: str) -> None:
        """Mount a volume that has driver options on the lab host."""
        volume = self.get(name)
        if not volume.options:
            return
        async with self._mount_lock:
            if self._is_mounted(name):
                return
            source, kind, flags, data = mount_plan(name, volume.options)
            if not kind and "ro" not in flags:
                await asyncio.to_thread(self._paths.let_write, source)
            device = source if kind else self._paths.bind_source(source)
            arguments = {"source": device, "fstype": kind, "flags": list(flags), "data": data}
            error = await self._call_on_lab_host("mount", name, arguments)
        if error:
            if not kind and (note := self._paths.unshared_note(source)):
                error += f" ({note})"
            raise SystemFailure(
                f"error while mounting volume '{self.source(name)}': failed to mount local volume: "
                # Go's reasons are lowercase, and the client derives exit code 127 from this text.
                f"mount {source}:{self.source(name)}: {error[:1].lower()}{error[1:]}"
            )

    async def unmount(self, name: str) -> None:
        """Unmount a volume with driver options, once no running container uses it."""
        if name not in self._volumes or not self._volumes[name].options:
            return
        async with self._mount_lock:
            if not self._has_running_users(name) and self._is_mounted(name):
                await self._call_on_lab_host("umount", name, {"detach": True})

    def _has_running_users(self, name: str) -> bool:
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

    async def _call_on_lab_host(self, op: str, name: str, arguments: dict[str, Any]) -> str:
        """Run a system call in the lab host's mount namespace; return its error text, or ""."""
        from labkit.host.isolation.box.box import BoxProcess

        host = self._host
        if host is None or not host.anchor_pid:
            raise Unsupported(
                f"error while mounting volume '{name}': this lab has no lab host to mount it on"
            )
        box = await BoxProcess.start(host, identifier=f"volume-{name}")
        try:
            reply = await box.call(op, target=self.source(name), **arguments)
        finally:
            with contextlib.suppress(LabkitError):
                await box.close()
        return "" if reply.ok else os.strerror(reply.errno)
