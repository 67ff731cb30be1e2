"""`docker create`: validate a request, then create the directory, writable layer and record."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import Mapping
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.container_states import Change
from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.types import JsonDict
from labkit.host.engine.containers import validation as validate
from labkit.host.engine.containers.names import check_name, random_name
from labkit.host.engine.containers.unsupported import unsupported
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.core.settings import with_log_defaults
from labkit.host.engine.model.config import (
    ContainerConfig,
    command_line,
    image_config,
    merge_with_image,
)
from labkit.host.engine.model.container import Container, Definition
from labkit.host.engine.model.go_json import changed, read
from labkit.host.engine.model.host_config import HostConfig, NetworkingConfig
from labkit.host.engine.networks import host_files
from labkit.host.engine.networks.endpoints import check_endpoints, endpoint_rows, endpoints_for
from labkit.host.engine.process import specs
from labkit.host.engine.process.limits import limits_of
from labkit.host.engine.storage import image_mounts
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.image.platforms import require_platform
from labkit.host.isolation.cgroups.layout import find_layout
from labkit.host.isolation.spec import RootSpec
from labkit.host.offline.volume_writers import record_writer

if TYPE_CHECKING:
    from labkit.host.engine.containers.deleter import ContainerDeleter
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.settings import Settings
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.process.apparmor import AppArmorProfiles
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.process.userns_remap import UserRemapping
    from labkit.host.engine.storage.mounts import Mounts
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


_CONFIG_KEYS = frozenset(field.metadata["key"].lower() for field in fields(ContainerConfig))


# -- create --------------------------------------------------------------------------------------


def _parse_create_request(
    body: Mapping[str, Any],
) -> tuple[ContainerConfig, HostConfig, NetworkingConfig]:
    if not isinstance(body, Mapping):
        raise InvalidParameter("invalid JSON: expected an object")
    # Go's decoder matches keys in any letter case (go_json.py).
    folded = {str(key).lower(): value for key, value in body.items()}
    if not _CONFIG_KEYS & folded.keys():
        raise InvalidParameter("config cannot be empty in order to create a container")
    host = read(HostConfig, folded.get("hostconfig") or {}, name="CreateRequest.HostConfig")
    if not host.runtime and isinstance(folded.get("runtime"), str):
        host = changed(host, runtime=folded["runtime"])  # docker-py sends it at the top level
    return (
        read(ContainerConfig, body, name="CreateRequest"),
        host,
        read(
            NetworkingConfig,
            folded.get("networkingconfig") or {},
            name="CreateRequest.NetworkingConfig",
        ),
    )


class ContainerCreator:
    """The service that creates containers."""

    def __init__(
        self,
        containers: ContainerTable,
        discarding: ContainerDeleter,
        events: EventLog,
        mounts: Mounts,
        networks: NetworkTable,
        paths: HostPaths,
        profiles: AppArmorProfiles,
        records: Records,
        remapping: UserRemapping,
        runtimes: Runtimes,
        settings: Settings,
        snapshots: Snapshotter,
        store: ImageStore,
    ) -> None:
        self._containers = containers
        self._deleter = discarding
        self._events = events
        self._mounts = mounts
        self._networks = networks
        self._paths = paths
        self._profiles = profiles
        self._records = records
        self._remapping = remapping
        self._runtimes = runtimes
        self._settings = settings
        self._snapshots = snapshots
        self._store = store

    async def create(
        self,
        body: Mapping[str, Any],
        *,
        name: str | None = None,
        platform: str | None = None,
        is_confidential: bool = False,
    ) -> JsonDict:
        """Create a container (POST /containers/create) and return `{"Id", "Warnings"}`.

        Raises NotFound if the image is missing.
        """
        requested, host, networking = _parse_create_request(body)
        host = changed(host, log_config=with_log_defaults(self._settings, host.log_config))
        container_name = (
            check_name(name) if name else random_name(self._containers.by_name.__contains__)
        )
        image = self._store.get(requested.image)
        require_platform(image, requested.image, platform or "")
        validate.check_config(requested)
        validate.check_host(host, requested)
        self._runtimes.check(host.runtime)
        config = merge_with_image(requested, image_config(image.config))
        # Again, because the image's settings have been merged in and the image is untrusted.
        validate.check_config(config)
        argv = command_line(config)
        cgroup_v2 = host.privileged and find_layout().uses_unified
        host = self._resolve_container_modes(validate.with_defaults(host, cgroup_v2=cgroup_v2))
        self._remapping.check(host)
        self._profiles.check(host)
        warnings = self._warnings(host, networking)
        identifier = new_id()
        if not config.hostname and not host.network_mode.startswith("container:"):
            config = changed(
                config, hostname=specs.default_hostname(identifier, host, self._paths.node)
            )
        # Claim the name before the first await, so that only one of two concurrent creates gets it.
        self._containers.claim_name(container_name, identifier)
        try:
            definition = Definition(
                id=identifier,
                created_ns=time.time_ns(),
                image_id=image.id,
                image=requested.image,
                path=argv[0],
                args=argv[1:],
                config=config,
                host=host,
                networking=networking,
                mounts=image_mounts.with_sources(
                    await self._mounts.resolve(config, host), self._paths.container_dir(identifier)
                ),
                is_confidential=is_confidential,
            )
            container = await self._create_container(definition, container_name, image)
        except BaseException:
            self._containers.by_name.pop(container_name, None)
            raise
        warnings += self._mounts.warnings(definition.mounts)
        return {"Id": container.id, "Warnings": warnings}

    def _resolve_container_modes(self, host: HostConfig) -> HostConfig:
        """Replace NAME in `container:NAME` modes with the container's ID, which survives a rename.

        A missing container is left for the start to report.
        """
        modes = {}
        for field in ("network_mode", "ipc_mode", "pid_mode"):
            kind, _, reference = getattr(host, field).partition(":")
            if kind == "container":
                with contextlib.suppress(NotFound, InvalidParameter):
                    modes[field] = f"container:{self._containers.find(reference).id}"
        return changed(host, **modes)

    async def _create_container(self, definition: Definition, name: str, image: Any) -> Container:
        """Create the directory, the writable layer and then the row; undo all if one fails."""
        container = Container(definition, name)
        directory = self._paths.container_dir(definition.id)
        endpoints = endpoints_for(self._networks, definition)
        check_endpoints(self._networks, endpoints)
        change = Change("created", definition.created_ns, "create")
        # Create all files in one thread call: each call costs a third of a millisecond.
        files = asyncio.ensure_future(
            asyncio.to_thread(self._create_files, definition, directory, image)
        )
        try:
            await asyncio.sleep(0)  # let the thread start; the rows are serialized meanwhile
            event = self._events.make("container", "create", container.id, container.attributes())
            row = (
                "INSERT INTO containers(id, name, definition, state) VALUES (?, ?, ?, ?)",
                (
                    container.id,
                    name,
                    self._records.encode_definition(definition.to_json()),
                    json.dumps(container.state.to_json()),
                ),
            )
            other_rows = (
                self._containers.history_row(container.id, change),
                EventLog.insert_statement(event),
            )
            container.root = await files
            await self._records.write(row, *other_rows, *endpoint_rows(container.id, endpoints))
        except BaseException:
            # A cancelled write is still committed.
            self._records.write_soon(("DELETE FROM containers WHERE id = ?", (definition.id,)))
            # The thread cannot be cancelled; it would create files after they had been deleted.
            await asyncio.wait({files})
            with contextlib.suppress(OSError):
                await asyncio.to_thread(self._deleter.delete_files, definition.id)
            raise
        container.history.append(change)
        self._containers.by_id[container.id] = container
        self._networks.by_container[container.id] = endpoints
        self._events.publish(event)
        return container

    def _create_files(self, definition: Definition, directory: Path, image: Any) -> RootSpec:
        directory.mkdir(0o710)
        root = self._snapshots.prepare(definition.id, image)
        host_files.write_host_files(directory, definition.config, definition.host)
        image_mounts.copy_images(self._store, definition.mounts)
        written = [
            mount.name for mount in definition.mounts if mount.kind == "volume" and mount.writable
        ]
        record_writer(self._store, image, written)
        self._mounts.populate_volumes(definition.mounts, RootFiles(root))
        return root

    def _warnings(self, host: HostConfig, networking: NetworkingConfig) -> list[str]:
        limits = self._runtimes.default.warnings_for(limits_of(host))
        return [*limits, *unsupported(host, networking)]
