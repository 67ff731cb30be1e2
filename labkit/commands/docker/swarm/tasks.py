"""`docker service ps` and `node ps`: tasks and their history."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_age
from labkit.base.errors import CommandError, LabkitError
from labkit.base.types import JsonDict
from labkit.commands.docker.formatter.rows import natural_sort_key
from labkit.commands.docker.swarm.images import display_image
from labkit.commands.docker.swarm.lookup import self_id
from labkit.commands.grammar.formatting import ListingFormat, ellipsis, filters_of, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_ERROR_MAX = 30
_VIEW = ListingFormat(
    type_name="*task.taskContext",
    headings={
        "ID": "ID",
        "Name": "NAME",
        "Image": "IMAGE",
        "Node": "NODE",
        "DesiredState": "DESIRED STATE",
        "CurrentState": "CURRENT STATE",
        "Error": "ERROR",
        "Ports": "PORTS",
    },
    table="{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t{{.DesiredState}}\t{{.CurrentState}}\t"
    "{{.Error}}\t{{.Ports}}",
)


class NameResolver:
    """A cache of service and node names, which falls back to the ID (Docker's idresolver)."""

    def __init__(self, call: Call, *, resolve: bool = True) -> None:
        self._call = call
        self._resolve = resolve
        self._cache: dict[str, str] = {}

    def _name(self, path: str, *keys: str) -> str:
        identifier = path.rpartition("/")[2]
        if not self._resolve or not identifier:
            return identifier
        if path not in self._cache:
            try:
                value = self._call.client.request("GET", path).json()
                for key in keys:
                    value = value.get(key) or ""
            except LabkitError:
                value = ""
            self._cache[path] = str(value or identifier)
        return self._cache[path]

    def service(self, identifier: str) -> str:
        """Return the name of a service."""
        return self._name(f"/services/{identifier}", "Spec", "Name")

    def node(self, identifier: str) -> str:
        """Return the host name of a node."""
        return self._name(f"/nodes/{identifier}", "Description", "Hostname")

    def task(self, task: Mapping[str, Any]) -> str:
        """Return a task's name: `web.1`, or `web.NODE` in a global service."""
        slot = task.get("Slot") or task.get("NodeID", "")
        return f"{self.service(task['ServiceID'])}.{slot}"


def of_services(call: Call) -> None:
    """List the tasks of services."""
    selected: dict[str, bool] = {}
    unknown = []
    for name in call.args:
        candidates: list[JsonDict] = []
        for key in ("id", "name"):
            query = {"filters": {key: {name: True}}}
            candidates += call.client.request("GET", "/services", query=query).json() or []
        exact = [
            service for service in candidates if name in (service["ID"], service["Spec"]["Name"])
        ]
        matches = exact or [service for service in candidates if service["ID"].startswith(name)]
        if not matches:
            unknown.append(f"no such service: {name}")
        elif len({service["ID"] for service in matches}) > 1:
            raise CommandError(f"multiple services found with provided prefix: {name}")
        else:
            selected[matches[0]["ID"]] = True
    if selected:
        show_tasks(call, "service", selected)
    if unknown:
        raise CommandError("\n".join(unknown))


def of_nodes(call: Call) -> None:
    """List the tasks on nodes."""
    selected = {}
    for name in call.args or ["self"]:
        reference = self_id(call) if name == "self" else name
        selected[call.client.request("GET", f"/nodes/{reference}").json()["ID"]] = True
    show_tasks(call, "node", selected)


def show_tasks(call: Call, kind: str, chosen: Mapping[str, bool]) -> bool:
    """List the tasks of these services, nodes or labels; return False if no task has the labels."""
    flags = call.flags
    filters: dict[str, Any] = filters_of(flags["filter"]) or {}
    if "node" in filters:
        filters["node"] = {
            self_id(call) if node == "self" else node: True for node in filters["node"]
        }
    filters[kind] = {**filters.get(kind, {}), **chosen}
    tasks = call.client.request("GET", "/tasks", query={"filters": filters}).json() or []
    if kind == "label" and not tasks:
        return False
    names = NameResolver(call, resolve=not flags["no-resolve"])
    # Within a slot, the newest task comes first.
    tasks.sort(key=lambda task: str(task["CreatedAt"]), reverse=True)
    named = sorted(
        ((names.task(task), task) for task in tasks), key=lambda pair: natural_sort_key(pair[0])
    )
    template = flags["format"] or (
        "" if flags["quiet"] else call.selection.engine.load_config().get("tasksFormat") or ""
    )
    rows = _rows(named, names, truncate=not flags["no-trunc"], indent=template in ("", "table"))
    show(call.surface, _VIEW, rows, template, quiet=flags["quiet"])
    return True


def _rows(
    named: Sequence[tuple[str, JsonDict]], names: NameResolver, *, truncate: bool, indent: bool
) -> list[JsonDict]:
    rows, previous_name = [], ""
    for name, task in named:
        status = task["Status"]
        error = status.get("Err") or ""
        if error:
            error = f'"{ellipsis(error, _ERROR_MAX) if truncate else error}"'
        image = task["Spec"]["ContainerSpec"]["Image"]
        rows.append(
            {
                "ID": task["ID"][:12] if truncate else task["ID"],
                "Name": f" \\_ {name}" if indent and name == previous_name else name,
                "Image": display_image(image) if truncate else image,
                "Node": names.node(task.get("NodeID", "")),
                "DesiredState": task["DesiredState"].capitalize(),
                "CurrentState": f"{status['State'].capitalize()} {_ago(status['Timestamp'])}",
                "Error": error,
                "Ports": _ports(status),
            }
        )
        previous_name = name
    return rows


def _ago(timestamp: str) -> str:
    seconds = time.time() - datetime.fromisoformat(timestamp).timestamp()
    return f"{format_age(max(seconds, 0)).lower()} ago"


def _ports(status: JsonDict) -> str:
    ports = (status.get("PortStatus") or {}).get("Ports") or ()
    return ",".join(
        f"*:{port.get('PublishedPort', 0)}->{port['TargetPort']}/{port['Protocol']}"
        for port in ports
    )
