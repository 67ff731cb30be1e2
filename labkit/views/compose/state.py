"""The compose view's state, computed from the data of sources.py.

Services are sorted into layers, with dependencies further right. Arrows come from
depends_on and from connections that the kernel saw in the last minute. For a client that does not
record depends_on (docker-compose 1), only connections are used.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from labkit.base.types import JsonDict

Link = tuple[str, str, str, int]
"""A connection: the project, the client service, the server service and its port."""

OUTSIDE = ""
"""The source of all connections through a published port."""

_SERVICES_MAX = 60
_LAYER_MAX = 6
_BAD = ("unhealthy", "dead", "failed", "restarting")
_CONDITIONS = {
    "service_healthy": "healthy",
    "service_completed_successfully": "finished",
}


def compose_state(data: Mapping[str, Any], remembered: Iterable[Link] = ()) -> JsonDict:
    """Return the projects, each with its ordered services, links, networks and volumes.

    `remembered` are earlier links, which stay in the drawing while idle.
    """
    names = {resource["project"] for resource in (*data["containers"], *data["volumes"])}
    names |= {resource["project"] for resource in data["networks"]}
    names.update(dict(data.get("kinds", ())))
    active_links = links_of(data)
    return {
        "projects": [
            _project(name, data, active_links, remembered) for name in sorted(names - {""})
        ],
        "error": "",
    }


def links_of(data: Mapping[str, Any]) -> set[Link]:
    """Return the observed connections between services."""
    owners = {
        network["address"]: container
        for container in data["containers"]
        for network in container["networks"]
        if network["address"]
    }
    links: set[Link] = set()
    for container in data["containers"]:
        for call in container["talks"]:
            other = owners.get(call["address"])
            if other is not None and other["project"] == container["project"]:
                links.add(
                    (container["project"], container["service"], other["service"], call["port"])
                )
        for call in container["heard"]:
            other = owners.get(call["address"])
            if other is None:
                links.add((container["project"], OUTSIDE, container["service"], call["port"]))
            elif other["project"] == container["project"]:
                links.add(
                    (container["project"], other["service"], container["service"], call["port"])
                )
        for text in _published(container):
            if text.isdecimal() and int(text) in data["called"]:
                links.add((container["project"], OUTSIDE, container["service"], int(text)))
    return {link for link in links if link[1] != link[2]}


def _project(
    name: str, data: Mapping[str, Any], active_links: set[Link], remembered_links: Iterable[Link]
) -> JsonDict:
    containers = [container for container in data["containers"] if container["project"] == name]
    services: dict[str, list[JsonDict]] = {}
    for container in sorted(
        containers,
        key=lambda container: (container["service"], _number(container), container["name"]),
    ):
        services.setdefault(container["service"], []).append(container)
    for container in containers:
        for need in container["depends_on"]:
            services.setdefault(need["service"], [])
    services |= {key: [] for project, key in data.get("idle", ()) if project == name}
    left_out = max(0, len(services) - _SERVICES_MAX)
    services = dict(list(services.items())[:_SERVICES_MAX])
    connections = [row for row in data.get("connections", ()) if row["project"] == name]
    links = _links(name, services, active_links, remembered_links, connections)
    layers = _narrowed(layers_of(services, links), links)
    order = _order(services, links, layers)
    networks = _networks(name, data, [container for key in order for container in services[key]])
    return {
        "name": name,
        "services": [_service(key, services[key], layers[key], networks) for key in order],
        "kind": dict(data.get("kinds", ())).get(name, "Compose project"),
        "faults": [row for row in connections if row["fault"]],
        "left_out": left_out,
        "links": links,
        "networks": networks,
        "volumes": [
            {
                "name": volume["key"] or volume["name"],
                "id": volume["name"],
                "used": bool(volume["users"]),
            }
            for volume in data["volumes"]
            if volume["project"] == name
        ],
    }


def _number(container: Mapping[str, Any]) -> int:
    text = container["number"]  # a label, so anything
    return int(text) if text.isdecimal() and len(text) < 10 else 0


def _networks(project: str, data: Mapping[str, Any], containers: list[JsonDict]) -> list[JsonDict]:
    """Return the networks in the order in which the services attach to them."""
    used = list(
        dict.fromkeys(
            endpoint["network"] for container in containers for endpoint in container["networks"]
        )
    )
    networks = []
    for network in data["networks"]:
        if network["project"] == project or network["id"] in used:
            key = (
                network["key"]
                if network["project"] == project and network["key"]
                else network["name"]
            )
            facts = [network["subnets"][0]] if network["subnets"] else []
            facts += ["internal"] if network["internal"] else []
            facts += ["external"] if network["project"] != project else []
            networks.append({"id": network["id"], "name": key, "facts": ", ".join(facts)})
    rank = {identifier: number for number, identifier in enumerate(used)}
    return sorted(
        networks, key=lambda network: (rank.get(network["id"], len(used)), network["name"])
    )


def _links(
    project: str,
    services: Mapping[str, list[JsonDict]],
    active_links: set[Link],
    remembered_links: Iterable[Link],
    connections: Iterable[JsonDict],
) -> list[JsonDict]:
    links: dict[tuple[str, str], JsonDict] = {}

    def link(source: str, target: str) -> JsonDict:
        fresh: JsonDict = {
            "from": source,
            "to": target,
            "condition": None,
            "seen": False,
            "ports": [],
        }
        return links.setdefault((source, target), fresh)

    for name, containers in services.items():
        for container in containers:
            for need in container["depends_on"]:
                if need["service"] not in services or need["service"] == name:
                    continue
                link(name, need["service"])["condition"] = need["condition"] or "service_started"
            for text in _published(container):
                entry = link(OUTSIDE, name)
                if text not in entry["ports"]:
                    entry["ports"].append(text)
    for owner, source, target, port in sorted({*active_links, *remembered_links}):
        if owner != project or target not in services or (source and source not in services):
            continue
        if source == OUTSIDE and (source, target) not in links:
            continue
        entry = link(source, target)
        entry["seen"] = entry["seen"] or (owner, source, target, port) in active_links
        if source != OUTSIDE and str(port) not in entry["ports"]:
            entry["ports"].append(str(port))
    for row in connections:
        ends = row["from"], row["to"]
        if ends[0] != ends[1] and services.keys() >= set(ends):
            link(*ends).setdefault("configured", []).append(row["port"])
        if row["fault"] and ends in links and not row["bypasses_ports"]:
            links[ends]["fault"] = row["fault"]
    return [links[key] for key in sorted(links)]


def _published(container: Mapping[str, Any]) -> list[str]:
    """Return the container's published host ports."""
    host_ports = []
    for port, bindings in container["ports"].items():
        protocol = port.partition("/")[2]
        for binding in bindings or ():
            text = binding["HostPort"] + ("" if protocol == "tcp" else f"/{protocol}")
            if text not in host_ports:
                host_ports.append(text)
    return host_ports


def layers_of(services: Iterable[str], links: Iterable[Mapping[str, Any]]) -> dict[str, int]:
    """Return each service's layer: one more than that of its deepest dependent.

    depends_on takes precedence; a connection that would form a cycle is ignored.
    """
    below: dict[str, set[str]] = {name: set() for name in services}

    def reaches(start: str, goal: str) -> bool:
        waiting, done = [start], set()
        while waiting:
            name = waiting.pop()
            if name == goal:
                return True
            if name not in done:
                done.add(name)
                waiting += below[name]
        return False

    for link in sorted(links, key=lambda link: link["condition"] is None):
        source, target = link["from"], link["to"]
        if source != OUTSIDE and not reaches(target, source):
            below[source].add(target)
    layers = dict.fromkeys(below, 0)
    for _ in below:
        for name, others in below.items():
            for other in others:
                layers[other] = max(layers[other], layers[name] + 1)
    return layers


def _narrowed(layers: Mapping[str, int], links: list[JsonDict]) -> dict[str, int]:
    """Move what does not fit into a layer to a later one, and keep linked services apart."""
    neighbours: dict[str, set[str]] = {name: set() for name in (OUTSIDE, *layers)}
    for link in links:
        neighbours[link["from"]].add(link["to"])
        neighbours[link["to"]].add(link["from"])
    limit, sizes = max(_LAYER_MAX, len(layers) // 3), Counter[int]()
    placed: dict[str, int] = {}
    for name in sorted(layers, key=lambda name: (layers[name], -len(neighbours[name]))):
        layer = max((placed[other] + 1 for other in neighbours[name] if other in placed), default=0)
        while sizes[layer] >= limit:
            layer += 1
        placed[name] = layer
        sizes[layer] += 1
    return placed


def _order(
    services: Mapping[str, Any], links: list[JsonDict], layers: Mapping[str, int]
) -> list[str]:
    """Order the services by layer, and within a layer close to their dependents."""
    position: dict[str, float] = {OUTSIDE: -1.0}
    order: list[str] = []
    for layer in sorted(set(layers.values())):
        row = [name for name in services if layers[name] == layer]
        above = {
            name: [
                position[link["from"]]
                for link in links
                if link["to"] == name and link["from"] in position
            ]
            for name in row
        }
        row.sort(
            key=lambda name: (sum(above[name]) / len(above[name]) if above[name] else 99, name)
        )
        for name in row:
            position[name] = len(order)
            order.append(name)
    return order


# -- one service ----------------------------------------------------------------------------------


def _service(
    name: str, containers: list[JsonDict], layer: int, networks: list[JsonDict]
) -> JsonDict:
    conditions = [condition_of(container) for container in containers]
    network_ids = {
        endpoint["network"] for container in containers for endpoint in container["networks"]
    }
    needs = {
        need["service"]: need["condition"]
        for container in containers
        for need in container["depends_on"]
    }
    volumes: dict[str, JsonDict] = {}
    for container in containers:
        for mount in container["mounts"]:
            if mount["kind"] == "volume" and not mount["anonymous"]:
                volumes[mount["name"]] = {"id": mount["name"], "target": mount["target"]}
    images = sorted({container["image"] for container in containers})
    return {
        "name": name,
        "layer": layer,
        "image": ", ".join(images),
        "marks": conditions,
        "summary": _summary(conditions),
        "needs": [
            {"service": dependency, "until": _CONDITIONS.get(condition, "started")}
            for dependency, condition in sorted(needs.items())
        ],
        "ports": sorted({port for container in containers for port in _published(container)}),
        "networks": [network["id"] for network in networks if network["id"] in network_ids],
        "mode": containers[0]["network_mode"] if containers and not network_ids else "",
        "volumes": list(volumes.values()),
        "containers": containers,
    }


def condition_of(one: Mapping[str, Any]) -> str:
    """Return a container's health if it is running, otherwise its state."""
    if one["state"] == "running":
        return str((one["health"] or {}).get("Status") or "running").replace("none", "running")
    if one["state"] == "exited" and one["was_stopped"]:
        return "stopped"
    if one["state"] == "exited":
        return "finished" if one["exit_code"] == 0 else "failed"
    return str(one["state"])


def _summary(conditions: list[str]) -> str:
    if not conditions:
        return "no container"
    counts = Counter(conditions)
    if len(counts) == 1:
        condition = conditions[0]
        return condition if len(conditions) == 1 else f"{len(conditions)} {condition}"
    ranked = sorted(counts, key=lambda condition: (condition not in _BAD, condition))
    return ", ".join(f"{counts[condition]} {condition}" for condition in ranked)
