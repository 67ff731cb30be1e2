"""`docker build` on this host: `POST /build`, pruning the build cache, and running RUN steps.

A RUN container follows the engine's rules for users, mounts and limits, but has no database row: it
lives for one step and is never listed. After a crash, recovery deletes its directory, layer and
cgroup as for any partly created container.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import shutil
import time
from collections.abc import AsyncGenerator, Callable, Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.container_states import Change
from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.image_reference import parse as parse_reference
from labkit.base.errors import NotFound
from labkit.host.engine.containers import validation as validate
from labkit.host.engine.containers.names import random_name
from labkit.host.engine.containers.unsupported import unsupported
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.container import Container, Definition, MountRecord, State
from labkit.host.engine.model.go_json import read
from labkit.host.engine.model.host_config import HostConfig, NetworkingConfig
from labkit.host.engine.networks import host_files
from labkit.host.engine.networks.endpoints import check_endpoints, endpoint_rows, endpoints_for
from labkit.host.engine.process.limits import limits_of
from labkit.host.image.builder.build_state import BuildPorts, download
from labkit.host.image.builder.cache_mounts import CacheMounts
from labkit.host.image.builder.context_cache import ContextCache
from labkit.host.image.builder.ports import (
    BuildOptions,
    ClientDirectory,
    Output,
    RunRequest,
    SecretFile,
)
from labkit.host.image.store import cached_steps
from labkit.host.image.tar.reader import ByteSource
from labkit.host.isolation.spec import ContainerSpec, IoSpec

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.model.filters import Filters
    from labkit.host.engine.model.ports import PullFunction, ShimPort
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.process.namespaces import Namespaces
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.process.specs import SpecBuilder
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


_HEADER = 8
_STDERR = 2
_CHUNK = 1 << 16


class Builds:
    """The service behind `docker build` on one host."""

    def __init__(
        self,
        store: ImageStore,
        snapshots: Snapshotter,
        events: EventLog,
        runner: ContainerRunner,
        pull: PullFunction,
    ) -> None:
        self._events = events
        self._runner = runner
        self.ports = BuildPorts(
            store=store,
            snapshots=snapshots,
            runner=runner,
            pull=pull,
            fetch=download,
            caches=CacheMounts(store),
        )
        """The dependencies of the builder on this host."""
        self.contexts = ContextCache()

    async def build(
        self, options: BuildOptions, context: ByteSource | ClientDirectory
    ) -> AsyncGenerator[dict[str, Any], None]:
        """Run a build (`POST /build`): yield its progress lines, then emit the tag events.

        An archive is read in a thread. The builder's `build` documents which failures raise and
        which become error lines.
        """
        from labkit.host.image.builder.build import build  # would add 5% to the daemon's start

        ports = self.ports
        has_failed = False
        for text in self._runner.check(options):
            yield {"stream": f" ---> [Warning] {text}\n"}
        async with contextlib.aclosing(build(ports, options, context, self.contexts)) as lines:
            async for line in lines:
                has_failed = has_failed or "errorDetail" in line
                yield line
        if has_failed or options.check_only:
            return
        for tag in options.tags:
            image = ports.store.get(tag)
            await self._events.emit("image", "tag", image.id, {**image.labels, "name": tag})

    def host_gateway(self) -> str:
        """Return the address of `--add-host NAME:host-gateway`, or "" if there is none."""
        return self._runner.networks.host_gateway()

    def record(self, reference: str) -> dict[str, Any]:
        """Return the record of a tag's last build; "" is the last without a tag. Blocks."""
        name = tag = ""
        if reference:
            parsed = parse_reference(reference).with_default_tag()
            name, tag = parsed.name, parsed.tag
        row = self.ports.store.index.build(name, tag)
        if row is None:
            raise NotFound(f"no build of {reference or 'an untagged image'} is recorded")
        return {**json.loads(row[0]), "superseded": row[1]}

    def write_files(
        self,
        reference: str,
        write: Callable[[bytes], object],
        *,
        only_name: str = "",
        pruned: Collection[str] = (),
    ) -> None:
        """Write the merged files of an image as one tar, for `docker build --output`. Blocks."""
        from labkit.host.image.layers.export import write_union
        from labkit.host.image.layers.union import UnionView
        from labkit.host.image.tar.writer import TarWriter

        store = self.ports.store
        image = store.get(reference)
        writer = TarWriter(write)
        if image.diff_ids:
            with store.lease(image.id), UnionView(store.layer_paths(image)[::-1]) as tree:
                write_union(tree, writer, only_name=only_name, pruned=pruned)
        writer.close()

    async def prune(
        self, filters: Filters | None = None, *, include_shared: bool = False, **limits: int
    ) -> dict[str, Any]:
        """Remove cached steps and cache mounts (`POST /build/prune`), within the PruneLimits.

        As in BuildKit, a step whose layer an image has is removed only with `include_shared`.
        """
        from labkit.host.image.builder.cache_prune import PruneLimits, prune_records

        self.contexts.clear()
        store, mounts = self.ports.store, self.ports.caches
        records = [row for row in await self.cache() if include_shared or not row["Shared"]]

        def remove(record_id: str) -> bool:
            return mounts.remove(record_id) or cached_steps.remove(store, record_id)

        report = await asyncio.to_thread(
            prune_records, store, records, remove, filters or {}, PruneLimits(**limits)
        )
        await self._events.emit(
            "builder", "prune", "", {"reclaimed": str(report["SpaceReclaimed"])}
        )
        return report

    async def cache(self) -> list[dict[str, Any]]:
        """Return the BuildCache section of `GET /system/df`."""
        steps = await asyncio.to_thread(cached_steps.records, self.ports.store)
        return steps + await asyncio.to_thread(self.ports.caches.records)


class ContainerRunner:
    """The builder's Runner: it runs each command in a new container of the host's Runtime."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        records: Records,
        runtimes: Runtimes,
        specs: SpecBuilder,
        namespaces: Namespaces,
        networks: NetworkTable,
        joining: NetworkSandboxes,
        paths: HostPaths,
    ) -> None:
        self._containers = containers
        self._events = events
        self._records = records
        self._runtimes = runtimes
        self._specs = specs
        self._namespaces = namespaces
        self.networks = networks
        self._sandboxes = joining
        self._paths = paths

    def check(self, options: BuildOptions) -> list[str]:
        """Validate the build's HostConfig and return warnings for options that have no effect."""
        host = read(HostConfig, options.host_config, name="HostConfig")
        validate.check_host(host, ContainerConfig())
        return [*self._runtimes.default.warnings_for(limits_of(host)), *unsupported(host)]

    async def run(self, request: RunRequest, output: Output) -> int:
        """Run one build step in a temporary container and return its exit code."""
        definition = self._definition(request)
        directory = self._paths.container_dir(request.id)
        shim_dir = directory / "shim"
        try:
            await asyncio.to_thread(_make_directory, directory)
            await asyncio.to_thread(
                host_files.write_host_files, directory, definition.config, definition.host
            )
            await self._write_secrets(request)
            container = Container(definition, f"build-{short_id(request.id)}")
            endpoints = endpoints_for(self.networks, definition)
            check_endpoints(self.networks, endpoints)
            self.networks.by_container[request.id] = endpoints
            with self._namespaces.open_for_start(definition) as namespaces:
                spec = await self._specs.container_spec(
                    definition, request.root, namespaces, shim_dir
                )
                return await self._run_process(container, spec, shim_dir, output)
        finally:
            self._sandboxes.remove_endpoints(request.id)
            await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)

    def _secret_path(self, request: RunRequest, number: int) -> Path:
        directory = self._paths.to_lab_host(self._paths.container_dir(request.id))
        return Path(directory, "secrets", str(number))

    async def _write_secrets(self, request: RunRequest) -> None:
        """Write a step's secrets to a tmpfs in the host's mount namespace.

        The kernel unmounts it when this process, which is outside, removes the step's directory.
        """
        for number, mount in enumerate(request.mounts):
            if mount.secret is not None:
                # It would add to the daemon's start.
                from labkit.host.engine.storage.node_mounts import ensure_tmpfs, path_on_node

                host, path = self._namespaces.host, self._secret_path(request, number)
                assert host is not None
                await ensure_tmpfs(host, str(path.parent), 0o711)
                _write_secret(path_on_node(host, str(path)), mount.secret)

    async def keep(self, request: RunRequest, code: int, labels: Mapping[str, str]) -> None:
        """Keep a finished step as an ordinary container, usable with commit, cp and rm."""
        step = self._definition(request)
        labels = {**(request.config.get("Labels") or {}), **labels}
        definition = replace(
            step,
            config=replace(step.config, labels=labels),
            host=replace(step.host, auto_remove=False),
            mounts=(),  # they belonged to the step only
        )
        name = random_name(self._containers.by_name.__contains__)
        now = time.time_ns()
        state = State("exited", exit_code=code, started_at_ns=step.created_ns, finished_at_ns=now)
        container = Container(definition, name, state)
        self._containers.claim_name(name, request.id)
        directory = self._paths.container_dir(request.id)
        endpoints = endpoints_for(self.networks, definition)
        change = Change("exited", now, "die")
        event = self._events.make("container", "create", container.id, container.attributes())
        try:
            await asyncio.to_thread(_make_directory, directory)
            await asyncio.to_thread(
                host_files.write_host_files, directory, definition.config, definition.host
            )
            if request.root.work is not None:
                # The layer was mounted volatile; there has been no reboot, so it is intact.
                volatile_marker = request.root.work / "work" / "incompat"
                await asyncio.to_thread(shutil.rmtree, volatile_marker, ignore_errors=True)
            await self._records.write(
                (
                    "INSERT INTO containers(id, name, definition, state) VALUES (?, ?, ?, ?)",
                    (
                        container.id,
                        name,
                        json.dumps(definition.to_json()),
                        json.dumps(state.to_json()),
                    ),
                ),
                self._containers.history_row(container.id, change),
                *endpoint_rows(container.id, endpoints),
            )
        except BaseException:
            self._containers.by_name.pop(name, None)
            await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
            raise
        container.history.append(change)
        self._containers.by_id[container.id] = container
        self.networks.by_container[container.id] = endpoints
        self._events.publish(event)

    async def _run_process(
        self, container: Container, spec: ContainerSpec, shim_dir: Path, output: Output
    ) -> int:
        try:
            shim = await self._runtimes.default.start(
                spec,
                IoSpec(),
                shim_dir,
                hold=True,
                connect=self._sandboxes.connector(container),
            )
        except BaseException:
            await self._sandboxes.leave(container)
            raise
        try:
            reader, writer = await shim.attach(stdin=False, stdout=True, stderr=True)
            try:
                await shim.release()
                await _relay(reader, output)
            finally:
                writer.close()
                with contextlib.suppress(OSError):
                    await writer.wait_closed()
            return (await shim.wait()).code
        finally:
            # Kill running steps, so that a cancelled build leaks no process or address.
            await asyncio.shield(asyncio.ensure_future(self._clean_up(container, shim)))

    async def _clean_up(self, container: Container, shim: ShimPort) -> None:
        try:
            await self._sandboxes.leave(container)
        finally:
            await shim.cleanup()

    def _definition(self, request: RunRequest) -> Definition:
        network = "" if request.network in ("", "default") else request.network
        # A step's changes become a synced blob, so its writable layer is disposable.
        body = {**request.host_config, "NetworkMode": network, "AutoRemove": True}
        config = ContainerConfig(
            hostname=short_id(request.id),
            user=str(request.config.get("User") or ""),
            env=request.env,
            cmd=request.args,
            image=request.image.id,
            working_dir=str(request.config.get("WorkingDir") or ""),
            labels=request.config.get("Labels"),
        )
        host = validate.with_defaults(read(HostConfig, body, name="HostConfig"))
        validate.check_host_files(host)
        mounts = []
        for number, mount in enumerate(request.mounts):
            source = self._secret_path(request, number) if mount.secret else mount.source
            if source is None:
                # Without `exec`, a tmpfs would get the noexec of `docker run --tmpfs`.
                options = f"exec,{mount.options}".rstrip(",")
                mounts.append(MountRecord("tmpfs", "", mount.target, options=options))
            else:
                mounts.append(MountRecord("bind", str(source), mount.target, not mount.readonly))
        return Definition(
            id=request.id,
            created_ns=time.time_ns(),
            image_id=request.image.id,
            image=request.image.id,
            path=request.args[0],
            args=request.args[1:],
            config=config,
            host=host,
            networking=NetworkingConfig(),
            mounts=tuple(mounts),
        )


def _write_secret(path: Path, secret: SecretFile) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with os.fdopen(fd, "wb") as file:
        file.write(secret.content)
        # A rootless lab cannot chown to an ID outside its map.
        with contextlib.suppress(OSError):
            os.chown(fd, secret.uid, secret.gid)
        os.fchmod(fd, secret.mode)


def _make_directory(directory: Path) -> None:
    directory.mkdir(mode=0o710)


async def _relay(reader: asyncio.StreamReader, output: Output) -> None:
    """Pass Docker's stream frames to `output` until the process and its children close them."""
    while True:
        try:
            header = await reader.readexactly(_HEADER)
        except asyncio.IncompleteReadError:
            return
        remaining, is_error = int.from_bytes(header[4:], "big"), header[0] == _STDERR
        while remaining:
            data = await reader.read(min(remaining, _CHUNK))
            if not data:
                return
            remaining -= len(data)
            await output(data, is_error)
