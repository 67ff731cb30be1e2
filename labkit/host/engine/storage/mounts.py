"""A container's mounts: `-v`, `--mount`, `--tmpfs`, VOLUME and `--volumes-from`.

They are resolved once, at create, to MountRecords, and converted to the core's Mounts at every
start. Bind sources are paths on the lab host.
"""

from __future__ import annotations

import asyncio
import contextlib
import posixpath
import stat
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.container import Container, Definition, MountRecord
from labkit.host.engine.model.host_config import HostConfig, MountPoint
from labkit.host.engine.storage.mount_specs import (
    bind_record,
    check_mode,
    mount_record,
    tmpfs_record,
)
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.isolation.spec import Mount

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.storage.volumes import Volumes


class Mounts:
    """The service that resolves, populates and prepares containers' mounts."""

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
        """Return all mounts of a new container, creating any missing volumes."""
        by_target: dict[str, MountRecord] = {}
        # At one target, an explicit mount replaces an inherited one, and both win over a VOLUME.
        for reference in host.volumes_from or ():
            name, _, mode = reference.partition(":")
            options = check_mode(mode)
            try:
                other = self._containers.find(name)
            except NotFound as error:
                # Not a 404, which the client would interpret as a missing image.
                raise InvalidParameter(error.message, hint=error.hint) from None
            for mount in other.definition.mounts:
                is_read_only = "ro" in options or not mount.writable
                by_target[mount.target] = replace(mount, writable=not is_read_only)
        targets: set[str] = set()
        entries: list[tuple[MountRecord, MountPoint | None]] = [
            (bind_record(spec), None) for spec in host.binds or ()
        ]
        entries += [(self._record(mount_point), mount_point) for mount_point in host.mounts or ()]
        entries += [
            (tmpfs_record(path, options), None) for path, options in (host.tmpfs or {}).items()
        ]
        for entry, _ in entries:
            if entry.target in targets:
                raise InvalidParameter(f"Duplicate mount point: {entry.target}")
            targets.add(entry.target)
        anonymous = [_anonymous_volume(target) for target in config.volumes or ()]
        # Create volumes only after everything has been validated.
        for entry, mount_point in entries:
            by_target[entry.target] = await self._with_volume(entry, host, mount_point)
        for entry in anonymous:
            if entry.target not in by_target:
                by_target[entry.target] = await self._with_volume(entry, host, None)
        return tuple(by_target.values())

    def _record(self, mount_point: MountPoint) -> MountRecord:
        try:
            return mount_record(mount_point, self._paths.from_lab_host)
        except InvalidParameter as error:
            # The wording is that of mount_specs.py; the error has no type of its own.
            is_missing = "bind source path does not exist" in error.message
            if is_missing and (note := self._paths.unshared_note(mount_point.source)):
                raise InvalidParameter(f"{error.message} ({note})") from None
            raise

    def warnings(self, mounts: Iterable[MountRecord]) -> list[str]:
        """Return a warning for each bind source that the machine does not share with this node."""
        sources = (mount.source for mount in mounts if mount.kind == "bind")
        return [note for source in sources if (note := self._paths.unshared_note(source))]

    async def _with_volume(
        self, entry: MountRecord, host: HostConfig, mount_point: MountPoint | None
    ) -> MountRecord:
        """Return the record with its volume, created if necessary with the `--mount` options."""
        if entry.kind != "volume":
            return entry
        options = (mount_point.volume_options if mount_point else None) or {}
        driver = options.get("DriverConfig") or {}
        if not isinstance(driver, Mapping):
            raise InvalidParameter("invalid JSON: DriverConfig must be an object")
        labels, driver_options = options.get("Labels") or {}, driver.get("Options") or {}
        for mapping in (labels, driver_options):
            if not isinstance(mapping, Mapping) or not all(
                isinstance(v, str) for v in mapping.values()
            ):
                raise InvalidParameter("invalid JSON: volume labels and options must be strings")
        name = str(driver.get("Name") or "") or host.volume_driver
        volume = await self._volumes.ensure(entry.name, labels, driver_options, driver=name)
        return replace(entry, source=self._volumes.source(volume.name), name=volume.name)

    def populate_volumes(self, mounts: Iterable[MountRecord], files: RootFiles) -> None:
        """Copy the image's files into each empty volume, once, at container creation. Blocking."""
        for mount in mounts:
            if mount.kind == "volume" and "nocopy" not in mount.options and not mount.subpath:
                self._volumes.populate(mount.name, mount.target, files)

    def with_volume_paths(self, definition: Definition) -> Definition:
        """Return a stored definition with the current source paths of its volumes."""
        mounts = tuple(
            replace(mount, source=self._volumes.source(mount.name)) if mount.name else mount
            for mount in definition.mounts
        )
        return replace(definition, mounts=mounts)

    async def prepare_sources(self, mounts: Iterable[MountRecord]) -> None:
        """Before a start, create missing `-v` bind sources as Docker does, and mount volumes.

        Only volumes with driver options need mounting.
        """
        for mount in mounts:
            if mount.kind == "bind":
                await asyncio.to_thread(_create_bind_source, self._paths, mount)
            elif mount.kind == "volume":
                await self._volumes.mount(mount.name)

    def mount_events(self, container: Container) -> tuple[dict[str, Any], ...]:
        """Return the `mount` events for the volumes of a starting container."""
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

    async def release_volumes(self, container: Container) -> None:
        """After an exit, emit `unmount` events and unmount volumes that no other container uses."""
        for mount in container.definition.mounts:
            if mount.kind == "volume" and mount.name:
                attributes = {"container": container.id, "driver": "local"}
                # The container has exited even if the event cannot be stored.
                with contextlib.suppress(LabkitError):
                    await self._events.emit("volume", "unmount", mount.name, attributes)
                    await self._volumes.unmount(mount.name)

    def core_mounts(self, mounts: Iterable[MountRecord]) -> list[Mount]:
        """Convert the records to the core's Mounts, with parent targets before nested ones."""
        ordered = sorted(mounts, key=lambda mount: (mount.target.count("/"), mount.target))
        return [self._core_mount(mount) for mount in ordered]

    def _core_mount(self, mount: MountRecord) -> Mount:
        if mount.kind == "tmpfs":
            options = [option for option in mount.options.split(",") if option]
            data = [option for option in options if "=" in option or option in ("sync", "dirsync")]
            times: Any = [
                flag for flag in ("noatime", "nodiratime", "strictatime") if flag in options
            ]
            return Mount(
                "tmpfs",
                mount.target,
                data=",".join(data),
                readonly=not mount.writable or "ro" in options,
                nosuid="suid" not in options,
                nodev="dev" not in options,
                noexec="exec" not in options,
                access_times=tuple(times),
            )
        source = self._paths.bind_source(mount.source) if mount.kind == "bind" else mount.source
        if mount.subpath:
            from labkit.host.engine.storage.subpaths import subpath_source

            source = subpath_source(self._paths, replace(mount, source=source))
        creates: Any = "dir"
        may_be_file = mount.kind == "bind" or mount.subpath
        if may_be_file and not stat.S_ISDIR(self._paths.files.mode(source)):
            creates = "file"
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
            mapped=self._is_id_mapped(mount),
        )

    def _is_id_mapped(self, mount: MountRecord) -> bool:
        """Return whether the files belong to the lab and are ID-mapped like the image's layers.

        A directory of the machine keeps its host IDs in a remapped container, as in Docker.
        """
        if mount.kind == "volume":
            return not self._volumes.get(mount.name).options
        return mount.source.startswith(f"{self._paths.data}/")


def _anonymous_volume(target: str) -> MountRecord:
    """Return an anonymous volume for `-v /path` or an image's VOLUME."""
    if target[1:3] == ":/":  # the client treats a single letter as a Windows drive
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


def _create_bind_source(paths: HostPaths, mount: MountRecord) -> None:
    is_missing = not paths.files.mode(mount.source)
    if is_missing and mount.must_exist:
        raise InvalidParameter(
            f'invalid mount config for type "bind": bind source path does not exist: {mount.source}'
        )
    try:
        if is_missing or mount.writable:
            paths.let_write(mount.source, make=True)
        if is_missing:
            paths.files.make_directories(mount.source)
    except OSError as error:
        raise SystemFailure(
            f"error while creating mount source path '{mount.source}': mkdir {mount.source}: "
            f"{error.strerror}"
        ) from error
