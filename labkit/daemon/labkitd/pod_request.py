"""The route of a view's request in the Kubernetes cluster, which the client has planned."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from ipaddress import IPv4Address
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.admission.services import SERVICE_CIDR
from labkit.daemon.kube.controlplane.kubelet_endpoints import CLUSTER_CIDR
from labkit.daemon.labkitd.view_request import Route, Sender
from labkit.host.network.overlay.underlay import SUBNET

if TYPE_CHECKING:
    from labkit.host.engine.networks.captures import Captures


def read_route(body: Json, hosts: Mapping[str, Captures], lab_host: str) -> Route:
    """Return the route of a request body. Raises InvalidParameter or NotFound."""
    keys = "node", "source", "address", "protocol", "host", "path", "note"
    node, source, address, protocol, host, path, note = (str(body.get(key) or "") for key in keys)
    port, sender = body.get("port"), Sender(node or lab_host)
    if not isinstance(port, int) or not 0 < port < 65536 or protocol not in ("tcp", "udp"):
        raise InvalidParameter("a request needs a port from 1 to 65535, and tcp or udp")
    if not re.fullmatch(r"[!-~]*", host + path):
        raise InvalidParameter("a request's host and path must be printable ASCII, without spaces")
    is_routed = sender.node != lab_host
    if not _is_in_lab(address, is_routed=is_routed):
        raise InvalidParameter(f"'{address}' is not the address of a node, a Service or a Pod")
    if source:
        pod = hosts[node].pods().get(source) if node in hosts else None
        if pod is None:
            raise NotFound(f"no Pod has the address {source} on node {node}", hint="try again")
        sender = Sender(node, pod.name)
    return Route(
        sender,
        protocol,
        address,
        port,
        note=note,
        host=host,
        path=path or "/",
        is_routed=is_routed,
        uses_tls=protocol == "tcp" and bool(body.get("tls")),
    )


def _is_in_lab(address: str, *, is_routed: bool) -> bool:
    networks = (SERVICE_CIDR, CLUSTER_CIDR) if is_routed else (SUBNET,)
    with contextlib.suppress(ValueError):
        return any(IPv4Address(address) in network for network in networks)
    return False
