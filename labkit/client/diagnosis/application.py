"""The connections that an application's configuration names, and those that it fails to make."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.base.types import Json
from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import Container, Engines, Service
from labkit.client.diagnosis.docker_ports import reach_published
from labkit.client.diagnosis.mentions import in_command, in_variables
from labkit.client.diagnosis.model import BROWSER, Destination, Diagnosis, is_local
from labkit.client.diagnosis.traffic import Traffic, container_traffic, pod_traffic
from labkit.client.targets.selection import DEFAULT_NODE

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster

_DESTINATIONS_MAX = 20


class Connection(NamedTuple):
    """A connection between two members of an application. "" is outside it, or unknown."""

    source: str
    target: str
    diagnosis: Diagnosis
    bypasses_ports: bool = False
    """True if it comes from outside, but not through a published port of the target."""


def between_containers(
    engines: Engines, members: Mapping[str, Sequence[Container]], stack: str = ""
) -> Iterator[Connection]:
    """Yield the connections of a Compose project or a stack, given its containers by service."""
    services = [service for service in engines.services if stack and service.stack == stack]
    owners = {name: name for name in members}
    for name, containers in members.items():
        for container in containers:
            owners |= dict.fromkeys(container.names, name)
    for service in services:
        owners |= dict.fromkeys(service.names, service.short_name)
    for name, containers in members.items():
        published = _published(containers, [item for item in services if item.short_name == name])
        for port, protocol in sorted(published)[:_DESTINATIONS_MAX]:
            to = Destination("127.0.0.1", port, protocol)
            result = Diagnosis(BROWSER, to._replace(host="localhost"))
            reach_published(result, engines, "", DEFAULT_NODE, to)
            yield Connection("", name, result)
        if source := _representative(containers):
            for host, result in _outgoing(engines, source, owners, published):
                yield Connection(name, owners.get(host, ""), result)


def _published(
    containers: Sequence[Container], services: Sequence[Service]
) -> set[tuple[int, str]]:
    """Return the ports, with their protocols, at which a browser reaches a member."""
    ports = set()
    for container in containers:
        if container.is_live and container.node == DEFAULT_NODE:
            ports |= {(item.host_port, item.protocol) for item in container.bindings}
    for service in services:
        mesh = [port for port in service.ports if port.get("PublishMode") != "host"]
        ports |= {(port["PublishedPort"], port["Protocol"]) for port in mesh}
    return ports


def _representative(containers: Sequence[Container]) -> Container | None:
    """Return a replica that runs, or else one that may have crashed for want of a connection."""
    live = [item for item in containers if item.is_live]
    crashed = [item for item in containers if 0 < item.details["State"]["ExitCode"] < 128]
    return next(iter(live or crashed), None)


def _outgoing(
    engines: Engines, source: Container, owners: Mapping[str, str], published: set[tuple[int, str]]
) -> Iterator[tuple[str, Diagnosis]]:
    """Yield the hosts that a container fails to reach, and the others that its settings name."""
    failing = _failing(container_traffic(engines, source))
    yield from failing.items()
    for to in _configured(source, owners):
        is_own_url = is_local(to.host) and (to.port, to.protocol) in published
        if not is_own_url and _host(to) not in failing:
            yield to.host, walk_from_container(engines, source, to)


def _host(to: Destination) -> str:
    return "localhost" if is_local(to.host) else to.host


def _failing(traffic: Iterable[Traffic]) -> dict[str, Diagnosis]:
    """Return the paths on which the application's own attempts fail, by host."""
    return {
        _host(item.attempted.to): item.path for item in traffic if item.failure and item.is_current
    }


def _configured(container: Container, owners: Mapping[str, str]) -> list[Destination]:
    destinations = in_variables(container.variables, owners)
    destinations += in_command(" ".join(container.argv), owners)
    named = {owners.get(to.host) for to in destinations}
    for need in parse_dependencies(container.label("com.docker.compose.depends_on")):
        if need["service"] not in named and need["condition"] != "service_completed_successfully":
            destinations += [Destination(need["service"].lower(), 0)]
    return _distinct(destinations)


def _distinct(destinations: Sequence[Destination]) -> list[Destination]:
    return list({to[:3]: to for to in destinations}.values())[:_DESTINATIONS_MAX]


def between_pods(
    cluster: Cluster, namespace: str, members: Mapping[str, Sequence[Json]]
) -> Iterator[Connection]:
    """Yield the connections of a namespace, given its Pods by workload."""
    from labkit.client.diagnosis.kube_connection import Walk, walk_from_pod
    from labkit.client.diagnosis.kube_facts import address_of, name_of
    from labkit.client.diagnosis.kube_routes import routed_requests

    workloads = {name_of(pod): name for name, pods in members.items() for pod in pods}
    services = {name_of(service): service for service in cluster.all("services", namespace)}
    owners = {name: name for name in members}
    for name, service in services.items():
        for pod in cluster.pods_of(service)[:1]:
            owners[name] = workloads.get(name_of(pod), "")
    unvisited = dict(services)
    for name, pods in members.items():
        for pod in list(filter(address_of, pods))[:1]:
            destinations = in_variables(cluster.variables(pod), owners)
            for spec in pod["spec"]["containers"]:
                argv = [*spec.get("command", ()), *spec.get("args", ())]
                destinations += in_command(" ".join(argv), owners)
            failing = _failing(pod_traffic(cluster, pod))
            others = [to for to in _distinct(destinations) if _host(to) not in failing]
            for result in [*failing.values(), *(walk_from_pod(cluster, pod, to) for to in others)]:
                first, home = f"{result.destination.host}.{namespace}".split(".")[:2]
                target = first if home == namespace else ""
                unvisited.pop(target, None)
                yield Connection(name, owners.get(target, ""), result)
    entries = list(routed_requests(cluster, namespace))
    for name, service in unvisited.items():
        spec = service["spec"]
        if spec.get("selector") and spec["type"] != "ExternalName":
            for port in spec.get("ports") or ():
                to = Destination(name, port["port"], port["protocol"].lower())
                entries.append((service, to, name))
    for service, to, backend in entries:
        result = Diagnosis("a client", to)
        Walk(cluster).to_service(result, service, to)
        is_published = name_of(service) == backend and service["spec"]["type"] != "ClusterIP"
        yield Connection("", owners.get(backend, ""), result, bypasses_ports=not is_published)
