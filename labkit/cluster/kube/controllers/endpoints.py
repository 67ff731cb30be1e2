"""The Endpoints and EndpointSlice controllers, which list a Service's pods and their readiness."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.endpoint_reconciler import SKIP_MIRROR_LABEL
from labkit.cluster.kube.controllers.owners import controller_reference, namespace_of
from labkit.cluster.kube.pods import has_ended, is_ready, is_terminating

__all__ = ["EndpointsController"]


_SERVICE = "kubernetes.io/service-name"
_MANAGER = "endpointslice.kubernetes.io/managed-by"
_CONTROLLER = "endpointslice-controller"
_MIRROR = "endpointslicemirroring-controller.k8s.io"


class EndpointsController:
    """The controller that reconciles each Service. Without a selector, users write the
    Endpoints.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith("services/"):
            return (update.key,)
        if update.key.startswith("endpoints/"):
            return (f"services/{update.key.partition('/')[2]}",)
        if not update.key.startswith("pods/"):
            return ()
        prefix = f"services/{namespace_of(update.key)}/"
        services = [
            service
            for service in view.every("services", prefix)
            if service.value["spec"].get("selector")
        ]
        if not services:
            return ()
        before, after = (
            _endpoint_inputs(pod.value) if pod is not None else None
            for pod in (update.before, update.now)
        )
        if before == after:
            return ()
        labels = [
            pod.value["metadata"].get("labels") or {}
            for pod in (update.before, update.now)
            if pod is not None
        ]
        return [
            service.key
            for service in services
            if any(_selects(service.value, pod_labels) for pod_labels in labels)
        ]

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        if not key:
            return Outcome()
        namespace, name = key.split("/")[1:]
        endpoints_key, slice_key = (
            f"endpoints/{namespace}/{name}",
            f"endpointslices.discovery.k8s.io/{namespace}/{name}",
        )
        service = view.get(key)
        if service is None:
            leftovers = [view.get(endpoints_key), _generated_slice(view, slice_key)]
            return Outcome([Write(obj.key, None, obj.revision) for obj in leftovers if obj])
        if not service.value["spec"].get("selector"):
            return Outcome(_mirror(view, service, endpoints_key, slice_key))
        pods = [
            pod.value
            for pod in view.every("pods", f"pods/{namespace}/")
            if _selects(service.value, pod.value["metadata"].get("labels") or {})
            and (pod.value.get("status") or {}).get("podIP")
            and not has_ended(pod.value)
        ]
        labels = {**(service.value["metadata"].get("labels") or {})}
        desired = {"metadata": {"labels": labels}, "subsets": _subsets(service.value, pods)}
        return Outcome(
            [
                *_create_or_update(view, endpoints_key, desired),
                *_create_or_update(view, slice_key, _slice(service, pods, labels)),
            ]
        )


def _generated_slice(view: View, key: str) -> Object | None:
    """Return the EndpointSlice under a key, unless a user wrote it."""
    obj = view.get(key)
    labels = (obj.value["metadata"].get("labels") or {}) if obj is not None else {}
    return obj if labels.get(_MANAGER) in (_CONTROLLER, _MIRROR) else None


def _mirror(view: View, service: Object, endpoints_key: str, slice_key: str) -> list[Write]:
    """Mirror user-written Endpoints to an EndpointSlice, because some clients read only slices."""
    current_slice, endpoints = _generated_slice(view, slice_key), view.get(endpoints_key)
    if endpoints is not None and SKIP_MIRROR_LABEL in (
        endpoints.value["metadata"].get("labels") or {}
    ):
        return []
    if endpoints is None or not endpoints.value.get("subsets"):
        return (
            [Write(current_slice.key, None, current_slice.revision)]
            if current_slice is not None
            else []
        )
    labels = {**(endpoints.value["metadata"].get("labels") or {})}
    labels |= {_SERVICE: service.value["metadata"]["name"], _MANAGER: _MIRROR}
    subset = endpoints.value["subsets"][0]
    address_fields = (("addresses", True), ("notReadyAddresses", False))
    desired = {
        "metadata": {
            "labels": labels,
            "ownerReferences": [controller_reference(service.value)],
        },
        "addressType": "IPv4",
        "endpoints": [
            {
                "addresses": [address["ip"]],
                "conditions": {"ready": is_ready_},
                **{name: address[name] for name in ("hostname", "nodeName") if name in address},
            }
            for field, is_ready_ in address_fields
            for address in subset.get(field) or ()
        ],
        "ports": [{"name": "", "protocol": "TCP", **port} for port in subset.get("ports") or ()],
    }
    return _create_or_update(view, slice_key, desired)


def _endpoint_inputs(pod: Json) -> Any:
    """Return the fields of a pod that affect a Service's endpoints."""
    metadata = pod["metadata"]
    address = (pod.get("status") or {}).get("podIP")
    return metadata.get("labels"), address, is_ready(pod), is_terminating(pod), has_ended(pod)


def _selects(service: Json, labels: Json) -> bool:
    selector = service["spec"].get("selector") or {}
    return bool(selector) and selector.items() <= labels.items()


def _create_or_update(view: View, key: str, desired: Json) -> list[Write]:
    current = view.get(key)
    if current is None:
        return [Write(key, desired, NEW)]
    value = {
        **current.value,
        **{name: field_value for name, field_value in desired.items() if name != "metadata"},
    }
    value["metadata"] = {**current.value["metadata"], **desired["metadata"]}
    return [Write(key, value, current.revision)] if value != current.value else []


def _is_ready_endpoint(service: Json, pod: Json) -> bool:
    return bool(service["spec"].get("publishNotReadyAddresses")) or (
        is_ready(pod) and not is_terminating(pod)
    )


def _target_port(pod: Json, port: Json) -> int | None:
    """Resolve `targetPort`, which may be the name of a container port, to a number."""
    target = port.get("targetPort", port["port"])
    if isinstance(target, int) or str(target).isdecimal():
        return int(target)
    return next(
        (
            int(declared["containerPort"])
            for container in pod["spec"]["containers"]
            for declared in container.get("ports") or ()
            if declared.get("name") == target
        ),
        None,
    )


def _ports(service: Json, pod: Json) -> tuple[tuple[str, int, str], ...]:
    return tuple(
        (str(port.get("name") or ""), number, str(port.get("protocol") or "TCP"))
        for port in service["spec"].get("ports") or ()
        if (number := _target_port(pod, port)) is not None
    )


def _target_ref(pod: Json) -> Json:
    metadata = pod["metadata"]
    fields = ("name", "namespace", "uid")
    return {"kind": "Pod", **{name: metadata[name] for name in fields}}


def _hostname(service: Json, pod: Json) -> str:
    """Return a pod's DNS hostname if its subdomain is the Service's name, or ""."""
    if pod["spec"].get("subdomain") != service["metadata"]["name"]:
        return ""
    return str(pod["spec"].get("hostname") or "")


def _subsets(service: Json, pods: Sequence[Json]) -> list[Json]:
    """Group pods into subsets by their port numbers. Only slices list terminating pods."""
    groups: dict[Any, dict[str, list[Json]]] = {}
    for pod in pods:
        if is_terminating(pod) and not service["spec"].get("publishNotReadyAddresses"):
            continue
        ports = _ports(service, pod)
        if not ports and service["spec"].get("ports"):  # no targetPort names a port of this pod
            continue
        group = groups.setdefault(ports, {"addresses": [], "notReadyAddresses": []})
        address = {"ip": pod["status"]["podIP"], "nodeName": pod["spec"].get("nodeName")}
        if hostname := _hostname(service, pod):
            address["hostname"] = hostname
        group["addresses" if _is_ready_endpoint(service, pod) else "notReadyAddresses"].append(
            {**address, "targetRef": _target_ref(pod)}
        )
    return [
        {
            **{name: addresses for name, addresses in group.items() if addresses},
            "ports": [
                {**({"name": name} if name else {}), "port": number, "protocol": protocol}
                for name, number, protocol in ports
            ],
        }
        for ports, group in groups.items()
    ]


def _slice(service: Object, pods: Sequence[Json], labels: Json) -> dict[str, Any]:
    metadata = service.value["metadata"]
    ports = _ports(service.value, pods[0]) if pods else ()
    return {
        "metadata": {
            "labels": {**labels, _SERVICE: metadata["name"], _MANAGER: _CONTROLLER},
            "ownerReferences": [controller_reference(service.value)],
        },
        "addressType": "IPv4",
        "endpoints": [
            {
                "addresses": [pod["status"]["podIP"]],
                "conditions": {
                    "ready": _is_ready_endpoint(service.value, pod),
                    "serving": is_ready(pod),
                    "terminating": is_terminating(pod),
                },
                **({"hostname": hostname} if (hostname := _hostname(service.value, pod)) else {}),
                "nodeName": pod["spec"].get("nodeName"),
                "targetRef": _target_ref(pod),
            }
            for pod in pods
        ],
        "ports": [
            {"name": name, "port": number, "protocol": protocol} for name, number, protocol in ports
        ],
    }
