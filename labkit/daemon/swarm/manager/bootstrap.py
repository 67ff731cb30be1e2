"""The initial objects of a swarm, from the body of `POST /swarm/init`."""

from __future__ import annotations

import ipaddress
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.network.address_ranges import OVERLAY_POOL
from labkit.base.types import Json
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.api.clusters import complete_swarm_spec
from labkit.cluster.swarm.objects import EMPTY, Cluster, Node, key_of
from labkit.cluster.swarm.overlays import create_network, subnet_from_pools
from labkit.cluster.swarm.tasks import object_id
from labkit.host.network.machine_routes import machine_routes

_SUBNET_SIZE = 24
_DATA_PORT = 4789
_AVAILABILITIES = ("active", "pause", "drain")


def validate_init_request(request: Json) -> dict[str, Any]:
    """Return the settings of an init request, with defaults. Raises InvalidParameter."""
    size = request.get("SubnetSize") or _SUBNET_SIZE
    # Docker's limit: an overlay needs four addresses for itself, which is all of a /30.
    if type(size) is not int or not 1 <= size <= 29:
        raise InvalidParameter("invalid subnet size: it must be less than 29 and greater than 0")
    pools = request.get("DefaultAddrPool") or [str(OVERLAY_POOL)]
    for pool in pools:
        _check_pool(pool, size)
    port = request.get("DataPathPort") or _DATA_PORT
    # Docker allows only IANA's range of registered ports.
    if type(port) is not int or not 1024 <= port <= 49151:
        raise InvalidParameter(
            f"invalid default data path port {port}: a valid port number ranges from 1024 to 49151"
        )
    availability = request.get("Availability") or "active"
    if availability not in _AVAILABILITIES:
        raise InvalidParameter(f'invalid Availability: "{availability}"')
    spec = dict(request.get("Spec") or EMPTY)
    if request.get("AutoLockManagers"):
        spec["EncryptionConfig"] = {"AutoLockManagers": True}
    return {
        "spec": complete_swarm_spec(spec),
        "address_pool": pools,
        "subnet_size": size,
        "data_path_port": port,
        "availability": availability,
    }


def _check_pool(pool: Any, size: int) -> None:
    try:
        network = ipaddress.IPv4Network(pool)
    except (ValueError, TypeError):
        raise InvalidParameter(
            f"invalid default address pool {pool!r}", hint="for example 10.20.0.0/16"
        ) from None
    if network.prefixlen > size:
        raise InvalidParameter(
            f"invalid default address pool {pool}: no subnet of /{size} fits into it",
            hint="choose a larger pool or --default-addr-pool-mask-length",
        )


def first_objects(options: Json, trust: Json, now: float) -> list[Write]:
    """Return the writes that create the cluster, its first node and the ingress network.

    `trust` comes from `new_root`.
    """
    settings = options["begin"]
    cluster = Cluster(
        id=options["cluster_id"],
        spec=settings["spec"],
        address_pool=tuple(settings["address_pool"]),
        subnet_size=settings["subnet_size"],
        data_path_port=settings["data_path_port"],
        created_at=now,
        updated_at=now,
        **trust,
    )
    node = Node(
        id=options["node_id"],
        spec={"Role": "manager", "Availability": settings["availability"]},
        description=options["description"],
        state="ready",
        address=options["address"],
        manager_address=options["manager_address"],
        role="manager",
        member=1,
        created_at=now,
        updated_at=now,
    )
    pool = ipaddress.IPv4Network(cluster.address_pool[0])
    mesh = subnet_from_pools([pool], max(cluster.subnet_size, pool.prefixlen), (), machine_routes())
    body = {
        "Name": "ingress",
        "Driver": "overlay",
        "Ingress": True,
        "IPAM": {"Config": [{"Subnet": str(mesh)}]},
    }
    return [
        Write(key_of(cluster), cluster, NEW),
        Write(key_of(node), node, NEW),
        *create_network(View(), object_id("ingress", cluster.id), body, now),
    ]
