"""Overlay endpoints in the gossip table, and how they are merged with the managers' state.

Managers define which endpoints exist. Each node gossips the stage of its own, and is the first to
detect their end. Of two reports about a task the later stage wins, as tasks only advance. A task
that the managers omit is gone, unless a peer got it from a later assignment set: then this node is
partitioned, or its managers lag.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import IntEnum
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.swarm.objects import Task
from labkit.cluster.swarm.states import TaskState

At = tuple[int, int]
"""The term and revision of an assignment set."""


class Stage(IntEnum):
    """The lifecycle stage of an endpoint. A finished endpoint has no record."""

    COMING = 0
    SERVING = 1
    LEAVING = 2


class EndpointRecord(NamedTuple):
    """The gossip record of one endpoint."""

    key: str
    """NETWORK/ADDRESS/TASK, so that a tombstone still identifies the task."""
    network: str
    value: dict[str, Any]


def stage_of(task: Task) -> Stage:
    """Return the endpoint stage of an unfinished task."""
    if task.desired > TaskState.COMPLETE:
        return Stage.LEAVING
    return Stage.SERVING if task.status.state == TaskState.RUNNING else Stage.COMING


def local_endpoint_records(
    overlays: Json, host: str, at: At, ended: Collection[str]
) -> Iterator[EndpointRecord]:
    """Yield the gossip records of a node's own endpoints, except for tasks that have `ended`.

    `overlays` is the managers' state `at` some revision; `host` is the node's address.
    """
    for network, overlay in overlays.items():
        names: dict[str, list[str]] = {}
        for name, values in overlay["names"].items():
            for value in values:
                names.setdefault(value, []).append(name)
        for address, (task, stage) in overlay.get("tasks", {}).items():
            if address in overlay["peers"] or task in ended:
                continue
            services = [ip for ip, tasks in overlay["services"].items() if address in tasks]
            value = {
                "host": host,
                "stage": stage,
                "at": list(at),
                "names": {ip: names[ip] for ip in (address, *services) if ip in names},
                "services": services,
                "ports": [
                    [port["protocol"], port["port"], port["target"]]
                    for port in overlay["ports"]
                    if address in port["tasks"]
                ],
            }
            yield EndpointRecord(f"{network}/{address}/{task}", network, value)


def merge_gossip(overlays: Json, at: At, lines: Json, silent: Collection[str] = ()) -> Json:
    """Return the managers' overlay state `at` some revision, updated with newer gossip records.

    `lines` maps keys to records, None for a tombstone. `silent` holds the addresses of dead nodes,
    whose endpoints receive no more traffic.
    """
    merged = dict(overlays)
    for key, value in lines.items():
        network, address, task = key.split("/")
        overlay = merged.get(network)
        if overlay is None:
            continue
        known_task, stage = overlay.get("tasks", {}).get(address) or ("", Stage.COMING)
        if known_task == task:
            if value is None or value["stage"] == Stage.LEAVING:
                merged[network] = _without(overlay, address)
            elif value["stage"] > stage:
                merged[network] = _with(overlay, address, task, value)
        elif value is not None and tuple(value["at"]) > at:
            merged[network] = _with(_without(overlay, address), address, task, value)
    for network, overlay in overlays.items() if silent else ():
        for address, host in overlay["peers"].items():
            if host in silent:
                merged[network] = _without(merged[network], address)
    return merged


def _without(overlay: Json, address: str) -> Json:
    """Return the overlay without this address in DNS and load balancing; its route stays."""

    def others(values: list[str]) -> list[str]:
        return [ip for ip in values if ip != address] if address in values else values

    names = {name: others(values) for name, values in overlay["names"].items()}
    return {
        **overlay,
        "names": {name: values for name, values in names.items() if values},
        "services": {ip: others(tasks) for ip, tasks in overlay["services"].items()},
        "ports": [{**port, "tasks": others(port["tasks"])} for port in overlay["ports"]],
    }


def _with(overlay: Json, address: str, task: str, value: Json) -> Json:
    """Return the overlay with a route to this endpoint, and its names and ports if it is
    serving.
    """
    updated = {
        **overlay,
        "peers": {**overlay["peers"], address: value["host"]},
        "tasks": {**overlay.get("tasks", {}), address: [task, value["stage"]]},
    }
    if value["stage"] != Stage.SERVING:
        return updated
    names = dict(overlay["names"])
    for ip, dns_names in value["names"].items():
        for name in dns_names:
            names[name] = sorted({*names.get(name, ()), ip})
    services = dict(overlay["services"])
    for ip in value["services"]:
        services[ip] = sorted({*services.get(ip, ()), address})
    ports = {(port["protocol"], port["port"]): port for port in overlay["ports"]}
    for protocol, number, target in value["ports"]:
        port = ports.get((protocol, number)) or {
            "protocol": protocol, "port": number, "target": target, "tasks": (),
        }  # fmt: skip
        ports[protocol, number] = {**port, "tasks": sorted({*port["tasks"], address})}
    return {**updated, "names": names, "services": services, "ports": list(ports.values())}
