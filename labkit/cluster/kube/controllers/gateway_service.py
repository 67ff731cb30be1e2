"""The LoadBalancer Service of a Gateway, `NAME-nginx` in the Gateway's namespace.

A selector cannot reach nginx in another namespace, so the controller writes the EndpointSlice too.
"""

from __future__ import annotations

import re

from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.kubeapi.metadata import is_owned_by
from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.controllers.endpoint_slices import SliceEntry, slice_writes
from labkit.cluster.kube.controllers.owners import controller_reference, text_hash
from labkit.cluster.kube.gateway.listeners import Gateway
from labkit.cluster.kube.ingress.manifests import SERVICE
from labkit.cluster.kube.service_pods import slices_of

_MANAGER = "gateway-controller.labkit.io"


def service_key(gateway: Json) -> str:
    """Return the key of a Gateway's Service. Few names are not also valid for a Service."""
    name = gateway["metadata"]["name"]
    if not re.fullmatch(r"[a-z][-a-z0-9]{0,56}", name):
        name = f"gateway-{text_hash(name)}"
    return f"services/{gateway['metadata']['namespace']}/{name}-nginx"


def nginx_endpoints(view: View) -> list[Json]:
    """Return the endpoints of nginx's pods, as its own Service lists them."""
    slices = slices_of(view, SERVICE.partition("/")[2])
    return [endpoint for value in slices for endpoint in value.get("endpoints") or ()]


def service_writes(view: View, obj: Object, gateway: Gateway | None) -> list[Write]:
    """Return the writes for the Service of the Gateway `obj`; `gateway` is None if it is not ours.

    A Service of that name which the user created is left alone.
    """
    key = service_key(obj.value)
    current = view.get(key)
    if current is not None and not is_owned_by(current.value, obj.value):
        return []
    listeners = gateway.listeners if gateway is not None else ()
    targets = {item.spec["port"]: item.nginx_port for item in listeners if item.nginx_port}
    if not targets:
        return [Write(key, None, current.revision)] if current is not None else []
    ports = [
        {"name": f"port-{port}", "port": port, "protocol": "TCP", "targetPort": target}
        for port, target in sorted(targets.items())
    ]
    address = (obj.value["spec"].get("addresses") or [{}])[0].get("value")
    desired = {"ports": ports, **({"loadBalancerIP": address} if address else {})}
    if current is None:
        if "deletionTimestamp" in obj.value["metadata"]:
            return []
        metadata = {
            "labels": {GATEWAY_NAME_LABEL: obj.value["metadata"]["name"][:63].rstrip("-.")},
            "ownerReferences": [controller_reference(obj.value)],
        }
        spec = {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False, **desired}
        return [Write(key, {"metadata": metadata, "spec": spec}, NEW)]
    spec = {k: v for k, v in current.value["spec"].items() if k != "loadBalancerIP"} | desired
    slice_ports = [
        {"name": port["name"], "port": port["targetPort"], "protocol": "TCP"} for port in ports
    ]
    entries = [SliceEntry(dict(endpoint), slice_ports) for endpoint in nginx_endpoints(view)]
    writes = slice_writes(view, current, _MANAGER, {}, entries)
    if spec != current.value["spec"]:
        writes.append(Write(key, {**current.value, "spec": spec}, current.revision))
    return writes
