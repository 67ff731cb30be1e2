"""The container engine of one Docker host (dockerd's `Daemon`), without the HTTP layer.

This module builds the services and passes each its dependencies. Services are called by name:
`engine.containers.start("web")`, `engine.volumes.remove("data")`. Their methods take parsed values
and JSON bodies as dictionaries, and return Docker's JSON for the newest API version. They raise the
exceptions of labkit.base.errors, with Docker's messages. Filters are `{"name": ["value", ...]}`.

The path of a start: Containers.start (looks up and locks the container) → ContainerStarter.launch →
SpecBuilder (converts Docker's configuration to a ContainerSpec) → Runtime.start (the shim and the C
core) → ContainerStarter.watch (waits for the exit, applies AutoRemove or the restart policy).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.host.engine.containers.attach import Attachments
from labkit.host.engine.containers.containers import Containers
from labkit.host.engine.containers.create import ContainerCreator
from labkit.host.engine.containers.deleter import ContainerDeleter
from labkit.host.engine.containers.execs import ExecMonitor, Execs
from labkit.host.engine.containers.health import HealthChecks
from labkit.host.engine.containers.recovery import ContainerRecovery
from labkit.host.engine.containers.remove import ContainerRemover
from labkit.host.engine.containers.start import ContainerStarter
from labkit.host.engine.containers.stop import ContainerStopper
from labkit.host.engine.containers.suspension import Suspension
from labkit.host.engine.core.container_table import ContainerTable
from labkit.host.engine.core.definition_cipher import DefinitionCipher
from labkit.host.engine.core.directory_watcher import DirectoryWatcher
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.core.host_paths import HostPaths
from labkit.host.engine.core.records import Records
from labkit.host.engine.core.settings import read_settings
from labkit.host.engine.core.tasks import Tasks
from labkit.host.engine.core.timelines import Timelines
from labkit.host.engine.core.trash import Trash
from labkit.host.engine.files.archives import Archives
from labkit.host.engine.files.container_fs import ContainerFiles
from labkit.host.engine.images.builds import Builds, ContainerRunner
from labkit.host.engine.images.commits import Commits
from labkit.host.engine.images.distribution import Distribution
from labkit.host.engine.images.images import Images
from labkit.host.engine.logs.forwarder import LogForwarder
from labkit.host.engine.logs.logs import Logs
from labkit.host.engine.model.ports import Ports
from labkit.host.engine.networks.captures import Captures
from labkit.host.engine.networks.connect import NetworkConnector
from labkit.host.engine.networks.connectivity import ExternalConnectivity
from labkit.host.engine.networks.networks import Networks
from labkit.host.engine.networks.port_bindings import Publisher
from labkit.host.engine.networks.sandbox import NetworkSandboxes
from labkit.host.engine.networks.table import NetworkTable
from labkit.host.engine.process.apparmor import AppArmorProfiles
from labkit.host.engine.process.namespaces import Namespaces
from labkit.host.engine.process.package_access import PackageAccess
from labkit.host.engine.process.runtimes import Runtimes
from labkit.host.engine.process.specs import SpecBuilder
from labkit.host.engine.process.userns_remap import UserRemapping
from labkit.host.engine.reports.connections import Connections
from labkit.host.engine.reports.inspection import ContainerInspector
from labkit.host.engine.reports.listing import ContainerLister
from labkit.host.engine.reports.processes import Processes
from labkit.host.engine.reports.stats_sampler import StatsSampler
from labkit.host.engine.reports.views import Views
from labkit.host.engine.storage.mounts import Mounts
from labkit.host.engine.storage.volumes import Volumes
from labkit.host.engine.system import SystemInfo

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver


class Engine:
    """The engine of one Docker host. Create it with `Engine.open` and use it on the same event
    loop.
    """

    def __init__(self, lab: LabPaths, ports: Ports, node: str, records: Records) -> None:
        self.ports = ports
        self.records = records
        self._id = records.get_or_create("engine-id", new_id())
        self._settings = read_settings(lab.own.home / "etc" / "daemon.json")

        # Shared state and its paths.
        self.tasks = Tasks()
        self._directory_watcher = DirectoryWatcher()
        self.paths = HostPaths(lab, node, ports.host)
        self.events = EventLog(records)
        self.table = ContainerTable(records, self.events, self.tasks)
        self.trash = Trash(self.paths.data.parent / "trash")
        self._timelines = Timelines(self.table.by_id)
        self.plumbing = _create_plumbing(ports)
        self.way_out = ExternalConnectivity(self.paths, ports.host, self.plumbing)

        # Order matters: each step uses the services that the earlier steps built.
        self._build_process_services(lab.instance)
        self._build_network_services()
        self._build_container_services()
        self._build_image_services()
        self._build_report_services()

    def _build_process_services(self, instance: str) -> None:
        """Build the services that provide a process's user, namespaces, mounts and limits."""
        ports, records, table, events, paths = (
            self.ports, self.records, self.table, self.events, self.paths,
        )  # fmt: skip
        self._runtimes = Runtimes(ports.runtime, ports.runtimes)
        self._remapping = UserRemapping(paths.data, self._settings, ports.probe.mode)
        self.profiles = AppArmorProfiles(instance, rootful=ports.probe.mode == "rootful")
        self.volumes = Volumes(
            records.load_volumes(), table, records, events, paths, self.trash, ports.host
        )
        self._mounts = Mounts(table, events, paths, self.volumes)
        self._namespaces = Namespaces(table, ports.host, self._remapping)
        self.network_table = NetworkTable(records.load_networks(), records.load_endpoints())
        packages = None
        if ports.index_certificate is not None:
            packages = PackageAccess(
                paths.data / "package-trust", self.way_out, ports.index_certificate
            )
        self._specs = SpecBuilder(
            table, self._mounts, self.network_table, paths, ports.probe, self.profiles,
            self._remapping, packages,
        )  # fmt: skip

    def _build_network_services(self) -> None:
        ports, records, table, events, paths, networks = (
            self.ports, self.records, self.table, self.events, self.paths, self.network_table,
        )  # fmt: skip
        plumbing = self.plumbing
        self._publisher = publisher = (
            None if plumbing is None else Publisher(table, plumbing, ports.publish_on)
        )
        self._sandboxes = NetworkSandboxes(
            table, events, networks, paths, plumbing, publisher, records, self.tasks, self.way_out
        )
        connector = NetworkConnector(table, self._sandboxes, networks, plumbing, publisher, records)
        self.networks = Networks(
            networks, table, records, events, self._settings, plumbing, connector,
            seed=bytes.fromhex(self._id[:10]),
        )  # fmt: skip
        self.captures = Captures(table, networks, paths, plumbing)

    def _build_container_services(self) -> None:
        table, events, records, tasks, paths = (
            self.table, self.events, self.records, self.tasks, self.paths,
        )  # fmt: skip
        store, snapshots, networks = self.ports.images, self.ports.snapshots, self.network_table
        runtimes, mounts, sandboxes = self._runtimes, self._mounts, self._sandboxes
        self.logs = Logs(table, self._directory_watcher, paths)
        log_forwarder = LogForwarder(table, self._directory_watcher, paths, tasks)
        exec_monitor = ExecMonitor(
            table, events, paths, records, runtimes, tasks, self._timelines, self.trash
        )
        self.execs = Execs(table, events, exec_monitor, runtimes, snapshots, self._specs)
        health = HealthChecks(table, events, tasks, self.execs)
        deleter = ContainerDeleter(
            table, events, sandboxes, paths, records, snapshots, self.trash, self.volumes
        )
        starter = ContainerStarter(
            containers=table, events=events, tasks=tasks, paths=paths, trash=self.trash,
            timelines=self._timelines, runtimes=runtimes, specs=self._specs,
            namespaces=self._namespaces, snapshots=snapshots, mounts=mounts, networks=networks,
            joining=sandboxes, forwarding=log_forwarder, health=health, discarding=deleter,
        )  # fmt: skip
        creator = ContainerCreator(
            containers=table, events=events, records=records, paths=paths,
            settings=self._settings, store=store, snapshots=snapshots, mounts=mounts,
            networks=networks, runtimes=runtimes, profiles=self.profiles,
            remapping=self._remapping, discarding=deleter,
        )  # fmt: skip
        stopper = ContainerStopper(table, events, starter)
        inspection = ContainerInspector(table, networks, paths, self.profiles, snapshots, store)
        self._listing = ContainerLister(table, inspection, networks, store)
        processes = Processes(table, events)
        self.containers = Containers(
            containers=table, events=events, records=records, health=health, joining=sandboxes,
            creator=creator, starter=starter, stopper=stopper,
            remover=ContainerRemover(
                containers=table, events=events, snapshots=snapshots,
                stopper=stopper, discarding=deleter,
            ),
            attachments=Attachments(table, events, self.logs),
            inspection=inspection, listing=self._listing, processes=processes,
            sampler=StatsSampler(table, tasks, processes),
        )  # fmt: skip
        self.suspension = Suspension(table, self.containers, deleter)
        self._recovery = ContainerRecovery(
            containers=table, events=events, records=records, tasks=tasks, paths=paths,
            snapshots=snapshots, runtimes=runtimes, joining=sandboxes, starter=starter,
            mounts=mounts, follower=exec_monitor, health=health, forwarding=log_forwarder,
            discarding=deleter,
        )  # fmt: skip
        files = ContainerFiles(
            containers=table, paths=paths, mounts=mounts, runtimes=runtimes, snapshots=snapshots
        )
        self.archives = Archives(containers=table, events=events, files=files, snapshots=snapshots)

    def _build_image_services(self) -> None:
        table, events, paths = self.table, self.events, self.paths
        store, snapshots, pull = self.ports.images, self.ports.snapshots, self.ports.pull
        runner = ContainerRunner(
            table, events, self.records, self._runtimes, self._specs, self._namespaces,
            self.network_table, self._sandboxes, paths,
        )  # fmt: skip
        self.images = Images(table, events, pull, store, self.records.release_reserve)
        self.builds = Builds(store, snapshots, events, runner, pull)
        self.commits = Commits(self.containers, table, events, snapshots, store)
        self.distribution = Distribution(events, store)

    def _build_report_services(self) -> None:
        """Build the read-only services that report on the host."""
        self.connections = Connections()
        self.views = Views(self.table, self._timelines)
        self.system = SystemInfo(
            builds=self.builds, containers=self.table, events=self.events, listing=self._listing,
            paths=self.paths, probe=self.ports.probe, profiles=self.profiles,
            remapping=self._remapping, runtimes=self._runtimes, settings=self._settings,
            store=self.ports.images, volumes=self.volumes, engine_id=self._id,
        )  # fmt: skip

    @classmethod
    async def open(
        cls, lab: LabPaths, ports: Ports, *, node: str = "default", resumes: bool = False
    ) -> Engine:
        """Open or create the host's database and restore the state of the previous engine.

        Running shims are re-attached, exit codes recorded in the meantime are collected,
        half-created and half-removed containers are cleaned up, and restart policies are applied.
        With `resumes`, the caller must call `suspension.resume` once the host is complete.
        """
        data = lab.host_data(node)
        try:
            for directory in (data, data / "containers", data / "volumes"):
                directory.mkdir(mode=0o711, parents=True, exist_ok=True)
        except OSError as error:
            raise SystemFailure(
                f"cannot create {data}: {error.strerror}",
                hint="check that the disk is not full and LABKIT_HOME is writable",
            ) from error
        # The database is next to the data directory, not in it: a container that mounts the lab
        # host's /var/lib/docker must not be able to reach it.
        records = await asyncio.to_thread(
            Records, data.parent / "engine.sqlite", DefinitionCipher(lab.run / "records.key")
        )
        engine = cls(lab, ports, node, records)
        # Networks first: recovery reconnects the running containers to their bridges.
        await engine.networks.open()
        await engine._recovery.recover(resumes=resumes)
        await engine.suspension.hand_over_workloads()
        return engine

    async def close(self) -> None:
        """Release all resources. Containers keep running under their shims."""
        await self.tasks.close()
        self.table.detach_all()
        self._directory_watcher.close()
        self._remapping.close()
        self.captures.close()
        self.builds.contexts.close()
        await self.way_out.close()
        if self._publisher is not None:
            await self._publisher.close()
        if self.plumbing is not None:
            self.plumbing.close()
            await asyncio.to_thread(self.plumbing.worker.close)
        # Late, because the steps above queue writes, such as the rows of execs that still run.
        await self.records.close()
        await asyncio.to_thread(self.trash.close)


def _create_plumbing(ports: Ports) -> BridgeDriver | None:
    """Return the kernel networking interface of the lab host, or None without a lab host."""
    if ports.host is None:
        return None
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.namespaces import NamespaceWorker

    return BridgeDriver(ports.host.net, NamespaceWorker())
