"""Overlay networks: allocation of subnets, VNIs and addresses.

Network names, VNIs and addresses are reserved with claims; an address belongs to a task, a node or
a service. A node has an address on each overlay that its tasks use, and a service has a virtual IP
unless its endpoint mode is dnsrr.
"""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from labkit.base.errors import Conflict, Forbidden, Unsupported
from labkit.base.network.address_ranges import OVERLAY_POOL, RESERVED, least_routed
from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.errors import invalid, missing, precondition, present
from labkit.cluster.swarm.names import check_name
from labkit.cluster.swarm.objects import EMPTY, Claim, Network, Service, Task, TaskStatus, key_of
from labkit.cluster.swarm.ports import is_ingress
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import cluster_of

PREDEFINED = {"host": "host", "bridge": "bridge"}
"""The drivers of the networks that every node has, by name, which also serves as their ID."""
VXLAN_PORT = 4789
_LOCAL_DRIVERS = ("bridge", "ipvlan", "macvlan")
_FIRST_VNI = 4097
MTU = 1450
"""The MTU left by VXLAN in an Ethernet frame."""
MTU_OPTION = "com.docker.network.driver.mtu"

Address = ipaddress.IPv4Address


# -- networks ------------------------------------------------------------------------------------


def create_network(
    view: View,
    identifier: str,
    body: Json,
    now: float,
    secret: str = "",
    routes: Sequence[ipaddress.IPv4Network] = (),
) -> list[Write]:
    """Return the writes that create an overlay with a unique subnet and VNI, encrypted if `secret`
    is set. A subnet from the pool avoids the machine's `routes`.
    """
    name = str(body.get("Name") or "")
    check_name(name)
    owner = f"networks/{identifier}"
    named = Claim(f"network:{name}", owner)
    if view.get(key_of(named)) is not None:
        raise Conflict(f"network with name {name} already exists")
    if name in PREDEFINED:
        raise Forbidden(f"{name} is a pre-defined network and cannot be created")
    if (body.get("Driver") or "overlay") != "overlay":
        _check_local(body)
        local = Network(id=identifier, spec=body, created_at=now, updated_at=now)
        return [Write(key_of(record), record, NEW) for record in (local, named)]
    _check_overlay(view, name, body, is_encrypted=bool(secret))
    others: list[Network] = [
        stored.value for stored in view.every("networks") if stored.value.is_overlay
    ]
    ipam = _allocate_subnet(view, body, others, routes)
    numbers = {other.vni for other in others}
    vni = next(number for number in range(_FIRST_VNI, 1 << 24) if number not in numbers)
    network = Network(
        id=identifier,
        spec=body,
        ipam=ipam,
        vni=vni,
        secret=secret,
        created_at=now,
        updated_at=now,
    )
    number = Claim(f"vni:{vni}", owner)
    return [Write(key_of(record), record, NEW) for record in (network, named, number)]


def _check_overlay(view: View, name: str, body: Json, *, is_encrypted: bool) -> None:
    if (body.get("ConfigFrom") or EMPTY).get("Network"):
        raise invalid("an overlay's addresses come from the managers, not from --config-from")
    cluster = cluster_of(view)
    if is_encrypted and cluster is not None and cluster.data_path_port != VXLAN_PORT:
        raise Unsupported(
            f"cannot encrypt network {name}: the lab encrypts only traffic to port {VXLAN_PORT}",
            hint="initialize the swarm without --data-path-port",
        )
    mtu = (body.get("Options") or EMPTY).get(MTU_OPTION)
    if mtu is not None and not str(mtu).isdecimal():
        raise invalid(f"invalid {MTU_OPTION}: {mtu!r} is not a number of bytes")
    mesh = ingress_network(view) if body.get("Ingress") else None
    if mesh is not None:
        raise present("ingress network", mesh.id)


def _allocate_subnet(
    view: View, body: Json, others: list[Network], routes: Sequence[ipaddress.IPv4Network]
) -> dict[str, str]:
    """Return a new overlay's subnet and gateway: those that `body` requests, or free ones."""
    taken = [ipaddress.IPv4Network(other.ipam["Subnet"]) for other in others]
    config = ((body.get("IPAM") or EMPTY).get("Config") or [EMPTY])[0]
    if config.get("Subnet"):
        subnet = _requested_subnet(config, taken, others)
    else:
        subnet = _free_subnet(view, taken, routes)
    try:
        gateway = ipaddress.IPv4Address(config.get("Gateway") or next(subnet.hosts()))
    except ValueError as error:
        raise invalid(f"invalid gateway: {error}") from None
    return {"Subnet": str(subnet), "Gateway": str(gateway)}


def _check_local(body: Json) -> None:
    if body["Driver"] not in _LOCAL_DRIVERS:
        raise missing("plugin", f'"{body["Driver"]}"')
    if body.get("Ingress") or body.get("Attachable"):
        raise Unsupported(
            f"a {body['Driver']} network of scope swarm is for services only",
            hint="use -d overlay, or leave out --scope",
        )


def _requested_subnet(
    config: Json, taken: Iterable[ipaddress.IPv4Network], others: list[Network]
) -> ipaddress.IPv4Network:
    try:
        subnet = ipaddress.IPv4Network(str(config["Subnet"]), strict=False)
    except ValueError as error:
        raise invalid(f"invalid CIDR address: {error}") from None
    for other, other_subnet in zip(others, taken, strict=True):
        if subnet.overlaps(other_subnet):
            raise invalid(f"{subnet} overlaps {other_subnet} of network {other.spec['Name']}")
    return subnet


def _free_subnet(
    view: View, taken: list[ipaddress.IPv4Network], routes: Sequence[ipaddress.IPv4Network]
) -> ipaddress.IPv4Network:
    cluster = cluster_of(view)
    pools, size = [OVERLAY_POOL], 24
    if cluster:
        pools, size = list(map(ipaddress.IPv4Network, cluster.address_pool)), cluster.subnet_size
    # The first subnet of Docker's pool is reserved for the routing mesh.
    firsts = [next(pool.subnets(new_prefix=size)) for pool in pools]
    return subnet_from_pools(pools, size, [*firsts, *taken], routes)


def subnet_from_pools(
    pools: Sequence[ipaddress.IPv4Network],
    size: int,
    taken: Sequence[ipaddress.IPv4Network],
    routes: Sequence[ipaddress.IPv4Network],
) -> ipaddress.IPv4Network:
    """Return the first subnet that is not taken, if possible apart from `routes` and RESERVED.

    Docker ignores routes here. An overlay's bridge is in the lab host's own namespace, though,
    where it would hide a home network such as 10.0.0.0/24 from every container.
    """
    # A route that covers all pools decides nothing, and would make the search try every subnet.
    avoided = [other for other in (*RESERVED, *routes) if not all(map(other.supernet_of, pools))]
    subnets = (subnet for pool in pools for subnet in pool.subnets(new_prefix=size))
    free = (subnet for subnet in subnets if not any(map(subnet.overlaps, taken)))
    subnet = least_routed(free, avoided)
    if subnet is None:
        raise precondition("no subnet is left in the default address pool")
    return subnet


def remove_network(view: View, found: Object) -> list[Write]:
    """Return the writes that delete a network and its claims. Raises an error if it is in use."""
    network: Network = found.value
    for stored in view.every("services"):
        service: Service = stored.value
        if network.id in _targets(view, service.spec["TaskTemplate"], service.spec):
            raise precondition(f"network {network.id} is in use by service {service.id}")
    for service, _ in published(view) if network.spec.get("Ingress") else ():
        raise precondition(
            f"ingress network cannot be removed because service {service.id} depends on it"
        )
    for stored in view.every("tasks"):
        task: Task = stored.value
        # Tasks that are about to end, as those of a removed service, do not count.
        is_attached = any(item["Network"]["ID"] == network.id for item in task.networks)
        has_owner = not task.service_id or view.get(f"services/{task.service_id}") is not None
        if is_attached and has_owner and task.is_wanted:
            raise precondition(f"network {network.id} is in use by task {task.id}")
    claims = [
        claim
        for claim in view.every("claims")
        if claim.value.owner == found.key or claim.key.startswith(_prefix(network.id))
    ]
    return [Write(stored.key, None, stored.revision) for stored in (found, *claims)]


def network_id(view: View, reference: str) -> str:
    """Resolve a network name, ID or ID prefix to an ID. Raises NotFound."""
    if reference in PREDEFINED:
        return reference
    claim: Claim | None = view.value(f"claims/network:{reference}")
    if claim is not None:
        return claim.owner.partition("/")[2]
    matches = [stored.value.id for stored in view.every("networks", f"networks/{reference}")]
    if not reference or len(matches) != 1:
        raise missing("network", reference)
    return str(matches[0])


def _targets(view: View, template: Json, spec: Json = EMPTY) -> dict[str, Json]:
    """Return the network attachments of a task template, by network ID."""
    attachments = {}
    for item in template.get("Networks") or spec.get("Networks") or ():
        target = str(item.get("Target") or "")
        claim: Claim | None = view.value(f"claims/network:{target}")
        attachments[claim.owner.partition("/")[2] if claim is not None else target] = item
    return attachments


def _overlays_among(view: View, targets: dict[str, Json]) -> dict[str, Json]:
    return {
        identifier: item
        for identifier, item in targets.items()
        if (network := view.value(f"networks/{identifier}")) is not None and network.is_overlay
    }


def local_networks(view: View, task: Task) -> dict[str, Json]:
    """Return the body that creates each of a task's node-local networks, by ID."""
    bodies: dict[str, Json] = {}
    for identifier in _targets(view, task.spec):
        network: Network | None = view.value(f"networks/{identifier}")
        if identifier in PREDEFINED:
            bodies[identifier] = {}
        elif network is not None and not network.is_overlay:
            bodies[identifier] = network.spec
    return bodies


def task_networks(view: View, task: Task) -> dict[str, Json]:
    """Return the existing overlays of a task by ID, with the ingress network last."""
    service: Service | None = view.value(f"services/{task.service_id}")
    targets = _targets(view, task.spec, service.spec if service is not None else EMPTY)
    attachments = _overlays_among(view, targets)
    mesh = ingress_network(view)
    if mesh is not None and any(is_ingress(port) for port in task.endpoint.get("Ports") or ()):
        attachments[mesh.id] = EMPTY
    return attachments


def ingress_network(view: View) -> Network | None:
    """Return the ingress network of the routing mesh, or None."""
    networks = (stored.value for stored in view.every("networks"))
    return next((network for network in networks if network.spec.get("Ingress")), None)


# -- addresses -----------------------------------------------------------------------------------


def _prefix(network_id: str) -> str:
    return f"claims/address:{network_id}:"


class _AddressPool:
    """The address usage of one network during one reconcile."""

    def __init__(self, view: View, network: Network) -> None:
        prefix = _prefix(network.id)
        claims = {claim.key.removeprefix(prefix): claim.value.owner
                  for claim in view.every("claims", prefix)}  # fmt: skip
        self.taken = {*claims, network.ipam["Gateway"]}
        self.size = ipaddress.IPv4Network(network.ipam["Subnet"]).num_addresses - 2
        self.nodes = {owner for owner in claims.values() if owner.startswith("nodes/")}
        self.nodes_without = view.count("nodes") - len(self.nodes)
        self.homeless: Counter[str] = Counter()
        """Tasks whose node has no address here yet, by node."""
        for claimed in claims.values():
            task = view.value(claimed) if claimed.startswith("tasks/") else None
            if task is not None and f"nodes/{task.node_id}" not in self.nodes:
                self.homeless[f"nodes/{task.node_id}"] += 1

    @property
    def is_enough(self) -> bool:
        """Return whether enough addresses remain for the nodes of all tasks."""
        reserved = min(self.homeless.total(), self.nodes_without)
        return self.size - len(self.taken) >= reserved


class Addresses:
    """An allocator of overlay addresses, valid for one reconcile."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._pools: dict[str, _AddressPool] = {}

    def take(
        self, network: Network, owner: str, node: str = "", requested: str = ""
    ) -> Claim | None:
        """Claim the lowest free address; return None if all are taken or reserved for nodes.

        A task can run only if its node gets an address too: `node` is that node's key, or `nodes/`
        if the task is not scheduled yet. With `requested`, no other address is taken.
        """
        pool = self._pools.get(network.id)
        if pool is None:
            pool = self._pools[network.id] = _AddressPool(self._view, network)
        if owner.startswith("nodes/"):
            pool.nodes.add(owner)
            pool.nodes_without -= 1
            del pool.homeless[owner]
        elif node and node not in pool.nodes:
            pool.homeless[node] += 1
        for address in [requested] if requested else _hosts(network):
            if address not in pool.taken:
                pool.taken.add(address)
                if owner.startswith("nodes/") or pool.is_enough:
                    return Claim(f"address:{network.id}:{address}", owner)
                pool.taken.remove(address)
                break
        if node and node not in pool.nodes:
            pool.homeless[node] -= 1
        return None


def _hosts(network: Network) -> Iterator[str]:
    return map(str, ipaddress.IPv4Network(network.ipam["Subnet"]).hosts())


def _check_requested(network: Network, text: str) -> None:
    subnet = ipaddress.IPv4Network(network.ipam["Subnet"])
    try:
        address = Address(text)
    except ValueError:
        raise invalid(f"invalid IPv4 address: {text}") from None
    if not subnet.network_address < address < subnet.broadcast_address:
        raise invalid(
            f"address {text} is not a host address of network {network.spec['Name']} ({subnet})"
        )


def attach(
    view: View, task: Task, addresses: Addresses, requested: str = ""
) -> tuple[Task, list[Write], str]:
    """Return the task with its addresses, the claims for them, and an error if allocation
    failed.
    """
    attachments: list[Json] = []
    claims: list[Write] = []
    for identifier, item in task_networks(view, task).items():
        network: Network = view.value(f"networks/{identifier}")
        claim = addresses.take(network, key_of(task), f"nodes/{task.node_id}", requested)
        if claim is None and requested:
            return task, [], f"address {requested} is in use on network {network.spec['Name']}"
        if claim is None:
            return task, [], f"no address is left on network {network.spec['Name']}"
        size = network.ipam["Subnet"].partition("/")[2]
        address = claim.id.rpartition(":")[2]
        attachments.append(
            {
                "Network": {"ID": identifier, "Spec": {"Name": network.spec["Name"]}},
                "Addresses": [f"{address}/{size}"],
                "Aliases": list(item.get("Aliases") or ()),
            }
        )
        claims.append(Write(key_of(claim), claim, NEW))
    return replace(task, networks=tuple(attachments)), claims, ""


def attach_container(
    view: View,
    reference: str,
    node_id: str,
    name: str,
    identifier: str,
    now: float,
    address: str = "",
) -> tuple[Task, list[Write]]:
    """Attach a plain container to an overlay, through a task without a service that holds its
    `address`, or any free one.

    Raises NotFound, and Forbidden for a network that is for services only.
    """
    named: Claim | None = view.value(f"claims/network:{reference}")
    key = named.owner if named is not None else f"networks/{reference}"
    network: Network | None = view.value(key)
    if network is None:
        raise missing("network", reference)
    label = network.spec["Name"]
    if not network.spec.get("Attachable"):
        raise Forbidden(
            f"Could not attach to network {label}: rpc error: code = PermissionDenied desc = "
            f"network {label} not manually attachable",
            hint="docker network create -d overlay --attachable …",
        )
    if address:
        _check_requested(network, address)
    task = Task(
        id=identifier,
        service_id="",
        service_name=name,
        spec={"Networks": [{"Target": network.id}], "NetworkAttachmentSpec": {"ContainerID": name}},
        spec_version=0,
        node_id=node_id,
        status=TaskStatus(TaskState.RUNNING, now, "started"),
        created_at=now,
        updated_at=now,
    )
    task, claims, error = attach(view, task, Addresses(view), address)
    if error:
        raise precondition(error)
    return task, [*claims, Write(key_of(task), task, NEW)]


def node_addresses(view: View, addresses: Addresses) -> Iterator[Write]:
    """Yield address claims for the nodes that need an address on a network."""
    allocated = {
        (claim.value.id.split(":")[1], claim.value.owner)
        for claim in view.every("claims", "claims/address:")
    }
    mesh = ingress_network(view)
    if mesh is not None and published(view):
        for stored in view.every("nodes"):  # nodes without a task also publish the port
            if (mesh.id, stored.key) not in allocated:
                allocated.add((mesh.id, stored.key))
                claim = addresses.take(mesh, stored.key)
                if claim is not None:
                    yield Write(key_of(claim), claim, NEW)
    for stored in view.every("tasks"):
        task: Task = stored.value
        if not task.networks or not task.node_id or task.status.state.is_over:
            continue
        for item in task.networks:
            identifier, owner = item["Network"]["ID"], f"nodes/{task.node_id}"
            network = view.value(f"networks/{identifier}")
            if network is None or (identifier, owner) in allocated:
                continue
            allocated.add((identifier, owner))
            claim = addresses.take(network, owner)
            if claim is not None:
                yield Write(key_of(claim), claim, NEW)


def published(view: View) -> list[tuple[Service, Json]]:
    """Return every ingress port with its service."""
    return [
        (stored.value, port)
        for stored in view.every("services")
        for port in stored.value.endpoint.get("Ports") or ()
        if is_ingress(port)
    ]


def release_addresses(view: View) -> Iterator[Write]:
    """Yield deletes for the addresses of finished tasks, detached services and deleted owners."""
    for claim in view.every("claims", "claims/address:"):
        owner = view.value(claim.value.owner)
        if isinstance(owner, Task):
            is_over = owner.status.state.is_over
        elif isinstance(owner, Service):
            is_over = claim.value.id.split(":")[1] not in _virtual_networks(view, owner)
        else:
            is_over = owner is None
        if is_over:
            yield Write(claim.key, None, claim.revision)


def _virtual_networks(view: View, service: Service) -> dict[str, Json]:
    """Return the networks on which a service has a virtual IP."""
    spec = service.spec
    if (spec.get("EndpointSpec") or EMPTY).get("Mode") == "dnsrr":
        return {}
    targets = _targets(view, spec["TaskTemplate"], spec)
    attachments = _overlays_among(view, targets)
    mesh = ingress_network(view)
    if mesh is not None and any(map(is_ingress, service.endpoint.get("Ports") or ())):
        return {mesh.id: EMPTY, **attachments}
    return attachments


def with_virtual_ips(
    view: View, service: Service, addresses: Addresses
) -> tuple[Service, list[Write]]:
    """Return the service with its virtual IPs, and the claims for the new ones."""
    virtual_ips: list[Json] = []
    claims: list[Write] = []
    for identifier in _virtual_networks(view, service):
        network: Network = view.value(f"networks/{identifier}")
        network_claims = (stored.value for stored in view.every("claims", _prefix(identifier)))
        claim = next(
            (candidate for candidate in network_claims if candidate.owner == key_of(service)), None
        )
        if claim is None:
            claim = addresses.take(network, key_of(service))
            if claim is None:
                continue  # the status of its tasks reports the reason
            claims.append(Write(key_of(claim), claim, NEW))
        size = network.ipam["Subnet"].partition("/")[2]
        address = claim.id.rpartition(":")[2]
        virtual_ips.append({"NetworkID": identifier, "Addr": f"{address}/{size}"})
    endpoint = {name: value for name, value in service.endpoint.items() if name != "VirtualIPs"}
    if virtual_ips:
        endpoint["VirtualIPs"] = virtual_ips
    return replace(service, endpoint=endpoint), claims
