"""`docker inspect` and `docker diff`: GET /containers/X/json and /changes."""

from __future__ import annotations

import asyncio
import posixpath
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, NotFound
from labkit.base.types import JsonDict
from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.engine.model.container import Container, Definition, MountRecord
from labkit.host.engine.model.go_json import write
from labkit.host.engine.model.timestamps import format_time
from labkit.host.engine.networks.gateway import is_listed
from labkit.host.engine.networks.port_bindings import ports_json
from labkit.host.engine.networks.presentation import endpoint_json
from labkit.host.engine.process.namespaces import with_shared_hostname

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.process.apparmor import AppArmorProfiles
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


def networks_json(networks: NetworkTable, container: Container) -> JsonDict:
    """Return NetworkSettings.Networks: the container's endpoints by network name."""
    return {
        name: endpoint_json(endpoint, networks.by_id.get(endpoint.network_id))
        for name, endpoint in networks.endpoints_of(container.id).items()
        if is_listed(endpoint)
    }


class ContainerInspector:
    """The service behind `docker inspect`, `docker diff` and the sizes of `docker ps --size`."""

    def __init__(
        self,
        containers: ContainerTable,
        networks: NetworkTable,
        paths: HostPaths,
        profiles: AppArmorProfiles,
        snapshots: Snapshotter,
        store: ImageStore,
    ) -> None:
        self._containers = containers
        self._networks = networks
        self._paths = paths
        self._profiles = profiles
        self._snapshots = snapshots
        self._store = store

    def mounts_json(self, definition: Definition) -> list[JsonDict]:
        """Return the Mounts list, without `--tmpfs` mounts, which Docker shows only in
        HostConfig.
        """
        tmpfs_targets = {posixpath.normpath(target) for target in definition.host.tmpfs or ()}
        return [
            self._mount_json(mount)
            for mount in definition.mounts
            if mount.kind != "tmpfs" or mount.target not in tmpfs_targets
        ]

    def _mount_json(self, mount: MountRecord) -> JsonDict:
        result: JsonDict = {"Type": mount.kind}
        if mount.name:
            result["Name"] = mount.name
        elif mount.kind == "image":
            result["Name"] = mount.options
        result["Source"] = self._paths.to_lab_host(mount.source)
        result["Destination"] = mount.target
        if mount.kind == "volume":
            result["Driver"] = "local"
        result["Mode"] = mount.mode
        result["RW"] = mount.writable
        result["Propagation"] = mount.propagation if mount.kind == "bind" else ""
        return result

    def _network_settings(self, container: Container) -> JsonDict:
        networks = networks_json(self._networks, container)
        is_live = container.state.is_live
        # Docker repeats the default bridge's endpoint at the top level, for old clients.
        bridge_endpoint = networks.get("bridge", {})
        return {
            "Bridge": "",
            "SandboxID": container.id if is_live else "",
            "SandboxKey": f"/var/run/docker/netns/{container.id[:12]}" if is_live else "",
            "Ports": published_ports(self._networks, container),
            "HairpinMode": False,
            "LinkLocalIPv6Address": "",
            "LinkLocalIPv6PrefixLen": 0,
            "SecondaryIPAddresses": None,
            "SecondaryIPv6Addresses": None,
            "EndpointID": bridge_endpoint.get("EndpointID", ""),
            "Gateway": bridge_endpoint.get("Gateway", ""),
            "GlobalIPv6Address": bridge_endpoint.get("GlobalIPv6Address", ""),
            "GlobalIPv6PrefixLen": bridge_endpoint.get("GlobalIPv6PrefixLen", 0),
            "IPAddress": bridge_endpoint.get("IPAddress", ""),
            "IPPrefixLen": bridge_endpoint.get("IPPrefixLen", 0),
            "IPv6Gateway": bridge_endpoint.get("IPv6Gateway", ""),
            "MacAddress": bridge_endpoint.get("MacAddress", ""),
            "Networks": networks,
        }

    def inspect_status(self, reference: str) -> JsonDict:
        """Return only the changing fields of `inspect`, which node agents poll.

        The full result costs more to build than all the work that agents do with it.
        """
        container = self._containers.find(reference)
        return {
            "Id": container.id,
            "Name": f"/{container.name}",
            "State": _state_json(container),
            "Config": {"Labels": container.config.labels},
            "NetworkSettings": {"Ports": published_ports(self._networks, container)},
        }

    async def inspect(self, reference: str, *, size: bool = False) -> JsonDict:
        """Return the details of a container (GET /containers/X/json)."""
        container = self._containers.find(reference)
        definition = container.definition
        directory = self._paths.to_lab_host(self._paths.container_dir(container.id))
        network_files_dir = self._paths.to_lab_host(
            self._paths.container_dir(network_owner_of(self._containers, definition).id)
        )
        has_log = container.host.log_config.type == "json-file"
        running = [process.id for process in container.execs.values() if process.running]
        driver = await self._graph_driver(container)
        details: JsonDict = {
            "Id": container.id,
            "Created": format_time(definition.created_ns),
            "Path": definition.path,
            "Args": list(definition.args),
            "State": _state_json(container),
            "Image": definition.image_id,
            "ResolvConfPath": f"{network_files_dir}/resolv.conf",
            "HostnamePath": f"{network_files_dir}/hostname",
            "HostsPath": f"{network_files_dir}/hosts",
            "LogPath": f"{directory}/{container.id}-json.log" if has_log else "",
            "Name": f"/{container.name}",
            "RestartCount": container.state.restart_count,
            "Driver": driver["Name"],
            "Platform": definition.platform,
            "MountLabel": "",
            "ProcessLabel": "",
            "AppArmorProfile": self._profiles.name_of(container.host),
            "ExecIDs": running or None,
            "HostConfig": write(container.host),
            "GraphDriver": driver,
            "Mounts": self.mounts_json(definition),
            "Config": write(with_shared_hostname(self._containers, definition).config),
            "NetworkSettings": self._network_settings(container),
        }
        if size:
            details["SizeRw"], details["SizeRootFs"] = await self.sizes(container)
        return details

    async def _graph_driver(self, container: Container) -> JsonDict:
        if container.graph_driver is None:
            try:
                driver = await asyncio.to_thread(self._snapshots.graph_driver, container.id)
            except LabkitError:
                return {"Name": "overlay2", "Data": None}
            container.graph_driver = driver
        return container.graph_driver

    async def sizes(self, container: Container) -> tuple[int, int]:
        """Return the size in bytes of the writable layer, and of that layer plus the image."""
        written = await asyncio.to_thread(self._snapshots.size, container.id)
        try:
            image = await asyncio.to_thread(self._store.get, container.definition.image_id)
        except NotFound:
            return written, written
        return written, written + int(image.size)

    async def changes(self, reference: str) -> list[JsonDict]:
        """Return the files changed in the writable layer (GET /containers/X/changes)."""
        container = self._containers.find(reference)
        file_changes = await asyncio.to_thread(lambda: list(self._snapshots.changes(container.id)))
        return [{"Path": change.path, "Kind": change.kind} for change in file_changes]


def _state_json(container: Container) -> JsonDict:
    state = container.state
    has_lost_process = state.is_live and container.shim is not None and container.shim.oom_kills()
    result: JsonDict = {
        "Status": state.status,
        "Running": state.is_running,
        "Paused": state.status == "paused",
        "Restarting": state.status == "restarting",
        "OOMKilled": state.oom_killed or bool(has_lost_process),
        "Dead": state.status == "dead",
        "Pid": state.pid,
        "ExitCode": state.exit_code,
        "Error": state.error,
        "StartedAt": format_time(state.started_at_ns),
        "FinishedAt": format_time(state.finished_at_ns),
    }
    if state.health is not None:
        result["Health"] = state.health
    return result


def published_ports(networks: NetworkTable, container: Container) -> JsonDict:
    """Return NetworkSettings.Ports, which is empty unless the container is running, as in
    Docker.
    """
    if not container.state.is_live:
        return {}
    endpoints = networks.endpoints_of(container.id).values()
    return ports_json(container.config, container.host, endpoints)
