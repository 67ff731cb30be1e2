"""What the overlay view shows: a capture that the user made, or a request that it sends itself."""

from __future__ import annotations

import time
from datetime import datetime
from shlex import quote

from labkit.base.errors import CommandError, NotFound
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.commands.docker.swarm.routing import list_on_manager
from labkit.views.overlay.tunnel import TunnelPath, unbuilt_path

_STARTING_S = 30


def _newest_capture(client: LabClient, word: str) -> JsonDict | None:
    captures: list[JsonDict] = client.json("GET", "/v1/captures")
    for capture in reversed(captures):
        names = [capture["id"]]
        # An earlier request of the view could show a success that no longer happens.
        if not capture.get("request") or capture["running"]:
            names += ["", capture["target"], capture["target"].rpartition("/")[2]]
        if capture["nodes"] and capture["kind"] != "pods" and word in names:
            return capture
    return None


def newest(client: LabClient, word: str) -> str | None:
    """Return the ID of the user's newest multi-node capture that matches `word`, or None."""
    capture = _newest_capture(client, word)
    return capture["id"] if capture else None


def later_captures(client: LabClient, identifier: str) -> list[JsonDict]:
    """Return the finished multi-node captures that began after this one, oldest first."""
    captures: list[JsonDict] = client.json("GET", "/v1/captures")
    identifiers = [capture["id"] for capture in captures]
    if identifier in identifiers:
        captures = captures[identifiers.index(identifier) + 1 :]
    return [capture for capture in captures if capture["nodes"] and not capture["running"]]


def find_unbuilt(client: LabClient, word: str) -> TunnelPath | None:
    """Return the path from the container `word`, if its tunnel is still to be built."""
    return unbuilt_path(client.json("GET", "/v1/tunnels/ends"), word) if word else None


def choose_capture(client: LabClient, word: str, *, is_live: bool = False) -> tuple[str, str]:
    """Return the ID of the capture to show, and its target. Raises LabkitError.

    Without a `word`, a capture counts unless a service was created after it.
    """
    capture = _newest_capture(client, word)
    # The last is the newest of those on an overlay network.
    services = sorted(
        _services(client), key=lambda each: (_has_overlay(each), _seconds(each["CreatedAt"]))
    )
    names = [service["Spec"]["Name"] for service in services]
    if capture and word not in names:
        has_rival = not word and services and _has_overlay(services[-1])
        if not has_rival or capture["started_ns"] / 1e9 > _seconds(services[-1]["CreatedAt"]):
            return capture["id"], capture["target"]
    if names and not word and (_has_overlay(services[-1]) or not client.json("GET", "/v1/tunnels")):
        word = names[-1]
    return send_request(client, word, is_live=is_live), word


def send_request(client: LabClient, word: str, *, is_live: bool = False) -> str:
    """Send a request to what `word` names, and return the ID of its capture. Raises LabkitError.

    With `is_live`, the capture of a standalone container goes on, for the user's own traffic.
    """
    service = wait_for_tasks(client, word)
    try:
        return str(
            client.json("POST", "/v1/captures/request", {"target": word, "live": is_live})["id"]
        )
    except NotFound:
        if service is None:
            raise
    name = service["Spec"]["Name"]
    if not _has_overlay(service):
        raise CommandError(
            f"view overlay: service {name} is on no overlay network, and the routing mesh "
            "publishes no port of it",
            hint=f"%swarm service update --publish-add 80 {quote(name)}",
        )
    raise CommandError(
        f"view overlay: no task of {word} is running",
        hint=f"%swarm service ps --no-trunc {quote(name)}",
    )


def wait_for_tasks(client: LabClient, word: str) -> JsonDict | None:
    """Give the tasks of a new service time to start, and return the service that `word` names."""
    deadline = time.monotonic() + _STARTING_S
    while True:
        services = _services(client)
        service = _service(services, word)
        # Another word may name a stack or a network, and so any of them.
        awaited = [service] if service else list(filter(_has_overlay, services))
        if not any(map(_is_starting, awaited)) or time.monotonic() > deadline:
            return service
        time.sleep(0.3)


def _services(client: LabClient) -> list[JsonDict]:
    return list_on_manager(Client(client.selection, None), "/services", {"status": True})


def _service(services: list[JsonDict], word: str) -> JsonDict | None:
    for service in services:
        name, ports = service["Spec"]["Name"], service["Endpoint"].get("Ports") or ()
        if name in (word, word.rpartition(".")[0]):
            return service
        if any(str(port.get("PublishedPort")) == word for port in ports):
            return service
    return None


def _seconds(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


def _has_overlay(service: JsonDict) -> bool:
    spec = service["Spec"]
    ports = (spec.get("EndpointSpec") or {}).get("Ports") or ()
    is_in_mesh = any(port.get("PublishMode") != "host" for port in ports)
    return is_in_mesh or bool(spec["TaskTemplate"].get("Networks") or spec.get("Networks"))


def _is_starting(service: JsonDict) -> bool:
    status = service["ServiceStatus"]
    is_recent = time.time() - _seconds(service["UpdatedAt"]) < _STARTING_S
    return is_recent and status["RunningTasks"] < status["DesiredTasks"]
