"""What the user asked to have mounted: `-v`, `--mount`, `--tmpfs`, VOLUME, `--volumes-from`.

Resolved once, at create, into MountRecords; turned into the core's Mounts at every start.
Paths of binds are paths on the lab host.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import posixpath
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.container import Container, Definition, MountRecord
from labkit.host.engine.model.hostconfig import HostConfig, MountPoint
from labkit.host.engine.storage.mountspecs import (
    bind_record,
    check_mode,
    mount_record,
    tmpfs_record,
)
from labkit.host.engine.storage.rootfiles import RootFiles
from labkit.host.isolation.spec import Mount

if TYPE_CHECKING:
    from labkit.host.engine.core.containers import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.hostpaths import HostPaths
    from labkit.host.engine.storage.volumes import Volumes

__all__ = ["Mounts"]


class Mounts:
    """Finds, fills and prepares what containers mount."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        paths: HostPaths,
        volumes: Volumes,
    ) -> None:
        self._containers = containers
        self._events = events
        self._paths = paths
        self._volumes = volumes

    async def resolve(self, config: ContainerConfig, host: HostConfig) -> tuple[MountRecord, ...]:
        """Every mount the container will have, volumes made where they are missing."""
        found: dict[str, MountRecord] = {}
        for reference in host.volumes_from or ():
            name, _, mode = reference.partition(":")
            words = check_mode(mode)
            try:
                other = self._containers.find(name)
            except NotFound as error:
                # Not a 404, which the client would take for a missing image.
                raise InvalidParameter(error.message, hint=error.hint) from None
            for mount in other.definition.mounts:
                readable_only = "ro" in words or not mount.writable
                found[mount.target] = replace(mount, writable=not readable_only)
        own: set[str] = set()
        entries: list[tuple[MountRecord, MountPoint | None]] = [
            (bind_record(spec), None) for spec in host.binds or ()
        ]
        entries += [(mount_record(given, self._paths.opened), given) for given in host.mounts or ()]
        entries += [(tmpfs_record(path, words), None) for path, words in (host.tmpfs or {}).items()]
        for entry, _ in entries:
            if entry.target in own:
                raise InvalidParameter(f"Duplicate mount point: {entry.target}")
            own.add(entry.target)
        anonymous = [_anonymous(target) for target in config.volumes or ()]
        # Everything has been looked at: only now volumes are made.
        for entry, given in entries:
            found[entry.target] = await self._with_volume(entry, host, given)
        for entry in anonymous:
            if entry.target not in found:
                found[entry.target] = await self._with_volume(entry, host, None)
        return tuple(found.values())

    async def _with_volume(
        self, entry: MountRecord, host: HostConfig, given: MountPoint | None
    ) -> MountRecord:
        """The record with its volume, which is made with what `--mount` says about it."""
        if entry.kind != "volume":
            return entry
        options = (given.volume_options if given else None) or {}
        driver = options.get("DriverConfig") or {}
        if not isinstance(driver, Mapping):
            raise InvalidParameter("invalid JSON: DriverConfig must be an object")
        labels, words = options.get("Labels") or {}, driver.get("Options") or {}
        for found in (labels, words):
            if not isinstance(found, Mapping) or not all(
                isinstance(v, str) for v in found.values()
            ):
                raise InvalidParameter("invalid JSON: volume labels and options must be strings")
        name = str(driver.get("Name") or "") or host.volume_driver
        volume = await self._volumes.ensure(entry.name, labels, words, driver=name)
        return replace(entry, source=self._volumes.source(volume.name), name=volume.name)

    def fill(self, mounts: Iterable[MountRecord], files: RootFiles) -> None:
        """Copy what the image has at a fresh volume's place into it; once, when the container is
        made. Blocking."""
        for mount in mounts:
            if mount.kind == "volume" and "nocopy" not in mount.options and not mount.subpath:
                self._volumes.fill(mount.name, mount.target, files)

    def located(self, definition: Definition) -> Definition:
        """A definition from the records, its volumes where they lie now."""
        mounts = tuple(
            replace(mount, source=self._volumes.source(mount.name)) if mount.name else mount
            for mount in definition.mounts
        )
        return replace(definition, mounts=mounts)

    async def prepare_sources(self, mounts: Iterable[MountRecord]) -> None:
        """Before a start: make missing sources of `-v` binds, as Docker does, and have the volumes
        that are mounts mounted."""
        for mount in mounts:
            if mount.kind == "bind":
                await asyncio.to_thread(_make_source, self._paths, mount)
            elif mount.kind == "volume":
                await self._volumes.mount(mount.name)

    def mounted(self, container: Container) -> tuple[dict[str, Any], ...]:
        """The events of a start's volumes."""
        return tuple(
            self._events.make(
                "volume",
                "mount",
                mount.name,
                {
                    "container": container.id,
                    "destination": mount.target,
                    "driver": "local",
                    "propagation": mount.propagation,
                    "read/write": str(mount.writable).lower(),
                },
            )
            for mount in container.definition.mounts
            if mount.kind == "volume"
        )

    async def released(self, container: Container) -> None:
        """After an end: say so, and let go of mounts that nobody else uses."""
        for mount in container.definition.mounts:
            if mount.kind == "volume" and mount.name:
                attributes = {"container": container.id, "driver": "local"}
                # What has ended has ended, whether or not the disk takes a record of it.
                with contextlib.suppress(LabkitError):
                    await self._events.emit("volume", "unmount", mount.name, attributes)
                    await self._volumes.unmount(mount.name)

    def core_mounts(self, mounts: Iterable[MountRecord]) -> list[Mount]:
        """The records as mounts of the core, outer targets before the ones below them."""
        ordered = sorted(mounts, key=lambda mount: (mount.target.count("/"), mount.target))
        return [self._core_mount(mount) for mount in ordered]

    def _core_mount(self, mount: MountRecord) -> Mount:
        if mount.kind == "tmpfs":
            words = [word for word in mount.options.split(",") if word]
            data = [word for word in words if "=" in word or word in ("sync", "dirsync")]
            times: Any = [
                each for each in ("noatime", "nodiratime", "strictatime") if each in words
            ]
            return Mount(
                "tmpfs",
                mount.target,
                data=",".join(data),
                readonly=not mount.writable or "ro" in words,
                nosuid="suid" not in words,
                nodev="dev" not in words,
                noexec="exec" not in words,
                access_times=tuple(times),
            )
        creates: Any = "dir"
        if mount.kind == "bind":
            with contextlib.suppress(OSError):
                creates = "dir" if Path(self._paths.opened(mount.source)).is_dir() else "file"
        source = mount.source
        if mount.subpath:
            from labkit.host.engine.storage.subpaths import subpath_source

            source = subpath_source(self._paths, mount)
            creates = "dir" if Path(self._paths.opened(source)).is_dir() else "file"
        propagation: Any = mount.propagation or "rprivate"
        return Mount(
            "bind",
            mount.target,
            source=source,
            readonly=not mount.writable,
            recursive=mount.recursive,
            top_only=mount.writable_below,
            propagation=propagation,
            create=creates,
            mapped=self._is_ours(mount),
        )

    def _is_ours(self, mount: MountRecord) -> bool:
        """Whether the files are the lab's own, so that a remapped container sees them as it sees
        its layers. A folder of the machine shows the machine's ids, as with Docker."""
        if mount.kind == "volume":
            return not self._volumes.get(mount.name).options
        return mount.source.startswith(f"{self._paths.data}/")


def _anonymous(target: str) -> MountRecord:
    """A volume without a name, of `-v /place` or an image's VOLUME."""
    if target[1:3] == ":/":  # the client takes a single letter for a Windows drive
        raise InvalidParameter(
            f"create {target[0]}: volume name is too short, names should be at least two "
            "alphanumeric characters"
        )
    if not target.startswith("/"):
        raise InvalidParameter(
            f"invalid volume specification: '{target}': invalid mount path: '{target}' mount "
            "path must be absolute"
        )
    return MountRecord("volume", "", posixpath.normpath(target), True, anonymous=True)


def _make_source(paths: HostPaths, mount: MountRecord) -> None:
    opened = paths.opened(mount.source)
    is_missing = not os.path.lexists(opened)
    if is_missing and mount.must_exist:
        raise InvalidParameter(
            f'invalid mount config for type "bind": bind source path does not exist: {mount.source}'
        )
    try:
        if is_missing or mount.writable:
            paths.let_write(mount.source, make=True)
        if is_missing:
            os.makedirs(opened, exist_ok=True)
    except OSError as error:
        raise SystemFailure(
            f"error while creating mount source path '{mount.source}': mkdir {mount.source}: "
            f"{error.strerror}"
        ) from error
