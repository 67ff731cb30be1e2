"""The Endpoints controller, which keeps the deprecated Endpoints API filled for older clients.

Traffic follows EndpointSlices: see endpoint_slices.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar

from labkit.base.kubeapi.pods import is_terminating
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.service_pods import (
    endpoint_identity,
    endpoint_labels,
    endpoint_ports,
    has_managed_endpoints,
    is_ready_endpoint,
    selected_pods,
    services_affected_by,
)

_MANAGED = {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}


class EndpointsController:
    """The controller that writes the Endpoints of each Service with a selector.

    A key is that of a Service. After the Service's deletion it ends in the uid of its Endpoints,
    because Endpoints that a user writes before their Service must stay.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        kind, _, name = update.key.partition("/")
        if kind == "services" and update.now is None and (left := view.value(f"endpoints/{name}")):
            return (f"{update.key}/{left['metadata']['uid']}",)
        if kind in ("services", "endpoints"):
            return (f"services/{name}",)
        return services_affected_by(view, update) if kind == "pods" else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        if not key:
            return Outcome()
        _, namespace, name, *orphan_uid = key.split("/")
        service = view.value(f"services/{namespace}/{name}")
        endpoints_key = f"endpoints/{namespace}/{name}"
        current = view.get(endpoints_key)
        if service is None and current is not None:
            metadata = current.value["metadata"]
            is_managed = _MANAGED.items() <= (metadata.get("labels") or {}).items()
            if is_managed or metadata["uid"] in orphan_uid:
                return Outcome([Write(current.key, None, current.revision)])
        if service is None or not has_managed_endpoints(service):
            return Outcome()
        before = current.value if current is not None else {"metadata": {}}
        value = {
            **before,
            "metadata": {**before["metadata"], "labels": endpoint_labels(service) | _MANAGED},
            "subsets": _subsets(service, selected_pods(view, service)),
        }
        revision = current.revision if current is not None else NEW
        return Outcome([Write(endpoints_key, value, revision)] if value != before else [])


def _subsets(service: Json, pods: Sequence[Json]) -> list[JsonDict]:
    """Group pods into subsets by their port numbers. Only slices list terminating pods."""
    subsets: dict[str, JsonDict] = {}
    for pod in pods:
        if is_terminating(pod) and not service["spec"].get("publishNotReadyAddresses"):
            continue
        ports = [
            {name: value for name, value in port.items() if value}
            for port in endpoint_ports(service, pod)
        ]
        if not ports and service["spec"].get("ports"):  # no targetPort names a port of this pod
            continue
        field = "addresses" if is_ready_endpoint(service, pod) else "notReadyAddresses"
        address = {"ip": pod["status"]["podIP"], **endpoint_identity(service, pod)}
        subsets.setdefault(repr(ports), {"ports": ports}).setdefault(field, []).append(address)
    return list(subsets.values())
