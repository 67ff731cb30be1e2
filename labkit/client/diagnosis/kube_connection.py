"""The path of a connection through a Kubernetes cluster."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass, replace

from labkit.base.kubeapi.endpoint_slices import SliceEndpoint, endpoints_at_port
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.kubeapi.pod_containers import (
    declared_ports,
)
from labkit.base.kubeapi.pods import is_ready, node_of
from labkit.base.network.address_ranges import PODS, SERVICES
from labkit.base.types import Json
from labkit.client.diagnosis.hops import (
    check_backends,
    check_listener,
    check_nodes,
    fixed_addresses,
    listener_for,
)
from labkit.client.diagnosis.kube_facts import (
    Cluster,
    address_of,
    key_of,
    kubectl,
    label_text,
    labels_of,
    name_of,
    namespace_of,
    why_no_endpoints,
    why_unready,
)
from labkit.client.diagnosis.kube_names import Lookup
from labkit.client.diagnosis.kube_policies import policy_hop
from labkit.client.diagnosis.kube_routes import Backend, route_gateway, route_ingress
from labkit.client.diagnosis.model import Destination, Diagnosis, is_local, listed
from labkit.cluster.kube.ingress.manifests import SERVICE as INGRESS_SERVICE
from labkit.cluster.kube.network_policy import KIND as POLICIES
from labkit.cluster.kube.service_pods import slices_of

_LOCALHOST = "localhost is this Pod itself, and "
_NODES = "kubectl get nodes"


def walk_from_pod(cluster: Cluster, pod: Json, to: Destination) -> Diagnosis:
    """Return the hops from a Pod, as if it were running."""
    client = cluster.server(pod)
    result = Diagnosis(client.name, to, probe=to)
    addresses, lead = fixed_addresses(result, client, to.host), ""
    for alias in () if addresses else pod["spec"].get("hostAliases") or ():
        if to.host in alias.get("hostnames", ()):
            addresses = [alias["ip"]]
    if not addresses:
        lookup = Lookup(result, cluster, pod)
        addresses, lead = lookup.resolve(to.host), lookup.lead
    elif to.host not in (*addresses, "localhost"):
        lead = f"/etc/hosts maps {to.host} to {addresses[0]}, and "
    if not addresses or not to.port:
        return result
    if not is_local(addresses[0]):
        walk = Walk(cluster, pod, node_of(pod), address_of(pod))
        check_backends(result, addresses, "Pods", lambda r, ip: walk.to_address(r, ip, to, lead))
    elif client.sockets or address_of(pod):
        check_listener(result, client, addresses, to, lead + _LOCALHOST)
    else:
        result.fail("listener", f"{_LOCALHOST}other Pods are reached by their Service’s name")
    return result


def _described(pod: Json) -> str:
    return f"Pod {name_of(pod)} ({label_text(labels_of(pod))}, namespace {namespace_of(pod)})"


@dataclass(frozen=True)
class Walk:
    """The hops after the name. `address` is the source that policies see, or "" if unknown."""

    cluster: Cluster
    pod: Json | None = None
    node: str = ""
    address: str = ""
    follows_routes: bool = True

    def to_address(self, result: Diagnosis, address: str, to: Destination, lead: str = "") -> None:
        """Record the hops to the Service, node or Pod that has an address."""
        for service in self.cluster.all("services"):
            balancers = service.get("status", {}).get("loadBalancer", {}).get("ingress") or ()
            external = [entry.get("ip") for entry in balancers]
            if address == service["spec"].get("clusterIP"):
                self.to_service(result, service, to, "internalTrafficPolicy")
                return
            if address in (*external, *(service["spec"].get("externalIPs") or ())):
                self.to_service(result, service, to)
                return
        if node := self.cluster.node_addresses().get(address):
            self._to_node(result, node, address, to)
        elif self.pod is not None and address == self.address:  # no policy sees this connection
            check_listener(result, self.cluster.server(self.pod), [address], to, lead)
        else:
            self._to_pod(result, self.cluster.pod_at(address), address, to, lead)

    def _to_node(self, result: Diagnosis, node: str, address: str, to: Destination) -> None:
        if not check_nodes(result, self.cluster.nodes, self.node, node, _NODES):
            return
        command, others = "kubectl get services -A", []
        for service in self.cluster.all("services"):
            for port in service["spec"].get("ports") or ():
                if (port.get("nodePort"), port["protocol"].lower()) == (to.port, to.protocol):
                    finding = f"port {to.port} of {node} leads to Service {name_of(service)}"
                    result.ok("node port", finding, command)
                    inner = to._replace(port=port["port"])
                    walk = replace(self, node=node)
                    walk.to_service(result, service, inner, "externalTrafficPolicy")
                    return
                if port.get("nodePort"):
                    others.append(f"{port['nodePort']}/{port['protocol']} ({name_of(service)})")
        for pod in filter(address_of, self.cluster.all("pods")):
            is_here = node_of(pod) == node
            for port in declared_ports(pod):
                if port.get("hostPort") == to.port and is_here:
                    inner = to._replace(port=port["containerPort"])
                    self._to_pod(result, pod, address_of(pod), inner, "")
                    return
                if port.get("hostPort") == to.port:
                    others.insert(0, f"{to.port} only on {node_of(pod)} (a hostPort)")
            is_on_host = is_here and pod["spec"].get("hostNetwork")
            if is_on_host and listener_for(self.cluster.server(pod).sockets, [address], to):
                self._to_pod(result, pod, address, to, "")
                return
        finding = f"no Service has the nodePort {to.port}; the nodes’ ports are {listed(others)}"
        record = result.fail if self.cluster.is_lab else result.unknown
        record("node port", finding, command)

    def to_service(
        self, result: Diagnosis, service: Json, to: Destination, traffic_policy: str = ""
    ) -> None:
        """Record the hops from a Service's port. `traffic_policy` names the field that applies."""
        name = name_of(service)
        result.targets.append(key_of("services", service))
        port = _service_port(result, service, to)
        if port is None:
            return
        key = f"{namespace_of(service)}/{name}"
        endpoints = list(endpoints_at_port(slices_of(self.cluster.view, key), port))
        ready = [pair for pair in endpoints if pair[0].is_ready]
        ready = ready or [pair for pair in endpoints if pair[0].is_draining]
        command = f"{kubectl(service)} get endpointslices -l kubernetes.io/service-name={name}"
        if not ready:
            for endpoint, _ in endpoints[:1]:
                check_nodes(result, self.cluster.nodes, self.node, endpoint.node, _NODES)
            result.fail("endpoints", *why_no_endpoints(self.cluster, service, port))
            return
        if service["spec"].get(traffic_policy) == "Local" and self.node:
            ready = [pair for pair in ready if pair[0].node == self.node]
            if not ready:
                finding = f"Service {name} has {traffic_policy} Local, and no Pod on {self.node}"
                result.fail("endpoints", finding, f"{kubectl(service)} get pods -o wide")
                return
        names = listed(endpoint.pod or endpoint.address for endpoint, _ in ready)
        result.ok("endpoints", f"{len(ready)} serving: {names}", command)

        def walk(branch: Diagnosis, backend: tuple[SliceEndpoint, int]) -> None:
            endpoint, number = backend
            pod = self.cluster.pod_at(endpoint.address)
            pod = pod or self.cluster.view.value(f"pods/{namespace_of(service)}/{endpoint.pod}")
            lead = f"Service {name} sends to port {number} (targetPort), and "
            self._to_pod(branch, pod, endpoint.address, to._replace(port=number), lead)

        check_backends(result, ready, "endpoints", walk)
        is_proxy = GATEWAY_NAME_LABEL in labels_of(service) or f"services/{key}" == INGRESS_SERVICE
        if is_proxy and self.follows_routes and not result.failure:
            self._through_proxy(result, service, ready[0][0], to)

    def _through_proxy(
        self, result: Diagnosis, service: Json, proxy: SliceEndpoint, to: Destination
    ) -> None:
        if not self.cluster.is_lab:
            finding = "how this cluster’s controller routes a request cannot be seen from here"
            result.unknown("route", finding, "kubectl describe ingress,httproutes -A")
            return
        # The way to the proxy works, and would double the length of the path.
        start = max(index for index, hop in enumerate(result.hops) if hop.name == "Service")
        result.hops[start:] = [hop for hop in result.hops[start:] if hop.status != "ok"]
        command = f"{kubectl(service)} describe service {name_of(service)}"
        result.ok("proxy", f"Service {name_of(service)} leads to nginx at {proxy.address}", command)
        to = to._replace(scheme=to.scheme or ("https" if to.port == 443 else "http"))
        result.proxy = "http"
        result.probe = result.probe and result.probe._replace(scheme=to.scheme)
        if GATEWAY_NAME_LABEL in labels_of(service):
            backends = route_gateway(result, self.cluster, service, to)
        else:
            backends = route_ingress(result, self.cluster, to)
        pod = self.cluster.pod_at(proxy.address)
        onward = Walk(self.cluster, pod, proxy.node, proxy.address, follows_routes=False)

        def walk(branch: Diagnosis, backend: Backend) -> None:
            onward.to_service(branch, backend[0], to._replace(port=backend[1]["port"]))

        if backends:
            check_backends(result, backends, "backends", walk)

    def _to_pod(
        self, result: Diagnosis, pod: Json | None, address: str, to: Destination, lead: str
    ) -> None:
        cluster = self.cluster
        if self.pod is not None:
            peer = _described(pod) if pod else address
            result.hops.append(policy_hop(cluster, self.pod, "egress", peer, address, to))
        if pod is None:
            self._unassigned(result, address, lead)
            return
        result.targets.append(key_of("pods", pod))
        if not check_nodes(result, cluster.nodes, self.node, node_of(pod), _NODES):
            return
        if self.address:
            peer = _described(self.pod) if self.pod else "outside the cluster"
            result.hops.append(policy_hop(cluster, pod, "ingress", peer, self.address, to))
        elif cluster.all(POLICIES, namespace_of(pod)):
            finding = "the source has no address against which to check the policies"
            result.unknown("ingress policy", finding, f"{kubectl(pod)} get networkpolicies")
        server = cluster.server(pod)
        if server.sockets and not server.sockets.listeners and not is_ready(pod):
            lead += f"{server.name} {why_unready(pod)}; "
        check_listener(result, server, [address], to, lead)

    def _unassigned(self, result: Diagnosis, address: str, lead: str) -> None:
        is_inside = any(ipaddress.ip_address(address) in subnet for subnet in (SERVICES, PODS))
        known = [row["address"] for row in self.cluster.nodes.rows.values()]
        known += [service["spec"].get("clusterIP") for service in self.cluster.all("services")]
        if address in known:
            result.unknown("listener", f"{address} is served by a node, whose sockets are not read")
            if result.destination.host.partition(".")[0] != "kubernetes":
                result.probe = None  # the lab host passes other ports on to the user's machine
        elif is_inside and self.cluster.is_lab:
            finding = f"{lead}no Pod or Service has the address {address}"
            result.fail("address", finding, "kubectl get pods,services -A -o wide")
            result.probe = None
        else:
            result.leave_lab(address)


def _service_port(result: Diagnosis, service: Json, to: Destination) -> Json | None:
    name = name_of(service)
    ports: list[Json] = service["spec"].get("ports") or []
    command, remark = f"{kubectl(service)} describe service {name}", ""
    for port in ports:
        if (port["port"], port["protocol"].lower()) == (to.port, to.protocol):
            finding = f"{name} sends port {to.port} to targetPort {port.get('targetPort', to.port)}"
            result.ok("Service", finding, command)
            return port
        for field in ("targetPort", "nodePort"):
            if port.get(field) == to.port != port["port"]:
                remark = f"; {to.port} is its {field}"
    offered = listed(f"{port['port']}/{port['protocol']}" for port in ports)
    finding = f"Service {name} has no port {to.port}/{to.protocol.upper()}, only {offered}{remark}"
    result.fail("Service", finding, command)
    result.probe = None  # no rule takes such a packet, so it would follow the default route
    return None
