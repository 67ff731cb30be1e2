"""The pods and EndpointSlices behind a Service."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from labkit.base.kubeapi.endpoint_slices import SLICES, service_of
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import has_ended, is_ready, is_ready_for_traffic, is_terminating
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, Update, View

_HEADLESS_LABEL = "service.kubernetes.io/headless"


def slice_objects_of(view: View, service: str) -> list[Object]:
    """Return the EndpointSlices of the Service `namespace/name`, whoever wrote them."""
    # Views without controllers need the index too: those of kubelets and of other API servers.
    view.index(SLICES, "service", lambda endpoint_slice: (service_of(endpoint_slice),))
    return view.by(SLICES, "service", service)


def slices_of(view: View, service: str) -> list[Json]:
    """Return the values of the EndpointSlices of the Service `namespace/name`."""
    return [obj.value for obj in slice_objects_of(view, service)]


def has_managed_endpoints(service: Json) -> bool:
    """Return whether controllers write a Service's endpoints, and not its user."""
    return bool(service["spec"].get("selector")) and service["spec"].get("type") != "ExternalName"


def services_affected_by(view: View, update: Update) -> list[str]:
    """Return the keys of the Services whose endpoints change with this update of a pod."""
    services = list(view.every("services", f"services/{update.key.split('/')[1]}/"))
    pods = [pod.value for pod in (update.before, update.now) if pod is not None]
    if not services or (len(pods) == 2 and _endpoint_inputs(pods[0]) == _endpoint_inputs(pods[1])):
        return []
    return [
        service.key for service in services if any(_selects(service.value, pod) for pod in pods)
    ]


def _endpoint_inputs(pod: Json) -> Any:
    metadata, address = pod["metadata"], (pod.get("status") or {}).get("podIP")
    state = is_ready(pod), is_terminating(pod), has_ended(pod)
    return metadata.get("uid"), metadata.get("labels"), address, state


def _selects(service: Json, pod: Json) -> bool:
    selector = service["spec"].get("selector") or {}
    return bool(selector) and selector.items() <= labels_of(pod).items()


def selected_pods(view: View, service: Json) -> list[Json]:
    """Return the pods that a Service selects, if they have an address and have not ended."""
    return [
        pod.value
        for pod in view.every("pods", f"pods/{service['metadata']['namespace']}/")
        if _selects(service, pod.value)
        and (pod.value.get("status") or {}).get("podIP")
        and not has_ended(pod.value)
    ]


def is_ready_endpoint(service: Json, pod: Json) -> bool:
    """Return whether a Service sends new connections to a pod."""
    if service["spec"].get("publishNotReadyAddresses"):
        return True
    return is_ready_for_traffic(pod)


def endpoint_labels(service: Json) -> dict[str, str]:
    """Return the labels that Endpoints and EndpointSlices inherit from their Service."""
    labels = dict(labels_of(service))
    labels.pop(_HEADLESS_LABEL, None)
    return {**labels, _HEADLESS_LABEL: ""} if service["spec"].get("clusterIP") == "None" else labels


def endpoint_identity(service: Json, pod: Json) -> JsonDict:
    """Return the fields that name a pod in both Endpoints and EndpointSlices."""
    metadata, spec = pod["metadata"], pod["spec"]
    is_subdomain = spec.get("subdomain") == service["metadata"]["name"]
    fields = {
        "hostname": spec.get("hostname") if is_subdomain else None,
        "nodeName": spec.get("nodeName"),
        "targetRef": {
            "kind": "Pod",
            **{key: metadata[key] for key in ("name", "namespace", "uid")},
        },
    }
    return {name: value for name, value in fields.items() if value}


def endpoint_ports(service: Json, pod: Json) -> Iterator[JsonDict]:
    """Yield a Service's ports with this pod's numbers, except those whose name the pod lacks."""
    for port in service["spec"].get("ports") or ():
        protocol = port.get("protocol") or "TCP"
        if number := _target_port(pod, port.get("targetPort", port["port"]), protocol):
            application = {"appProtocol": port["appProtocol"]} if port.get("appProtocol") else {}
            yield {
                "name": port.get("name") or "",
                "port": number,
                "protocol": protocol,
            } | application


def _target_port(pod: Json, target: int | str, protocol: str) -> int | None:
    """Resolve `targetPort`, which may name a port of a container or of a sidecar, to a number."""
    if str(target).isdecimal():
        return int(target)
    init_containers = pod["spec"].get("initContainers") or ()
    sidecars = [init for init in init_containers if init.get("restartPolicy") == "Always"]
    for container in (*pod["spec"]["containers"], *sidecars):
        for port in container.get("ports") or ():
            if port.get("name") == target and (port.get("protocol") or "TCP") == protocol:
                return int(port["containerPort"])
    return None
