"""The detail panels of the compose view's services and networks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.types import JsonDict
from labkit.views.compose.state import condition_of

_PROBES_MAX = 5
_OUTPUT_MAX = 300
"""The maximum number of characters shown of a probe's output."""


def details(state: Mapping[str, Any]) -> dict[str, JsonDict]:
    """Return a title and tables (`name`, `head`, `rows`) for each data-id of the drawing."""
    panels = {}
    for project in state["projects"]:
        names = {network["id"]: network["name"] for network in project["networks"]}
        for service in project["services"]:
            if service["containers"]:
                panels[f"{project['name']}/{service['name']}"] = _service(project, service, names)
        for network in project["networks"]:
            panels[f"{project['name']}/{network['id']}"] = _network(project, network)
    return panels


def _service(project: JsonDict, service: JsonDict, networks: Mapping[str, str]) -> JsonDict:
    tables: list[JsonDict] = [{"rows": _facts(project, service)}]
    tables.append(
        {
            "name": "Containers",
            "head": ["name", "state", "addresses", "restarts"],
            "rows": [_container(container, networks) for container in service["containers"]],
        }
    )
    mounts = {
        (mount["target"], mount["name"] or mount["source"] or "memory", mount["writable"])
        for container in service["containers"]
        for mount in container["mounts"]
    }
    if mounts:
        rows = [
            [target, source, "read-write" if writable else "read only"]
            for target, source, writable in sorted(mounts)
        ]
        tables.append({"name": "Mounts", "head": ["target", "source", "mode"], "rows": rows})
    tables += [_probes(container) for container in service["containers"] if _log(container)]
    return {"title": f"service {service['name']}", "parts": tables}


def _facts(project: JsonDict, service: JsonDict) -> list[list[str]]:
    rows = [["image", service["image"]]]
    ports = [f"localhost:{port}" for port in service["ports"]]
    rows += [["published", ", ".join(ports)]] if ports else []
    rows += [["network mode", service["mode"]]] if service["mode"] else []
    for need in service["needs"]:
        until = f"starts once {need['service']} is {need['until']}"
        rows.append(["depends_on", until])
    for link in project["links"]:
        if link["from"] == service["name"] and link["ports"]:
            when = "now or within the last minute" if link["seen"] else "earlier"
            rows.append(["connects to", f"{link['to']}:{', '.join(link['ports'])}, {when}"])
    faults = [row for row in project["faults"] if service["name"] in (row["from"], row["to"])]
    return rows + [["fails", row["fault"]] for row in faults]


def _container(container: JsonDict, networks: Mapping[str, str]) -> list[str]:
    state = condition_of(container)
    if container["state"] in ("exited", "dead"):
        state = f"exited ({container['exit_code']})"
    if container["error"]:
        state += f": {container['error']}"
    addresses = [
        f"{endpoint['address']} on {networks.get(endpoint['network'], '?')}"
        for endpoint in container["networks"]
        if endpoint["address"]
    ]
    return [container["name"], state, "\n".join(addresses), str(container["restarts"])]


def _log(container: JsonDict) -> list[JsonDict]:
    return list((container["health"] or {}).get("Log") or ())


def _probes(container: JsonDict) -> JsonDict:
    return {
        "name": f"Health checks of {container['name']}, newest first",
        "head": ["at", "exit code", "output"],
        "rows": [
            [
                str(probe["Start"])[11:19],
                str(probe["ExitCode"]),
                str(probe["Output"])[:_OUTPUT_MAX].strip(),
            ]
            for probe in _log(container)[: -_PROBES_MAX - 1 : -1]
        ],
    }


def _network(project: JsonDict, network: JsonDict) -> JsonDict:
    rows = [
        [endpoint["address"] or "not running", service["name"], container["name"]]
        for service in project["services"]
        for container in service["containers"]
        for endpoint in container["networks"]
        if endpoint["network"] == network["id"]
    ]
    table = {"head": ["address", "DNS name", "container"], "rows": sorted(rows)}
    return {"title": f"network {network['name']}  {network['facts']}", "parts": [table]}
