"""The request that the view sends to a Service, a Pod, an Ingress or a Gateway.

It goes only to Pods of the lab's cluster.
"""

from __future__ import annotations

from ipaddress import ip_address

from labkit.base.errors import Conflict
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS
from labkit.base.types import Json, JsonDict
from labkit.client.diagnosis.kube_facts import (
    Cluster,
    address_of,
    labels_of,
    name_of,
    namespace_of,
)
from labkit.client.diagnosis.route_samples import sample_requests
from labkit.client.diagnosis.service_backends import backend_pods, other_backends, resolve_alias
from labkit.views.subjects import ROUTE_KINDS, Subject


def service_of(cluster: Cluster, subject: Subject) -> Json | None:
    """Return the Service that a subject is, or one that stands in front of a workload."""
    if subject.kind == "Service":
        return subject.obj
    if subject.kind == "Pod" or not subject.pods:
        return None
    services = cluster.all("services", namespace_of(subject.obj))
    services.sort(
        key=lambda service: (
            service["spec"].get("clusterIP") == "None",
            name_of(service) != subject.name,
        )
    )
    return next((item for item in services if subject.pods[0] in cluster.pods_of(item)), None)


def plan_request(cluster: Cluster, subject: Subject, port: int) -> JsonDict:
    """Return the body of POST /v1/captures/request/pods. Raises Conflict.

    A Service must have no `other_backends`.
    """
    if subject.kind in ROUTE_KINDS:
        return _through_proxy(cluster, subject)
    service = service_of(cluster, subject)
    if service is None:
        return _to_pod(cluster, subject.pods[0])
    # A Gateway's own Service leads wherever the routes do.
    name = labels_of(service).get(GATEWAY_NAME_LABEL, "")
    if name and (gateway := cluster.view.value(f"{GATEWAYS}/{namespace_of(service)}/{name}")):
        return _through_proxy(cluster, Subject("Gateway", name, f"gateway/{name}", obj=gateway))
    if service["spec"].get("clusterIP") == "None":
        note = f"Service {name_of(service)} is headless: its name resolves to its Pods’ addresses."
        return _to_pod(cluster, subject.pods[0]) | {"note": note}
    return _to_service(cluster, service, port)


def _to_service(cluster: Cluster, service: Json, number: int) -> JsonDict:
    """Return the request to a Service's external IP, its node port, or else its cluster IP."""
    spec, backends = service["spec"], backend_pods(cluster, service)
    port = max(
        spec["ports"],
        key=lambda row: (number in (row["port"], row.get("nodePort")), row["protocol"] == "TCP"),
    )
    protocol = "udp" if port["protocol"] == "UDP" else "tcp"
    balancers = service.get("status", {}).get("loadBalancer", {}).get("ingress") or [{}]
    if balancers[0].get("ip") and number != port.get("nodePort"):
        return {"address": balancers[0]["ip"], "port": port["port"], "protocol": protocol}
    if not port.get("nodePort"):
        to = {"address": spec["clusterIP"], "port": port["port"], "protocol": protocol}
        return to | _sender(cluster, service, spec["clusterIP"], backends)
    homes = {pod["spec"].get("nodeName") for pod in backends}
    stays_local = spec.get("externalTrafficPolicy") == "Local"
    nodes = _running_nodes(cluster)
    address = max(nodes, key=lambda address: (nodes[address] in homes) == stays_local)
    return {"address": address, "port": port["nodePort"], "protocol": protocol}


def _running_nodes(cluster: Cluster) -> dict[str, str]:
    rows = cluster.nodes.rows
    nodes = {
        address: name
        for address, name in cluster.node_addresses().items()
        if name in rows and rows[name]["status"] == "running"
    }
    if not nodes:
        raise Conflict("view request: no node of the cluster is running", hint="labkit nodes ls")
    return nodes


def _to_pod(cluster: Cluster, pod: Json) -> JsonDict:
    sockets, address = cluster.server(pod).sockets, address_of(pod)
    listeners = sorted(
        sockets.listeners if sockets else (),
        key=lambda item: (ip_address(item.address).is_loopback, item.protocol, item.port),
    )
    request = {"address": address, **_sender(cluster, pod, address, [pod])}
    if listeners:
        return request | {"port": listeners[0].port, "protocol": listeners[0].protocol}
    note = f"Pod {name_of(pod)} listens on no port, so the view tried port 80."
    return request | {"port": 80, "protocol": "tcp", "note": note}


def _sender(cluster: Cluster, target: Json, address: str, backends: list[Json]) -> JsonDict:
    """Return the Pod that is the most like a client of `target`, or else a node."""
    nodes = list(_running_nodes(cluster).values())
    homes = {pod["spec"].get("nodeName") for pod in backends}

    def rank(pod: Json) -> tuple[bool, ...]:
        attempts = cluster.outbound(pod["metadata"]["uid"]) or ()
        is_client = any(row["host"] == address for row in attempts)
        return pod not in backends, is_client, pod["spec"]["nodeName"] not in homes

    candidates = []
    for pod in cluster.all("pods", namespace_of(target)):
        is_running = (
            pod["status"].get("phase") == "Running" and "deletionTimestamp" not in pod["metadata"]
        )
        has_address = address_of(pod) not in ("", address) and not pod["spec"].get("hostNetwork")
        if is_running and has_address and pod["spec"]["nodeName"] in nodes:
            candidates.append(pod)
    if not candidates:
        return {"node": min(nodes, key=lambda node: node in homes)}
    pod = max(candidates, key=rank)
    return {"node": pod["spec"]["nodeName"], "source": address_of(pod)}


def _through_proxy(cluster: Cluster, subject: Subject) -> JsonDict:
    for proxy, to, services in sample_requests(cluster, subject.kind, subject.obj):
        if any(other_backends(cluster, resolve_alias(cluster, item)) for item in services):
            continue
        request = _to_service(cluster, proxy, to.port) | {"host": to.host, "path": to.path}
        if to.scheme == "https":
            note = f"The request for https://{to.host}{to.path} is encrypted as far as the proxy."
            request |= {"tls": True, "note": note}
        return request
    raise Conflict(
        f"view request: {subject} has no rule that a proxy serves, and that leads to Pods",
        hint=f"%explain {subject.word} {' '.join(subject.scope)}",
    )
