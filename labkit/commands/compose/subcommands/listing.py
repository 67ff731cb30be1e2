"""The `ps`, `ls`, `images`, `volumes`, `port` and `top` commands."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError
from labkit.commands.compose import labels
from labkit.commands.compose.invocation import check_services
from labkit.commands.docker.formatter.rows import (
    CONTAINER_HEADINGS,
    VOLUMES,
    ago,
    container_row,
    volume_row,
)
from labkit.commands.grammar.formatting import ListingFormat, show, tabulate
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


_PS = ListingFormat(
    type_name="*formatter.ContainerContext",
    headings={
        "ID": "CONTAINER ID",
        "Name": "NAME",
        "Names": "NAMES",
        "Project": "PROJECT",
        "Service": "SERVICE",
        **CONTAINER_HEADINGS,
        "ExitCode": "EXIT CODE",
        "Health": "HEALTH",
        "Publishers": "PUBLISHERS",
    },
    table="{{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Service}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}",
)
_EXIT = re.compile(r"Exited \((\d+)\)")
_HEALTH = re.compile(r"\((healthy|unhealthy|health: starting)\)")


def ps(call: ComposeCall) -> int:
    """List the project's containers."""
    flags = call.flags
    statuses = [*flags["status"], *_status_filter(flags["filter"])]
    project, name = call.project_or_name()
    query = {
        "all": flags["all"] or bool(statuses),
        "filters": labels.member_filter(name),
        "size": "Size" in flags["format"] or None,
    }
    rows = call.client.json("GET", "/containers/json", query=query)
    if not flags["all"]:
        rows = [row for row in rows if _label(row, labels.ONE_OFF) != "True"]
    if project is not None:
        check_services(call.args, {*project.services, *project.disabled})
    selected = set(call.args) or (
        None if flags["orphans"] or project is None else set(project.services)
    )
    rows = [row for row in rows if selected is None or _label(row, labels.SERVICE) in selected]
    rows = [row for row in rows if not statuses or row.get("State") in statuses]
    formatted = sorted(
        (_ps_row(row, truncate=not flags["no-trunc"]) for row in rows),
        key=lambda row: str(row["Name"]),
    )
    if flags["quiet"]:
        call.surface.out("".join(f"{row['Id']}\n" for row in _by_name(rows)))
    elif flags["services"]:
        call.surface.out(
            "".join(
                f"{service}\n" for service in dict.fromkeys(row["Service"] for row in formatted)
            )
        )
    else:
        show(call.surface, _PS, formatted, flags["format"])
    return 0


def _by_name(rows: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    return sorted(rows, key=lambda row: str(row["Names"][0]))


def _label(row: Mapping[str, Any], name: str) -> str:
    return str((row.get("Labels") or {}).get(name, ""))


def _status_filter(text: str) -> list[str]:
    if not text:
        return []
    name, equals, value = text.partition("=")
    if not equals:
        raise CommandError("arguments to --filter should be in form KEY=VAL")
    if name != "status":
        raise CommandError(f"unknown filter {name}", hint="--filter status=running")
    return [value]


def _ps_row(row: Mapping[str, Any], *, truncate: bool) -> dict[str, Any]:
    fields = container_row(row, truncate=truncate)
    exited, health = _EXIT.search(fields["Status"]), _HEALTH.search(fields["Status"])
    return {
        **{key: value for key, value in fields.items() if key != "Platform"},
        "Name": str(row["Names"][0]).removeprefix("/"),
        "Project": _label(row, labels.PROJECT),
        "Service": _label(row, labels.SERVICE),
        "ExitCode": int(exited[1]) if exited else 0,
        "Health": health[1].removeprefix("health: ") if health else "",
        "Publishers": _publishers(row),
    }


def _publishers(row: Mapping[str, Any]) -> list[dict[str, Any]]:
    return [
        {
            "URL": port.get("IP") or "",
            "TargetPort": port["PrivatePort"],
            "PublishedPort": port.get("PublicPort") or 0,
            "Protocol": port.get("Type") or "",
        }
        for port in row.get("Ports") or ()
    ]


def _print_table(
    call: ComposeCall, columns: Sequence[str], rows: Sequence[Sequence[str]], template: str
) -> None:
    """Print rows as a table or as JSON. Go templates are not supported."""
    if template == "json":
        names = ["".join(word.capitalize() for word in column.split()) for column in columns]
        records = [dict(zip(names, row, strict=True)) for row in rows]
        call.surface.out(json.dumps(records, separators=(",", ":"), ensure_ascii=False) + "\n")
        return
    if template not in ("", "table", "pretty"):
        raise CommandError(f"format value {template!r} could not be parsed: unsupported format")
    lines = ["\t".join(line) for line in (columns, *rows)]
    text = tabulate("\n".join([*lines, ""]), min_width=20, padding=3)
    call.surface.table(Table(tuple(columns), [tuple(row) for row in rows], text))


def ls(call: ComposeCall) -> int:
    """List the projects that have containers on the engine."""
    flags = call.flags
    filters = {"label": {labels.PROJECT: True, labels.CONFIG_HASH: True}}
    query = {"all": flags["all"], "filters": filters}
    projects: dict[str, list[Mapping[str, Any]]] = {}
    for row in call.client.json("GET", "/containers/json", query=query):
        projects.setdefault(_label(row, labels.PROJECT), []).append(row)
    if patterns := [_name_filter(expression) for expression in flags["filter"]]:
        projects = {
            name: rows
            for name, rows in projects.items()
            if any(pattern.search(name) for pattern in patterns)
        }
    if flags["quiet"]:
        call.surface.out("".join(f"{name}\n" for name in sorted(projects)))
        return 0
    table_rows = []
    for name, rows in sorted(projects.items()):
        states = [str(row["State"]) for row in rows]
        status = ", ".join(f"{state}({states.count(state)})" for state in sorted(set(states)))
        files = dict.fromkeys(_label(row, labels.CONFIG_FILES) for row in rows)
        table_rows.append((name, status, ",".join(path for path in files if path) or "N/A"))
    _print_table(call, ("NAME", "STATUS", "CONFIG FILES"), table_rows, flags["format"])
    return 0


def _name_filter(expression: str) -> re.Pattern[str]:
    name, _, value = expression.partition("=")
    if name != "name":
        raise CommandError(f"invalid filter '{name}'", hint="--filter name=PROJECT")
    try:
        return re.compile(value)
    except re.error as error:
        raise CommandError(
            f"invalid filter '{expression}': {error}", hint="the name is a regular expression"
        ) from None


def images(call: ComposeCall) -> int:
    """List the images that the project's containers were created from."""
    _, _, containers = call.containers(call.args)
    details = {
        container.image: call.client.json("GET", f"/images/{container.image}/json")
        for container in containers
        if container.image
    }
    if call.flags["quiet"]:
        identifiers = dict.fromkeys(
            container.image.removeprefix("sha256:") for container in containers
        )
        call.surface.out("".join(f"{image_id}\n" for image_id in identifiers))
        return 0
    rows, records = [], []
    for container in sorted(containers, key=lambda container: container.name):
        image = details.get(container.image) or {}
        names = [name for name in image.get("RepoTags") or () if name != "<none>:<none>"]
        repository, _, tag = (names[0] if names else "<none>:<none>").rpartition(":")
        platform = f"{image.get('Os', '')}/{image.get('Architecture', '')}"
        size = format_size(image.get("Size") or 0, digits=3)
        created = _created(str(image.get("Created") or ""))
        rows.append(
            (container.name, repository, tag, platform, short_id(container.image), size, created)
        )
        records.append(
            {
                "ID": container.image,
                "ContainerName": container.name,
                "Repository": repository,
                "Tag": tag,
                "Platform": platform,
                "Size": image.get("Size") or 0,
                "Created": image.get("Created"),
            }
        )
    if call.flags["format"] == "json":
        call.surface.out(json.dumps(records, separators=(",", ":"), ensure_ascii=False) + "\n")
        return 0
    columns = ("CONTAINER", "REPOSITORY", "TAG", "PLATFORM", "IMAGE ID", "SIZE", "CREATED")
    _print_table(call, columns, rows, call.flags["format"])
    return 0


def _created(text: str) -> str:
    from datetime import datetime

    try:
        # Python reads at most six digits of a second's fraction.
        return ago(datetime.fromisoformat(re.sub(r"(\.\d{6})\d+", r"\1", text)).timestamp())
    except ValueError:
        return "N/A"


def volumes(call: ComposeCall) -> int:
    """List the project's volumes, or only those that the named services use."""
    _, name, containers = call.containers(call.args)
    query = {"filters": labels.project_filter(name)}
    rows = call.client.json("GET", "/volumes", query=query).get("Volumes") or []
    if call.args:
        used = {str(mount.get("Name")) for container in containers for mount in container.mounts}
        rows = [row for row in rows if row["Name"] in used]
    rows = [volume_row(row) for row in sorted(rows, key=lambda row: str(row["Name"]))]
    show(call.surface, VOLUMES, rows, call.flags["format"], quiet=call.flags["quiet"])
    return 0


def port(call: ComposeCall) -> int:
    """Print the host address at which a service's port is published."""
    flags = call.flags
    protocol = str(flags["protocol"]).lower()
    container = call.one_container(call.args[0], flags["index"])
    details = call.client.json("GET", f"/containers/{container.id}/json")
    ports = (details.get("NetworkSettings") or {}).get("Ports") or {}
    if len(call.args) == 1:
        for key, bindings in ports.items():
            for binding in bindings or ():
                call.surface.out(f"{key} -> {_address(binding)}\n")
        return 0
    if not call.args[1].isdecimal():
        raise CommandError(f'strconv.ParseUint: parsing "{call.args[1]}": invalid syntax')
    bindings = ports.get(f"{call.args[1]}/{protocol}")
    if not bindings:
        published = ", ".join(key for key, values in ports.items() if values)
        raise CommandError(
            (
                f"no port {call.args[1]}/{protocol} for container {container.name}: {published}"
            ).rstrip()
        )
    call.surface.out(f"{_address(bindings[0])}\n")
    return 0


def _address(binding: Mapping[str, str]) -> str:
    address = binding.get("HostIp") or "0.0.0.0"  # noqa: S104 - shown, not bound
    return (
        f"[{address}]:{binding['HostPort']}"
        if ":" in address
        else f"{address}:{binding['HostPort']}"
    )


def top(call: ComposeCall) -> int:
    """List the processes of the running containers."""
    _, _, containers = call.containers(call.args)
    titles: list[str] = []
    processes: list[dict[str, str]] = []
    for container in sorted(
        (container for container in containers if container.is_up),
        key=lambda container: container.name,
    ):
        response = call.client.json("GET", f"/containers/{container.id}/top")
        titles += [title for title in response["Titles"] if title not in titles]
        for process in response.get("Processes") or ():
            cells = dict(zip(response["Titles"], process, strict=False))
            processes.append({"SERVICE": container.service, "#": str(container.number), **cells})
    if not processes:
        return 0
    if "CMD" in titles:
        titles.append(titles.pop(titles.index("CMD")))
    columns = ("SERVICE", "#", *titles)
    rows = [tuple(process.get(title, "-") for title in columns) for process in processes]
    lines = ["\t".join(line) for line in (columns, *rows)]
    text = tabulate("\n".join([*lines, ""]), min_width=4, padding=2)
    call.surface.table(Table(columns, rows, text))
    return 0
