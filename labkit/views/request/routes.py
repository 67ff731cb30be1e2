"""The Gateway and the HTTPRoutes behind a captured request."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.endpoint_slices import endpoints_in
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.types import Json


def gateways_at(services: Sequence[Json], slices: Mapping[str, Sequence[Json]]) -> dict[str, str]:
    """Return the `namespace/name` of each Gateway, by the `address:port` of its proxy."""
    gateways = {}
    for metadata in (service["metadata"] for service in services):
        if name := (metadata.get("labels") or {}).get(GATEWAY_NAME_LABEL):
            namespace = metadata["namespace"]
            for endpoint in endpoints_in(slices.get(f"{namespace}/{metadata['name']}", ())):
                for port in endpoint.ports:
                    gateways[f"{endpoint.address}:{port.get('port')}"] = f"{namespace}/{name}"
    return gateways


def routes_between(
    gateway: str, address: str, routes: Sequence[Json], slices: Mapping[str, Sequence[Json]]
) -> list[tuple[str, str]]:
    """Return each accepted HTTPRoute that leads from a Gateway to an address, with its Service.

    A capture keeps no headers, so it cannot tell which of several routes matched.
    """
    pairs = []
    for route in routes:
        namespace = route["metadata"]["namespace"]
        if not any(
            _full_name(parent["parentRef"], namespace) == gateway
            and is_condition_true(parent, "Accepted")
            for parent in (route.get("status") or {}).get("parents") or ()
        ):
            continue
        for rule in route["spec"].get("rules") or ():
            for backend in rule.get("backendRefs") or ():
                service = _full_name(backend, namespace)
                endpoints = endpoints_in(slices.get(service, ()))
                if any(endpoint.address == address for endpoint in endpoints):
                    pairs.append((route["metadata"]["name"], service))
    return list(dict.fromkeys(pairs))


def _full_name(reference: Json, namespace: str) -> str:
    return f"{reference.get('namespace') or namespace}/{reference['name']}"
