"""The path of a connection from the browser, or another program on the notebook's machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Engines
from labkit.client.diagnosis.docker_ports import reach_published, unpublished
from labkit.client.diagnosis.hops import listener_for
from labkit.client.diagnosis.model import (
    BROWSER,
    Destination,
    Diagnosis,
    Sockets,
    is_address,
    is_local,
)
from labkit.client.targets.selection import DEFAULT_NODE

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster

_PUBLISHED = "published port"
_WEB_PORTS = (80, 443, 8080, 8443)


class Machine(NamedTuple):
    """The sockets of this machine, and a sentence on each mesh port that it has refused."""

    sockets: Sockets | None = None
    closed_ports: Sequence[str] = ()
    spare_ports: Mapping[int, int] = {}
    """Where a lesson's lab listens instead of the TCP ports that were in use."""


def walk_from_browser(
    engines: Engines, cluster: Cluster | None, machine: Machine, to: Destination
) -> Diagnosis:
    """Return the hops from this machine. Only a port that the lab holds may be tried."""
    result = Diagnosis(BROWSER, to)
    if not is_local(to.host) and not to.host.endswith(".localhost"):
        if not _is_routed_host(cluster, to.host):
            _elsewhere(result, engines, cluster, to)
            return result
        finding = f"assuming that this machine resolves {to.host} to 127.0.0.1"
        result.unknown("name", finding, f"getent hosts {to.host}")
    if not is_address(to.host):
        to = to._replace(host="127.0.0.1", host_header=to.host_header or to.host)
    result.probe = to
    for entrance in cluster.entrances if cluster else ():
        if cluster and (entrance["local_port"], entrance["protocol"]) == (to.port, to.protocol):
            _entrance(result, cluster, entrance, to)
            return result
    for number, spare in machine.spare_ports.items() if to.protocol == "tcp" else ():
        if to.port == number:
            finding = f"port {number} is in use outside this lesson: use localhost:{spare} instead"
            result.fail(_PUBLISHED, finding, "ss -ltnp")
            result.probe = None
            return result
        if to.port == spare:
            to = to._replace(port=number)
            break
    is_taken = listener_for(machine.sockets, [to.host], to) is not None
    if not reach_published(result, engines, "", DEFAULT_NODE, to):
        finding = unpublished(engines, to) + (_service_clues(cluster, to) if cluster else "")
        command = "docker ps; kubectl get services -A" if cluster else "docker ps"
        result.fail(_PUBLISHED, finding, command)
    for warning in machine.closed_ports:
        is_mesh = any(hop.name == "tasks" for hop in result.hops)
        if is_mesh and warning.startswith(f"port {to.port}/{to.protocol} "):
            result = Diagnosis(BROWSER, result.destination)
            result.fail(_PUBLISHED, warning, "ss -ltunp")
            return result
    if not result.proxy:
        result.probe = None
        if is_taken:
            hop = result.hops.pop()
            other = "Another program, such as a port-forward, listens there, and is not examined"
            result.unknown(hop.name, f"{hop.finding}. {other}", "ss -ltunp")
    return result


def _is_routed_host(cluster: Cluster | None, host: str) -> bool:
    if cluster is None or not cluster.is_lab:
        return False
    from labkit.base.kubeapi.gateway_api import HTTP_ROUTES
    from labkit.client.diagnosis.kube_facts import INGRESSES

    hosts = []
    for ingress in cluster.all(INGRESSES):
        hosts += [rule.get("host") for rule in ingress["spec"].get("rules") or ()]
    for route in cluster.all(HTTP_ROUTES):
        hosts += route["spec"].get("hostnames") or ()
    return host in hosts or f"*.{host.partition('.')[2]}" in hosts


def _entrance(result: Diagnosis, cluster: Cluster, entrance: Json, to: Destination) -> None:
    from labkit.client.diagnosis.kube_connection import Walk

    kind = "load balancer" if entrance["balancer"] else "node port"
    finding = f"port {to.port} leads to the {kind} of Service {entrance['service']}"
    result.ok(_PUBLISHED, finding, "kubectl get services -A")
    result.proxy = "tcp"
    if service := cluster.view.value(f"services/{entrance['service']}"):
        walk = Walk(cluster, address=next(iter(cluster.node_addresses()), ""))
        walk.to_service(result, service, to._replace(port=entrance["service_port"]))


def _service_clues(cluster: Cluster, to: Destination) -> str:
    from labkit.client.diagnosis.kube_routes import unserved

    clauses = [
        f"; Service {entrance['service']} is at localhost:{entrance['local_port']}"
        for entrance in cluster.entrances
        if to.port in (entrance["port"], entrance["service_port"])
        or min(to.port, entrance["port"]) >= 30000
    ]
    for service in cluster.all("services"):
        spec, name = service["spec"], service["metadata"]["name"]
        has_port = any(port["port"] == to.port for port in spec.get("ports") or ())
        if has_port and spec.get("type") == "ClusterIP" and spec.get("selector"):
            clauses.append(f"; Service {name} has that port, but its type is ClusterIP")
    return (unserved(cluster) if to.port in _WEB_PORTS else "") + "".join(clauses[:3])


def _elsewhere(
    result: Diagnosis, engines: Engines, cluster: Cluster | None, to: Destination
) -> None:
    """Record the hops to a host other than localhost."""
    nodes = {row["address"]: name for name, row in engines.nodes.rows.items()}
    inner_hosts = {name for service in engines.services for name in service.names}
    for container in engines.containers:
        inner_hosts.update(container.names, container.addresses() if nodes else ())
    cluster_addresses = set(cluster.node_addresses() if cluster else ())
    for obj in [*cluster.all("services"), *cluster.all("pods")] if cluster else ():
        status, metadata = obj.get("status", {}), obj["metadata"]
        inner_hosts |= {metadata["name"], f"{metadata['name']}.{metadata['namespace']}"}
        inner_hosts |= {obj["spec"].get("clusterIP"), status.get("podIP")}
        balancers = status.get("loadBalancer", {}).get("ingress") or ()
        cluster_addresses.update(balancer.get("ip") for balancer in balancers)
    if to.host in nodes or to.host in cluster_addresses:
        finding = f"assuming that this machine has a route to {to.host}"
        result.unknown("route", finding, f"ip route get {to.host}")
        if cluster and to.host in cluster_addresses:
            from labkit.client.diagnosis.kube_connection import Walk

            Walk(cluster, address=to.host).to_address(result, to.host, to)
        elif not reach_published(result, engines, "", nodes[to.host], to):
            finding = unpublished(engines, to, " there")
            result.fail(_PUBLISHED, finding, f"{engines.manager} service ls")
    elif to.host in inner_hosts or to.host.endswith(".cluster.local"):
        kind = "address" if is_address(to.host) else "name"
        finding = (
            f"the {kind} {to.host} exists only for containers and Pods: from here, use localhost "
            "and a published port or a NodePort"
        )
        result.fail(kind, finding, "docker ps; kubectl get services" if cluster else "docker ps")
    else:
        result.leave_lab(to.host)
