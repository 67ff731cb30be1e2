"""`docker info`, `docker version` and `docker system df`: GET /info, /version and /system/df."""

from __future__ import annotations

import asyncio
import os
import platform
import re
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Protocol

from labkit.base.types import JsonDict
from labkit.base.version import (
    DOCKER_API_VERSION,
    DOCKER_API_VERSION_MIN,
    DOCKER_VERSION,
    __version__,
)
from labkit.host.engine.core.log_drivers import DRIVERS
from labkit.host.engine.core.settings import Settings
from labkit.host.engine.model.timestamps import format_time

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.settings import Settings
    from labkit.host.engine.images.builds import Builds
    from labkit.host.engine.model.ports import ProbeLike
    from labkit.host.engine.process.apparmor import AppArmorProfiles
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.process.userns_remap import UserRemapping
    from labkit.host.engine.reports.listing import ContainerLister
    from labkit.host.engine.storage.volumes import Volume, Volumes
    from labkit.host.image.store.image_store import ImageStore


API_VERSION = DOCKER_API_VERSION
MIN_API_VERSION = DOCKER_API_VERSION_MIN
SERVER_VERSION = f"{DOCKER_VERSION}+labkit"
"""The Docker release whose behaviour is followed, with a suffix to show that this is labkit."""

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm"}


def proxy_variable(name: str) -> str:
    """Return a proxy variable of the daemon, as used by pulls and pushes, without credentials."""
    value = os.getenv(name) or os.getenv(name.lower()) or ""
    return re.sub(r"(?<=://)[^/@]+@", "xxxxx:xxxxx@", value)


class SystemInfo:
    """The service behind `docker info`, `docker version` and `docker system df`."""

    def __init__(
        self,
        builds: Builds,
        containers: ContainerTable,
        events: EventLog,
        listing: ContainerLister,
        paths: HostPaths,
        probe: ProbeLike,
        profiles: AppArmorProfiles,
        remapping: UserRemapping,
        runtimes: Runtimes,
        settings: Settings,
        store: ImageStore,
        volumes: Volumes,
        *,
        engine_id: str,
    ) -> None:
        self._builds = builds
        self._containers = containers
        self._events = events
        self._listing = listing
        self._paths = paths
        self._probe = probe
        self._profiles = profiles
        self._remapping = remapping
        self._runtimes = runtimes
        self._settings = settings
        self._store = store
        self._volumes = volumes
        self._engine_id = engine_id
        self._opened_at_ns = time.time_ns()

    def version(self) -> JsonDict:
        """Return the engine's version details (GET /version)."""
        kernel = os.uname()
        arch = _ARCHITECTURES.get(platform.machine(), platform.machine())
        started = format_time(self._opened_at_ns)
        return {
            "Platform": {"Name": f"labkit {__version__} (speaks the Docker Engine API)"},
            "Version": SERVER_VERSION,
            "ApiVersion": API_VERSION,
            "MinAPIVersion": MIN_API_VERSION,
            "Os": "linux",
            "Arch": arch,
            "KernelVersion": kernel.release,
            "GoVersion": f"python{platform.python_version()}",
            "GitCommit": __version__,
            "BuildTime": started,
            "Components": [
                {
                    "Name": "Engine",
                    "Version": SERVER_VERSION,
                    "Details": {
                        "ApiVersion": API_VERSION,
                        "Arch": arch,
                        "BuildTime": started,
                        "Experimental": "false",
                        "GitCommit": __version__,
                        "GoVersion": f"python{platform.python_version()}",
                        "KernelVersion": kernel.release,
                        "MinAPIVersion": MIN_API_VERSION,
                        "Os": "linux",
                    },
                },
                {
                    "Name": "labkit-shim",
                    "Version": __version__,
                    "Details": {"GitCommit": __version__},
                },
            ],
        }

    def _counts(self) -> JsonDict:
        states = [container.state.status for container in self._containers.by_id.values()]
        paused = states.count("paused")
        running = states.count("running") + states.count("restarting")
        return {
            "Containers": len(states),
            "ContainersRunning": running,
            "ContainersPaused": paused,
            "ContainersStopped": len(states) - running - paused,
        }

    async def info(self) -> JsonDict:
        """Return system-wide information (GET /info)."""
        probe = self._probe
        kernel = os.uname()
        pretty, os_version = _operating_system()
        images = await asyncio.to_thread(self._store.images, all=True)
        flags, warnings = _limits(frozenset(probe.controllers))
        security = ["name=apparmor"] if self._profiles.is_enabled else []
        security.append("name=seccomp,profile=builtin")
        if self._remapping.is_enabled:
            security.append("name=userns")
        if probe.mode == "rootless":
            security.append("name=rootless")
        security.append("name=cgroupns")
        return {
            "ID": self._engine_id,
            **self._counts(),
            "Images": len(images),
            "Driver": "overlay2" if probe.overlay else "vfs",
            "DriverStatus": [["Backing Filesystem", "extfs"], ["Supports d_type", "true"]],
            "Plugins": {
                "Volume": ["local"],
                "Network": ["bridge", "host", "ipvlan", "macvlan", "null", "overlay"],
                "Authorization": None,
                "Log": sorted(DRIVERS),
            },
            **flags,
            "IPv4Forwarding": True,
            "Debug": False,
            "NFd": _open_files(),
            "NGoroutines": len(asyncio.all_tasks()),
            "SystemTime": format_time(time.time_ns()),
            "LoggingDriver": self._settings.log.type,
            "CgroupDriver": "none" if probe.cgroup == "none" else "cgroupfs",
            "CgroupVersion": "2" if probe.cgroup == "v2" else "1",
            "NEventsListener": self._events.listeners,
            "KernelVersion": kernel.release,
            "OperatingSystem": pretty,
            "OSVersion": os_version,
            "OSType": "linux",
            "Architecture": platform.machine(),
            "IndexServerAddress": "https://index.docker.io/v1/",
            "RegistryConfig": _registries(self._settings),
            "NCPU": os.cpu_count() or 1,
            "MemTotal": os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"),
            "GenericResources": None,
            "DockerRootDir": "/var/lib/docker",
            "HttpProxy": proxy_variable("HTTP_PROXY"),
            "HttpsProxy": proxy_variable("HTTPS_PROXY"),
            "NoProxy": proxy_variable("NO_PROXY"),
            "Name": kernel.nodename if self._paths.node == "default" else self._paths.node,
            "Labels": list(self._settings.labels),
            "ExperimentalBuild": False,
            "ServerVersion": SERVER_VERSION,
            "Runtimes": self._runtimes.names(),
            "DefaultRuntime": "labkit",
            "Swarm": {
                "NodeID": "",
                "NodeAddr": "",
                "LocalNodeState": "inactive",
                "ControlAvailable": False,
                "Error": "",
                "RemoteManagers": None,
            },
            "LiveRestoreEnabled": True,
            "Isolation": "",
            "InitBinary": "labkit-shim",
            "ContainerdCommit": {"ID": "", "Expected": ""},
            "RuncCommit": {"ID": "", "Expected": ""},
            "InitCommit": {"ID": "", "Expected": ""},
            "SecurityOptions": security,
            "CDISpecDirs": [],
            **_pools(self._settings),
            "Warnings": warnings or None,
        }

    async def disk_usage(self) -> JsonDict:
        """Return the disk usage of images, containers, volumes and build cache (GET /system/df)."""
        from labkit.host.image.store.presentation import shared_sizes

        containers = [
            await self._listing.summary(container, size=True)
            for container in tuple(self._containers.by_id.values())
        ]
        used: dict[str, int] = {}
        for container in self._containers.by_id.values():
            image_id = container.definition.image_id
            used[image_id] = used.get(image_id, 0) + 1
        store = self._store

        def collect() -> tuple[list[JsonDict], int]:
            listed = store.images()
            shared = shared_sizes(store, listed)
            rows = [
                store.summary(image, containers=used.get(image.id, 0), shared=shared[image.id])
                for image in listed
            ]
            # Count each layer once, even if images share it, and include intermediate images.
            layers = {diff_id for image in store.images(all=True) for diff_id in image.diff_ids}
            return rows, sum(row.size for row in map(store.index.layer, layers) if row is not None)

        images, layers_size = await asyncio.to_thread(collect)
        return {
            "LayersSize": layers_size,
            "Images": images,
            "Containers": containers,
            "Volumes": await asyncio.to_thread(self._sized_volumes),
            "BuildCache": await self._builds.cache(),
        }

    def _sized_volumes(self) -> list[JsonDict]:
        rows = [volume_json(self._volumes, name) for name in self._volumes.names()]
        for row in rows:
            row["UsageData"]["Size"] = self._volumes.size(row["Name"])
        return rows


def _operating_system() -> tuple[str, str]:
    """Return the pretty name and version from os-release(5)."""
    values: dict[str, str] = {}
    for path in ("/etc/os-release", "/usr/lib/os-release"):
        try:
            with open(path, encoding="utf-8") as file:
                for line in file:
                    key, _, value = line.strip().partition("=")
                    values[key] = value.strip("\"'")
            break
        except OSError:
            continue
    return values.get("PRETTY_NAME", "Linux"), values.get("VERSION_ID", "")


def _limits(controllers: frozenset[str]) -> tuple[JsonDict, list[str]]:
    """Return the flags for the supported resource limits, and a warning for each missing one."""
    memory, cpu = "memory" in controllers, "cpu" in controllers
    flags: JsonDict = {
        "MemoryLimit": memory,
        "SwapLimit": memory,
        "CpuCfsPeriod": cpu,
        "CpuCfsQuota": cpu,
        "CPUShares": cpu,
        "CPUSet": "cpuset" in controllers,
        "PidsLimit": "pids" in controllers,
        "OomKillDisable": False,
    }
    warnings = [
        f"WARNING: No {feature} support"
        for is_supported, feature in (
            (memory, "memory cgroup"),
            (cpu, "cpu cfs quota"),
            (cpu, "cpu shares"),
            ("cpuset" in controllers, "cpuset"),
            ("pids" in controllers, "pids limit"),
        )
        if not is_supported
    ]
    return flags, warnings


def _open_files() -> int:
    try:
        return len(os.listdir("/proc/self/fd"))
    except OSError:
        return -1


def _registries(settings: Settings) -> JsonDict:
    """Return the registry settings of daemon.json as `docker info` shows them."""
    networks, names = ["::1/128", "127.0.0.0/8"], {}
    for registry in settings.insecure:
        if "/" in registry:
            networks.append(registry)
        else:
            names[registry] = {"Name": registry, "Mirrors": [], "Secure": False, "Official": False}
    mirrors = [
        registry if registry.endswith("/") else f"{registry}/" for registry in settings.mirrors
    ]
    names["docker.io"] = {
        "Name": "docker.io", "Mirrors": mirrors, "Secure": True, "Official": True,
    }  # fmt: skip
    return {
        "AllowNondistributableArtifactsCIDRs": None,
        "AllowNondistributableArtifactsHostnames": None,
        "InsecureRegistryCIDRs": networks,
        "IndexConfigs": names,
        "Mirrors": mirrors or None,
    }


def _pools(settings: Settings) -> JsonDict:
    rows = [{"Base": pool.base, "Size": pool.size} for pool in settings.pools]
    return {"DefaultAddressPools": rows} if rows else {}


class _Volumes(Protocol):
    def get(self, name: str) -> Volume: ...
    def users_of(self, name: str) -> list[str]: ...


def volume_json(volumes: _Volumes, name: str) -> JsonDict:
    """Return a volume as the Engine API shows it."""
    volume = volumes.get(name)
    created = datetime.fromtimestamp(volume.created_ns // 1_000_000_000, UTC)
    return {
        "CreatedAt": created.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "Driver": "local",
        "Labels": dict(volume.labels) or None,
        "Mountpoint": f"/var/lib/docker/volumes/{name}/_data",
        "Name": name,
        "Options": dict(volume.options) or None,
        "Scope": "local",
        "UsageData": {"RefCount": len(volumes.users_of(name)), "Size": -1},
    }
