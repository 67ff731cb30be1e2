"""The data of the lifecycle, events, disk and compose views, from the Docker Engine API."""

from __future__ import annotations

import contextlib
import time
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.base.dockerapi.container_states import STATES, TRANSITIONS
from labkit.base.errors import NotFound
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import JsonDict
from labkit.client import Client
from labkit.client.targets.source import Query

_EVENTS_BACK_S = 3600
_COMPOSE = "com.docker.compose."
_STATE_AFTER = {
    "create": "created",
    "start": "running",
    "pause": "paused",
    "unpause": "running",
    "die": "exited",
}


def recent_events(client: Client, _query: Query) -> JsonDict:
    """Return the events of the last hour that the engine retains, and the engine's time.

    The time must be the engine's: it holds the response open until its clock reaches `until`.
    """
    now = seconds_of(client.json("GET", "/info")["SystemTime"])
    query = {"since": f"{now - _EVENTS_BACK_S:.6f}", "until": f"{now:.6f}"}
    return {"events": list(client.stream("GET", "/events", query=query)), "now_ns": int(now * 1e9)}


def _container_events(client: Client) -> dict[str, list[JsonDict]]:
    by_container = defaultdict(list)
    for event in recent_events(client, {})["events"]:
        if event.get("Type") == "container":
            by_container[event["Actor"]["ID"]].append(event)
    return by_container


def lifecycle(client: Client, _query: Query) -> JsonDict:
    """Return each container's state, with the transitions that recent events record."""
    containers = client.json("GET", "/containers/json", query={"all": True})
    events = _container_events(client)
    rows = []
    for container in reversed(containers):
        history = [
            {"state": _STATE_AFTER[action], "at_ns": event["timeNano"], "action": action}
            for event in events[container["Id"]]
            if (action := event["Action"]) in _STATE_AFTER
        ]
        if container["State"] == "restarting" and history and history[-1]["action"] == "die":
            history[-1].update(state="restarting", action="die-restart")
        rows.append(
            {
                "id": container["Id"],
                "name": (container["Names"] or [container["Id"][:12]])[0].lstrip("/"),
                "image": container["Image"],
                "state": container["State"],
                "status": container["Status"],
                "history": history,
            }
        )
    return {
        "states": list(STATES),
        "transitions": [
            {"from": row.source, "to": row.target, "action": row.action} for row in TRANSITIONS
        ],
        "containers": rows,
    }


def disk(client: Client, _query: Query) -> JsonDict:
    """Return the engine's disk usage. The API does not report free space."""
    return {"usage": client.json("GET", "/system/df"), "free_bytes": None}


def compose(client: Client, query: Query) -> JsonDict:
    """Return the containers, networks and volumes of Compose projects, without their traffic."""
    selected = query.get("project") or ()

    def project_of(resource: Mapping[str, Any]) -> str:
        name = _label(resource, "project")
        return name if not selected or name in selected else ""

    everything = client.json("GET", "/containers/json", query={"all": True})
    events = _container_events(client)
    containers = []
    for listed in reversed(everything):
        if project_of(listed) and _label(listed, "container-number"):
            with contextlib.suppress(NotFound):  # removed since it was listed
                details = client.json("GET", f"/containers/{listed['Id']}/json")
                containers.append(_compose_container(details, events[listed["Id"]]))
    attached = {endpoint["network"] for row in containers for endpoint in row["networks"]}
    mounted = [mount.get("Name") for listed in everything for mount in listed["Mounts"] or ()]
    return {
        "taken_at_ns": time.time_ns(),
        "called": [],
        "containers": containers,
        "networks": [
            {
                "id": network["Id"],
                "name": network["Name"],
                "project": _label(network, "project"),
                "key": _label(network, "network"),
                "driver": network["Driver"],
                "internal": network["Internal"],
                "subnets": [pool["Subnet"] for pool in network["IPAM"]["Config"] or ()],
            }
            for network in sorted(client.json("GET", "/networks"), key=lambda row: row["Name"])
            if project_of(network) or network["Id"] in attached
        ],
        "volumes": [
            {
                "name": volume["Name"],
                "project": project_of(volume),
                "key": _label(volume, "volume"),
                "users": mounted.count(volume["Name"]),
            }
            for volume in sorted(
                client.json("GET", "/volumes")["Volumes"] or (), key=lambda row: row["Name"]
            )
            if project_of(volume)
        ],
    }


def _label(resource: Mapping[str, Any], name: str) -> str:
    return str((resource.get("Labels") or {}).get(_COMPOSE + name, ""))


def _compose_container(details: JsonDict, events: list[JsonDict]) -> JsonDict:
    config, state, settings = details["Config"], details["State"], details["NetworkSettings"]
    name = details["Name"].lstrip("/")
    requests = [event["Action"] for event in events if event["Action"] in ("start", "kill")]
    return {
        "id": details["Id"],
        "name": name,
        "project": _label(config, "project"),
        "service": _label(config, "service") or name,
        "number": _label(config, "container-number"),
        "one_off": _label(config, "oneoff").lower() == "true",
        "depends_on": parse_dependencies(_label(config, "depends_on")),
        "image": config["Image"],
        "state": state["Status"],
        "exit_code": state["ExitCode"],
        "was_stopped": requests[-1:] == ["kill"] and not state["OOMKilled"],
        "error": state["Error"],
        "restarts": details["RestartCount"],
        "health": state.get("Health"),
        "ports": settings.get("Ports") or {},
        "network_mode": details["HostConfig"]["NetworkMode"],
        "networks": [
            {
                "network": endpoint["NetworkID"],
                "address": endpoint["IPAddress"] or endpoint["GlobalIPv6Address"],
                "received": 0,
                "sent": 0,
            }
            for endpoint in (settings.get("Networks") or {}).values()
            if endpoint["NetworkID"]
        ],
        "mounts": [
            {
                "kind": mount["Type"],
                "name": mount.get("Name", ""),
                "anonymous": len(mount.get("Name", "")) == len(details["Id"]),
                "source": mount.get("Source", ""),
                "target": mount["Destination"],
                "writable": mount["RW"],
            }
            for mount in sorted(details["Mounts"] or (), key=lambda row: row["Destination"])
        ],
        "listens": [],
        "talks": [],
        "heard": [],
    }
