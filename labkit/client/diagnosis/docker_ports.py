"""The last hops to a container: a published port, a Swarm service's tasks, and the socket."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import SWARM_SERVICE, Binding, Container, Engines, Service
from labkit.client.diagnosis.hops import check_backends, check_listener, check_nodes, listener_for
from labkit.client.diagnosis.model import Destination, Diagnosis, is_local, listed
from labkit.client.targets.selection import DEFAULT_NODE

_PUBLISHED = "published port"
_OBSERVED_MAX = 12


def _check_nodes(result: Diagnosis, engines: Engines, source: str, target: str) -> bool:
    return check_nodes(result, engines.nodes, source, target, f"{engines.manager} node ls")


def reach_container(
    result: Diagnosis,
    engines: Engines,
    from_node: str,
    target: Container,
    addresses: Sequence[str],
    to: Destination,
    lead: str = "",
) -> None:
    """Record the hops from a node to a socket of a running or paused container."""
    result.targets.append(target.key)
    if not _check_nodes(result, engines, from_node, target.node):
        return
    if not addresses:
        command = f"{target.docker} inspect {target.name}"
        result.fail("network", f"{target.title} has no address on this network", command, "either")
        return
    if target.state == "paused" and to.port:
        finding = f"{target.title} is paused, so its processes cannot answer"
        result.fail("process", finding, f"{target.docker} ps", "response")
    else:
        check_listener(result, engines.shared_server(target), addresses, to, lead)


def reach_tasks(
    result: Diagnosis,
    engines: Engines,
    from_node: str,
    service: Service,
    network: str,
    to: Destination,
    lead: str = "",
) -> None:
    """Record the hops from a Swarm service to the sockets of its tasks."""
    result.targets.append(service.key)
    command = f"{engines.manager} service ps --no-trunc {service.name}"
    containers = {item.label("com.docker.swarm.task.id"): item for item in engines.containers}
    running = service.running_tasks
    # A task on a lost node keeps its last state. It matters only if no other has replaced it.
    tasks = [task for task in running if task["DesiredState"] == "running"] or running
    if not tasks:
        result.fail("tasks", _without_tasks(service, containers), command, "either")
        return

    def walk(branch: Diagnosis, task: Json) -> None:
        target = containers.get(task["ID"])
        if target is not None and target.is_live:
            reach_container(branch, engines, from_node, target, target.addresses(network), to, lead)
        elif _check_nodes(branch, engines, from_node, task.get("NodeName", "")):
            branch.unknown("listener", "the task’s container cannot be seen from here", command)

    result.ok("tasks", f"the manager counts {len(tasks)} running for {service.name}", command)
    check_backends(result, tasks, "tasks", walk)


def _without_tasks(service: Service, containers: dict[str, Container]) -> str:
    if service.details["Spec"]["Mode"].get("Replicated", {}).get("Replicas") == 0:
        return f"the service {service.name} is scaled to 0 replicas"
    finding = f"the service {service.name} has no running task"
    for task in service.tasks:
        status, container = task["Status"], containers.get(task["ID"])
        if status["State"] == "starting" and container and container.details["State"].get("Health"):
            return f"{finding}: {container.title} has not passed its health check"
        if status.get("Err"):
            return f"{finding}: {status['Err']}"
    states = listed(task["Status"]["State"] for task in service.tasks)
    return f"{finding}: its tasks are {states}" if service.tasks else finding


def reach_published(
    result: Diagnosis, engines: Engines, from_node: str, node: str, to: Destination
) -> bool:
    """Record the hops through a port of a node. Return whether anything is meant to publish it.

    `from_node` is "" for the browser, whose localhost also has the routing mesh's ports.
    """
    if not _check_nodes(result, engines, from_node, node):
        return True
    candidates = [
        (container, binding)
        for container in engines.containers
        for binding in container.bindings
        if (container.node, binding.host_port, binding.protocol) == (node, to.port, to.protocol)
        and (container.is_live or not container.label(SWARM_SERVICE))
    ]
    candidates.sort(key=lambda pair: (not pair[0].is_live, not _is_bound_at(pair[1], to.host)))
    for service in () if candidates and candidates[0][0].is_live else engines.services:
        for port in service.ports:
            if (port.get("PublishedPort"), port["Protocol"]) == (to.port, to.protocol):
                _service_port(result, engines, node, service, port, to)
                return True
    if candidates:
        reach_binding(result, engines, *candidates[0], to)
    return bool(candidates)


def _is_bound_at(binding: Binding, address: str) -> bool:
    return binding.host_ip == address or ipaddress.ip_address(binding.host_ip or 0).is_unspecified


def reach_binding(
    result: Diagnosis, engines: Engines, target: Container, binding: Binding, to: Destination
) -> None:
    """Record the hops through a port that a container publishes."""
    result.targets.append(target.key)
    port = f"port {to.port}" if to.port else f"its port {binding.port}"
    subject, command = f"{target.title} would publish {port}", f"{target.docker} ps -a"
    if not target.is_live:
        result.fail(_PUBLISHED, f"{subject}, but it {target.condition}", command)
    elif engines.is_isolated(target):
        networks = listed(target.endpoints)
        result.fail(_PUBLISHED, f"{subject}, but its networks are internal ({networks})", command)
    elif not target.addresses():
        mode = f"`--network {listed(target.endpoints)}`"
        result.fail(_PUBLISHED, f"{subject}, but with {mode} nothing is published", command)
    elif not _is_bound_at(binding, to.host):
        finding = f"{target.title} publishes port {to.port} only on {binding.host_ip}"
        result.fail(_PUBLISHED, finding, command)
    else:
        finding = f"the published port {to.port} leads to port {binding.port} of {target.title}"
        result.ok(_PUBLISHED, finding, f"{target.docker} port {target.name}")
        result.proxy = "tcp"
        inner, lead = to._replace(port=binding.port), f"{finding}, and "
        reach_container(result, engines, target.node, target, target.addresses(), inner, lead)


def _service_port(
    result: Diagnosis, engines: Engines, node: str, service: Service, port: Json, to: Destination
) -> None:
    command = f"{engines.manager} service inspect --pretty {service.name}"
    running = service.running_tasks
    if port.get("PublishMode") != "host":
        finding = f"the routing mesh sends port {to.port} to port {port['TargetPort']}"
        result.ok(_PUBLISHED, f"{finding} of the service {service.name}", command)
        result.proxy = "tcp"
        inner = to._replace(port=port["TargetPort"])
        reach_tasks(result, engines, node, service, "", inner, f"{finding}, and ")
    elif running:
        here = "localhost" if is_local(to.host) else node
        finding = (
            f"{service.name} publishes port {to.port} in host mode, so only on the nodes of its "
            f"tasks ({listed(task.get('NodeName') for task in running)}), and not on {here}"
        )
        result.fail(_PUBLISHED, finding, command)
    else:
        reach_tasks(result, engines, node, service, "", to)


def unpublished(engines: Engines, to: Destination, where: str = "") -> str:
    """Return a sentence on a port that is not published, and on what comes close."""
    running = [container for container in engines.containers if container.is_live]
    published = [(item.title, item.node, binding) for item in running for binding in item.bindings]
    for service in engines.services:
        for port in service.ports:
            numbers = port.get("PublishedPort", 0), port["TargetPort"]
            published.append((service.name, DEFAULT_NODE, Binding("", *numbers, port["Protocol"])))
    clauses = []
    for name, node, binding in published:
        if to.port in (binding.host_port, binding.port):
            host = "localhost" if node == DEFAULT_NODE else node
            address = f"{host}:{binding.host_port}/{binding.protocol}"
            clauses.append(f"{name} publishes its port {binding.port} as {address}")
    clauses += [clause for item in running if (clause := _reversed_ports(engines, item, to))]
    for number, container in enumerate([] if clauses else running[::-1]):
        exposed = container.details["Config"].get("ExposedPorts") or ()
        if f"{to.port}/{to.protocol}" in exposed and "host" not in container.endpoints:
            clauses.append(
                f"{container.title} only declares it (EXPOSE), and needs `-p` or `ports:`"
            )
        elif number < _OBSERVED_MAX and _listens(engines, container, to):
            place = "on the lab host" if "host" in container.endpoints else "without publishing it"
            clauses.append(f"{container.title} listens on it {place}")
    finding = f"nothing publishes port {to.port}/{to.protocol}{where}"
    return "; ".join([finding, *list(dict.fromkeys(clauses))[:3]])


def _listens(engines: Engines, container: Container, to: Destination) -> bool:
    addresses = ["127.0.0.1", *container.addresses()]
    return listener_for(engines.server(container).sockets, addresses, to) is not None


def _reversed_ports(engines: Engines, container: Container, to: Destination) -> str:
    for binding in container.bindings:
        is_unused = binding.port == to.port and not _listens(engines, container, to)
        if is_unused and _listens(engines, container, to._replace(port=binding.host_port)):
            return (
                f"{container.title} listens on {binding.host_port}, and the host’s port comes "
                f"first: write {to.port}:{binding.host_port}"
            )
    return ""
