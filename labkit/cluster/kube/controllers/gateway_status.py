"""The status of GatewayClasses, Gateways and HTTPRoutes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.endpoint_slices import endpoints_in
from labkit.base.kubeapi.gateway_api import CONTROLLER_NAME, GATEWAY_GROUP
from labkit.base.kubeapi.metadata import is_owned_by
from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, View, Write
from labkit.cluster.kube.controllers.gateway_service import service_key
from labkit.cluster.kube.controllers.load_balancer import LOAD_BALANCER_POOL, load_balancer_ip
from labkit.cluster.kube.gateway.attachment import Attachments, Route, Server
from labkit.cluster.kube.gateway.listeners import (
    Gateway,
    class_problem,
    managed_classes,
    route_kinds,
)
from labkit.cluster.kube.gateway.references import Problem
from labkit.cluster.kube.ingress.manifests import NAMESPACE
from labkit.cluster.kube.service_pods import slices_of

_MESSAGE_MAX = 2000


def status_writes(view: View, attachments: Attachments, now: float) -> Iterator[Write]:
    """Yield a write for each object whose status is out of date."""
    statuses: list[tuple[Object, JsonDict]] = []
    for obj in managed_classes(view):
        verdicts = _verdicts(Accepted=class_problem(obj.value))
        statuses.append(
            (obj, {"conditions": _conditions(obj, obj.value.get("status"), verdicts, now)})
        )
    for gateway, servers in attachments.gateways:
        statuses.append((gateway.obj, _gateway_status(view, gateway, servers, now)))
    statuses += [
        (route.obj, _route_status(route, now))
        for route in attachments.routes
        if route.parents or (route.obj.value.get("status") or {}).get("parents")
    ]
    for obj, status in statuses:
        if status != obj.value.get("status"):
            yield Write(obj.key, {**obj.value, "status": status}, obj.revision)


def release_write(obj: Object, now: float) -> Write:
    """Return the write that resets the status of a Gateway which is no longer the lab's."""
    pending = {"status": "Unknown", "reason": "Pending", "message": "Waiting for controller"}
    conditions = [
        {"type": kind, **pending, "lastTransitionTime": stamp(now)}
        for kind in ("Accepted", "Programmed")
    ]
    return Write(obj.key, {**obj.value, "status": {"conditions": conditions}}, obj.revision)


def _verdicts(**problems: Problem | None) -> dict[str, tuple[bool, Problem]]:
    """Return conditions by type. Without a problem, one is true and its reason is its type."""
    return {kind: (not problem, problem or Problem(kind, "")) for kind, problem in problems.items()}


def _conditions(
    obj: Object, before: Json | None, verdicts: Mapping[str, tuple[bool, Problem]], now: float
) -> list[Json]:
    conditions: list[Json] = []
    for kind, (is_true, (reason, message)) in verdicts.items():
        previous = condition(before, kind) or {}
        is_unchanged = previous.get("status") == str(is_true)
        conditions.append(
            {
                "type": kind,
                "status": str(is_true),
                "reason": reason,
                "message": message[:_MESSAGE_MAX],
                "observedGeneration": obj.value["metadata"].get("generation", 1),
                "lastTransitionTime": previous["lastTransitionTime"]
                if is_unchanged
                else stamp(now),
            }
        )
    return conditions


def _gateway_status(
    view: View, gateway: Gateway, servers: Sequence[Server], now: float
) -> JsonDict:
    obj = gateway.obj
    before = obj.value.get("status") or {}
    address, pending = _address(view, obj.value)
    invalid = ", ".join(server.listener.spec["name"] for server in servers if not server.is_served)
    fault = gateway.problem
    if fault is None and invalid:
        fault = Problem("ListenersNotValid", f"see the conditions of these listeners: {invalid}")
    is_served = any(server.is_served for server in servers)
    if fault is not None and not is_served:
        pending = Problem("Invalid", fault.message)
    verdicts = _verdicts(Accepted=fault, Programmed=pending)
    verdicts["Accepted"] = is_served, verdicts["Accepted"][1]
    previous = {entry["name"]: entry for entry in before.get("listeners") or ()}
    listeners = [
        _listener_status(obj, server, pending, previous.get(server.listener.spec["name"]), now)
        for server in servers
    ]
    return {
        **({"addresses": [{"type": "IPAddress", "value": address}]} if address else {}),
        "conditions": _conditions(obj, before, verdicts, now),
        "listeners": listeners,
    }


def _address(view: View, gateway: Json) -> tuple[str, Problem | None]:
    """Return a Gateway's address, and why requests to it do not reach nginx yet."""
    key = service_key(gateway)
    service, name = view.value(key), key.partition("/")[2]
    if service is not None and not is_owned_by(service, gateway):
        message = f'the Gateway needs the name of the existing Service "{name}"; rename one of them'
        return "", Problem("AddressNotAssigned", message)
    if service is None:
        return "", Problem("AddressNotAssigned", f'the Service "{name}" has not been created')
    address, requested = load_balancer_ip(service), service["spec"].get("loadBalancerIP")
    if requested and address != requested:
        message = f"{requested} must be a free address in {LOAD_BALANCER_POOL}"
        return address, Problem("AddressNotUsable", message)
    if not address:
        return "", Problem("AddressNotAssigned", f'the Service "{name}" has no address')
    if not any(endpoint.is_ready for endpoint in endpoints_in(slices_of(view, name))):
        return address, Problem("Pending", f"nginx is not ready: kubectl get pods -n {NAMESPACE}")
    return address, None


def _listener_status(
    obj: Object, server: Server, pending: Problem | None, before: Json | None, now: float
) -> JsonDict:
    listener = server.listener
    takes_routes, unresolved = route_kinds(listener)
    if isinstance(server.certificate, Problem):
        unresolved = server.certificate
    if pending is not None:
        pending = Problem("Pending", pending.message)
    if not server.is_served:
        pending = Problem("Invalid", (listener.problem or unresolved or pending or ("", ""))[1])
    verdicts = _verdicts(Accepted=listener.problem, Programmed=pending, ResolvedRefs=unresolved)
    verdicts["Conflicted"] = False, Problem("NoConflicts", "")
    if listener.problem is not None and listener.problem.reason.endswith("Conflict"):
        verdicts["Conflicted"] = True, listener.problem
    return {
        "name": listener.spec["name"],
        "supportedKinds": [{"group": GATEWAY_GROUP, "kind": "HTTPRoute"}] if takes_routes else [],
        "attachedRoutes": len(server.routes),
        "conditions": _conditions(obj, before, verdicts, now),
    }


def _route_status(route: Route, now: float) -> JsonDict:
    """Return a route's status, in which the entries of other controllers stay."""
    status = route.obj.value.get("status") or {}
    before = status.get("parents") or ()
    parents = [entry for entry in before if entry.get("controllerName") != CONTROLLER_NAME]
    own = [entry for entry in before if entry.get("controllerName") == CONTROLLER_NAME]
    faults = "; ".join(rule.fault for rule in route.rules if rule.fault)
    for reference, problem in route.parents:
        verdicts = _verdicts(Accepted=problem, ResolvedRefs=route.unresolved)
        if faults and problem is None:
            message = f"Dropped Rule {faults}"
            verdicts["PartiallyInvalid"] = True, Problem("UnsupportedValue", message)
        previous = next((entry for entry in own if entry["parentRef"] == reference), None)
        conditions = _conditions(route.obj, previous, verdicts, now)
        parents.append(
            {"parentRef": reference, "controllerName": CONTROLLER_NAME, "conditions": conditions}
        )
    is_reordered = len(parents) == len(before) and all(entry in before for entry in parents)
    return {**status, "parents": before if is_reordered else parents}
