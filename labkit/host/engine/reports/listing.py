"""`docker ps` (GET /containers/json): filtering containers and summarizing each."""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.dockerapi.container_states import STATES
from labkit.base.dockerapi.quantities import format_age
from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.types import JsonDict
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.filters import (
    Filters,
    check_names,
    matches_boolean,
    matches_labels,
    matches_pattern,
)
from labkit.host.engine.networks.port_bindings import exposed_ports
from labkit.host.engine.reports.inspection import networks_json, published_ports

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.reports.inspection import ContainerInspector
    from labkit.host.image.store.image_store import ImageStore


_LOG = logging.getLogger(__name__)

_FILTERS_TEXT = (
    "ancestor before exited expose health id is-task isolation label name network publish "
    "since status volume"
)
_FILTERS = frozenset(_FILTERS_TEXT.split())


def status_text(container: Container, now_ns: int | None = None) -> str:
    """Return Docker's status text: `Up 3 minutes`, `Exited (0) 2 hours ago`, `Created`."""
    state = container.state
    now = now_ns if now_ns is not None else time.time_ns()

    def age(since_ns: int) -> str:
        return format_age(max(now - since_ns, 0) / 1e9)

    match state.status:
        case "running":
            health = (state.health or {}).get("Status")
            health_suffix = {"starting": " (health: starting)"}.get(
                str(health), f" ({health})" if health else ""
            )
            return f"Up {age(state.started_at_ns)}{health_suffix}"
        case "paused":
            return f"Up {age(state.started_at_ns)} (Paused)"
        case "restarting":
            return f"Restarting ({state.exit_code}) {age(state.finished_at_ns)} ago"
        case "removing":
            return "Removal In Progress"
        case "dead":
            return "Dead"
        case "created":
            return "Created"
        case _:
            if not state.finished_at_ns:
                return "Created"
            return f"Exited ({state.exit_code}) {age(state.finished_at_ns)} ago"


class ContainerLister:
    """The service behind `docker ps`."""

    def __init__(
        self,
        containers: ContainerTable,
        inspection: ContainerInspector,
        networks: NetworkTable,
        store: ImageStore,
    ) -> None:
        self._containers = containers
        self._inspection = inspection
        self._networks = networks
        self._store = store

    async def list(
        self,
        *,
        all: bool = False,  # noqa: A002  # the Engine API's parameter name
        limit: int | None = None,
        size: bool = False,
        filters: Filters | None = None,
    ) -> list[JsonDict]:
        """List containers, newest first (GET /containers/json)."""
        list_filters = dict(filters or {})
        check_names(list_filters, _FILTERS)
        newest_first = sorted(
            self._containers.by_id.values(),
            key=lambda item: item.definition.created_ns,
            reverse=True,
        )
        matches = _ContainerFilter(self._containers, self._networks, self._store, list_filters)
        # A status filter or a limit also includes stopped containers.
        include_stopped = all or bool(limit) or bool(list_filters.get("status"))
        selected = []
        for container in newest_first:
            if not include_stopped and not container.state.is_running:
                continue
            if list_filters and not matches(container):
                continue
            selected.append(container)
            if limit and len(selected) == limit:
                break
        return [await self.summary(container, size=size) for container in selected]

    async def summary(self, container: Container, *, size: bool = False) -> JsonDict:
        """Return a container's row in the listing.

        If that fails, return a minimal row, so that the container can be removed and the others are
        still listed.
        """
        try:
            return await self._describe(container, size=size)
        except Exception:  # noqa: BLE001  # one broken container must not hide the others
            _LOG.exception("cannot describe container %s", container.name)
            return {
                "Id": container.id,
                "Names": [f"/{container.name}"],
                "Image": container.definition.image,
                "ImageID": container.definition.image_id,
                "Command": "",
                "Created": container.definition.created_ns // 1_000_000_000,
                "Ports": [],
                "Labels": {},
                "State": container.state.status,
                "Status": container.state.status.capitalize(),
                "HostConfig": {},
                "NetworkSettings": {"Networks": {}},
                "Mounts": [],
            }

    async def _describe(self, container: Container, *, size: bool = False) -> JsonDict:
        definition = container.definition
        config = container.config
        row: JsonDict = {
            "Id": container.id,
            "Names": [f"/{container.name}"],
            "Image": definition.image,
            "ImageID": definition.image_id,
            "Command": _command(definition.path, definition.args),
            "Created": definition.created_ns // 1_000_000_000,
            "Ports": _ports(self._networks, container),
            "Labels": config.labels or {},
            "State": container.state.status,
            "Status": status_text(container),
            "HostConfig": {"NetworkMode": container.host.network_mode},
            "NetworkSettings": {"Networks": networks_json(self._networks, container)},
            "Mounts": self._inspection.mounts_json(definition),
        }
        if size:
            row["SizeRw"], row["SizeRootFs"] = await self._inspection.sizes(container)
        return row


def _command(path: str, args: Sequence[str]) -> str:
    """Join a command line as Docker does, quoting only arguments that contain spaces."""
    quoted = [f"'{arg}'" if " " in arg else arg for arg in args]
    return " ".join((path, *quoted))


def _ports(networks: NetworkTable, container: Container) -> list[JsonDict]:
    rows: list[JsonDict] = []
    for port, bindings in published_ports(networks, container).items():
        number, _, protocol = port.partition("/")
        row: JsonDict = {"PrivatePort": int(number), "Type": protocol}
        if bindings is None:
            rows.append(row)
        for binding in bindings or ():
            host = {"IP": binding["HostIp"], "PublicPort": int(binding["HostPort"])}
            rows.append({**host, **row})
    return sorted(rows, key=lambda row: (row["PrivatePort"], row["Type"], row.get("IP", "")))


class _ContainerFilter:
    """All filters of a listing. Any value of a filter may match, but every label must."""

    def __init__(
        self,
        containers: ContainerTable,
        networks: NetworkTable,
        store: ImageStore,
        filters: Filters,
    ) -> None:
        self._containers = containers
        self._networks = networks
        self._store = store
        self._filters = filters
        for value in filters.get("status", ()):
            if value not in STATES:
                raise InvalidParameter(
                    f"invalid filter 'status={value}': invalid value for state ({value}): "
                    f"must be one of {', '.join(STATES)}"
                )
        for value in filters.get("health", ()):
            if value not in ("starting", "healthy", "unhealthy", "none"):
                raise InvalidParameter(f"invalid filter 'health={value}'")
        self._exited = [self._parse_exit_code(value) for value in filters.get("exited", ())]
        self._is_task = (
            matches_boolean(filters, "is-task", default=False) if filters.get("is-task") else None
        )
        self._before = self._created_ns_of("before")
        self._since = self._created_ns_of("since")
        self._ancestors = self._image_ids(filters.get("ancestor", ()))

    @staticmethod
    def _parse_exit_code(value: str) -> int:
        if not value.removeprefix("-").isdecimal():
            raise InvalidParameter(f"invalid filter 'exited={value}'")
        return int(value)

    def _created_ns_of(self, name: str) -> int | None:
        values = self._filters.get(name)
        if not values:
            return None
        return self._containers.find(values[-1]).definition.created_ns

    def _image_ids(self, references: Sequence[str]) -> set[str] | None:
        if not references:
            return None
        image_ids = set()
        for reference in references:
            try:
                image = self._store.get(reference)
            except (NotFound, InvalidParameter):
                continue
            image_ids.add(image.id)
        return image_ids

    def _networks_of(self, container: Container) -> tuple[str, ...]:
        endpoints = self._networks.endpoints_of(container.id)
        return (*endpoints, *(endpoint.network_id for endpoint in endpoints.values()))

    def __call__(self, container: Container) -> bool:
        filters, definition, state = self._filters, container.definition, container.state
        labels = container.config.labels or {}
        # Docker's names start with a slash, so scripts filter with both `^web$` and `^/web$`.
        names = (container.name, f"/{container.name}")
        return (
            matches_labels(filters.get("label", ()), labels)  # the usual filter comes first
            and self._is_task in (None, "com.docker.swarm.task" in labels)
            and self._is_in_period(definition.created_ns)
            and (self._ancestors is None or definition.image_id in self._ancestors)
            and (not self._exited or (state.status == "exited" and state.exit_code in self._exited))
            and container.id.startswith(tuple(filters.get("id") or ("",)))
            and matches_pattern(filters.get("name", ()), names)
            and self._matches_exact_filters(container)
            and _ports_match(filters.get("expose", ()), container.config.exposed_ports or ())
            and _ports_match(filters.get("publish", ()), self._published(container))
        )

    def _is_in_period(self, created_ns: int) -> bool:
        is_before = self._before is None or created_ns < self._before
        return is_before and (self._since is None or created_ns > self._since)

    def _matches_exact_filters(self, container: Container) -> bool:
        mounts = container.definition.mounts
        actual: dict[str, Sequence[str]] = {
            "status": [container.state.status],
            "health": [str((container.state.health or {}).get("Status", "none"))],
            "isolation": ["default", ""],
            "network": self._networks_of(container),
            "volume": [text for m in mounts for text in (m.name, m.target, m.source) if text],
        }
        return all(_matches_any(self._filters.get(name, ()), actual[name]) for name in actual)

    def _published(self, container: Container) -> list[str]:
        """Return the container's published host ports, such as `8080/tcp`."""
        if not self._filters.get("publish"):
            return []
        rows = _ports(self._networks, container)
        return [f"{row['PublicPort']}/{row['Type']}" for row in rows if "PublicPort" in row]


def _matches_any(requested: Sequence[str], actual: Sequence[str]) -> bool:
    return not requested or any(value in actual for value in requested)


def _ports_match(requested: Sequence[str], ports: Sequence[str]) -> bool:
    """Return whether any filter value (`80`, `80/udp`, `8000-8080/tcp`) matches one of `ports`."""
    if not requested:
        return True
    for value in requested:
        port_range, _, protocol = value.partition("/")
        first, _, last = port_range.partition("-")
        if not first.isdecimal() or (last and not last.isdecimal()):
            raise InvalidParameter(f"invalid filter 'expose={value}'")
        for port, kind in exposed_ports(ports):
            if kind == (protocol or "tcp") and int(first) <= port <= int(last or first):
                return True
    return False
