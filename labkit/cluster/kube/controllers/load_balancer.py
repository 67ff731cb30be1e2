"""The load balancer controller, which gives LoadBalancer Services an address, like MetalLB.

One node at a time answers for each address; `announcing_nodes` selects it.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.endpoint_slices import endpoints_in
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.network.address_ranges import LOAD_BALANCERS
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.unenforceable import source_ranges_refusal
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL
from labkit.cluster.kube.service_pods import slices_of

LOAD_BALANCER_POOL = LOAD_BALANCERS
"""The last part of the node network, which no node uses (see the underlay network)."""
_OPEN_TO_ALL = "No IP is assigned, because this lab cannot enforce loadBalancerSourceRanges"


class LoadBalancerController:
    """The controller that allocates load balancer addresses, for all Services in one pass."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        del view
        if not update.key.startswith("services/"):
            return ()
        versions = [obj.value for obj in (update.before, update.now) if obj is not None]
        return ("",) if any(map(_needs_sync, versions)) else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        del now
        if key:
            return Outcome()
        writes, events = [], []
        services = [service for service in view.every("services") if _needs_sync(service.value)]
        taken = {
            address: service.key
            for service in services
            if (address := load_balancer_ip(service.value))
        }
        for service in services:
            address = load_balancer_ip(service.value)
            if not _is_managed(service.value):
                # The status of another class belongs to that class's controller.
                if service.value["spec"].get("type") != "LoadBalancer" or _is_in_pool(address):
                    writes.append(_status_write(service, ""))
                continue
            # The upstream API server accepts the ranges, and a stored Service may have them.
            if way_on := source_ranges_refusal(service.value):
                if address:
                    writes.append(_status_write(service, ""))
                message = f"{_OPEN_TO_ALL}: remove them, and {way_on}"
                events.append(Event(service.key, "AllocationFailed", message, warning=True))
                continue
            requested = str(service.value["spec"].get("loadBalancerIP") or "")
            if address and requested in ("", address) and taken[address] == service.key:
                continue
            allocated = _allocate(requested, taken)
            if not allocated:
                message = f"Failed to allocate IP for {service.key.partition('/')[2]!r}: " + (
                    f"{requested} is taken, or not in {LOAD_BALANCER_POOL}"
                    if requested
                    else f"{LOAD_BALANCER_POOL} is used up"
                )
                events.append(Event(service.key, "AllocationFailed", message, warning=True))
                continue
            taken[allocated] = service.key
            writes.append(_status_write(service, allocated))
            events.append(Event(service.key, "IPAllocated", f'Assigned IP ["{allocated}"]'))
        return Outcome(writes, None, events)


def _is_managed(service: Json) -> bool:
    spec = service["spec"]
    return spec.get("type") == "LoadBalancer" and not spec.get("loadBalancerClass")


def _needs_sync(service: Json) -> bool:
    return _is_managed(service) or bool(load_balancer_ip(service))


def load_balancer_ip(service: Json) -> str:
    """Return the load balancer address in a Service's status, or ""."""
    status = (service.get("status") or {}).get("loadBalancer") or {}
    return next(
        (str(ingress["ip"]) for ingress in status.get("ingress") or () if ingress.get("ip")), ""
    )


def _is_in_pool(address: str) -> bool:
    try:
        return ipaddress.IPv4Address(address) in LOAD_BALANCER_POOL
    except ValueError:
        return False


def _allocate(requested: str, taken: Mapping[str, str]) -> str:
    if requested:
        return requested if _is_in_pool(requested) and requested not in taken else ""
    return next(
        (text for host in LOAD_BALANCER_POOL.hosts() if (text := str(host)) not in taken), ""
    )


def _status_write(service: Object, address: str) -> Write:
    ingress = [{"ip": address, "ipMode": "VIP"}] if address else None
    value = {**service.value, "status": {"loadBalancer": {"ingress": ingress} if ingress else {}}}
    return Write(service.key, value, service.revision)


def announcing_nodes(view: View) -> dict[str, str]:
    """Return the node that answers for each load balancer address.

    It is the first ready node. With `externalTrafficPolicy: Local`, nodes that run a pod of the
    Service are preferred.
    """
    balanced = [
        (address, service)
        for service in view.every("services")
        if (address := load_balancer_ip(service.value)) and _is_in_pool(address)
    ]
    if not balanced:
        return {}
    ready = [
        str(node.value["metadata"]["name"])
        for node in view.every("nodes")
        if is_condition_true(node.value.get("status"), "Ready")
        and HOLLOW_LABEL not in labels_of(node.value)
    ]
    node_by_address = {}
    for address, service in balanced:
        candidates = ready
        if service.value["spec"].get("externalTrafficPolicy") == "Local":
            endpoint_nodes = nodes_of(slices_of(view, service.key.partition("/")[2]))
            candidates = [name for name in ready if name in endpoint_nodes] or ready
        if candidates:
            node_by_address[address] = candidates[0]
    return node_by_address


def nodes_of(endpoints: Iterable[Json]) -> set[str]:
    """Return the nodes that run the ready pods of these EndpointSlices."""
    return {endpoint.node for endpoint in endpoints_in(endpoints) if endpoint.is_ready}
