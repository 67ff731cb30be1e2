"""The Endpoints and EndpointSlice of the `kubernetes` Service.

The API servers write these objects themselves, as kube-apiserver's endpoint reconciler does.
"""

from __future__ import annotations

from collections.abc import Iterable

from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW

API_PORT = 6443
SKIP_MIRROR_LABEL = "endpointslice.kubernetes.io/skip-mirror"
"""The label that excludes an Endpoints object from EndpointSlice mirroring."""
_PORT = {"name": "https", "port": API_PORT, "protocol": "TCP"}


def reconcile_api_endpoints(view: View, addresses: Iterable[str]) -> list[Write]:
    """Return the writes that make the `kubernetes` Service point to exactly these API servers."""
    ips = sorted(set(addresses))
    endpoints = {
        "metadata": {"labels": {SKIP_MIRROR_LABEL: "true"}},
        "subsets": [{"addresses": [{"ip": ip} for ip in ips], "ports": [_PORT]}],
    }
    endpoint_slice = {
        "metadata": {"labels": {"kubernetes.io/service-name": "kubernetes"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [ip], "conditions": {"ready": True}} for ip in ips],
        "ports": [_PORT],
    }
    if not ips:
        endpoints["subsets"] = []
    writes = []
    for key, desired in (
        ("endpoints/default/kubernetes", endpoints),
        ("endpointslices.discovery.k8s.io/default/kubernetes", endpoint_slice),
    ):
        current = view.get(key)
        if current is None:
            writes.append(Write(key, desired, NEW))
        elif any(
            current.value.get(name) != desired[name] for name in desired if name != "metadata"
        ):
            writes.append(
                Write(
                    key,
                    {**current.value, **desired, "metadata": current.value["metadata"]},
                    current.revision,
                )
            )
    return writes
