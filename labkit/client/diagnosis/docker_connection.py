"""The path of a connection from a container or a Swarm task."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Sequence
from shlex import quote

from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import (
    COMPOSE_SERVICE,
    PROJECT,
    SWARM_SERVICE,
    WITHOUT_DNS,
    Container,
    Definition,
    Engines,
    Service,
)
from labkit.client.diagnosis.docker_ports import (
    reach_container,
    reach_published,
    reach_tasks,
    unpublished,
)
from labkit.client.diagnosis.hops import Server, check_backends, check_listener, fixed_addresses
from labkit.client.diagnosis.model import (
    Destination,
    Diagnosis,
    Sockets,
    alternatives,
    is_local,
    is_public_name,
    listed,
    mistaken_scheme,
)
from labkit.client.targets.selection import DEFAULT_NODE

_EMBEDDED_DNS = "127.0.0.11"
_ICC = "com.docker.network.bridge.enable_icc"
_NETWORKS = "inspect -f '{{json .NetworkSettings.Networks}}'"
_LOCALHOST = "in a container, localhost is that container itself, and "


def walk_from_container(engines: Engines, source: Container, to: Destination) -> Diagnosis:
    """Return the hops from a container, as if it were running."""
    walk = _Walk(engines, source, to)
    walk.run()
    return walk.result


def _networks(names: Iterable[str]) -> str:
    visible = sorted(set(names) - {"ingress", "docker_gwbridge"})
    titles = {"bridge": "the default bridge", "host": "the host’s network", "none": "no network"}
    return listed((titles.get(name, name) for name in visible), "no network")


class _Walk:
    def __init__(self, engines: Engines, source: Container, to: Destination) -> None:
        self.result = Diagnosis(source.title, to, probe=to)
        self._engines, self._to, self._host = engines, to, to.host.rstrip(".")
        self._client = engines.server(source)
        self._source = engines.owner(source)
        self._dns_networks = [name for name in self._source.endpoints if name not in WITHOUT_DNS]
        self._inspect = f"{source.docker} {_NETWORKS} {self._source.name}"
        self._lookup = f"{self._client.shell} nslookup {self._host}"
        if source.id and not source.is_live:  # `exec` needs a container that runs
            self._lookup = self._inspect

    def run(self) -> None:
        addresses = fixed_addresses(self.result, self._client, self._host) or self._added_hosts()
        if addresses and is_local(addresses[0]):
            self._localhost(addresses)
        elif not self._source.endpoints.keys() - {"none"}:
            cause = "runs with `--network none`" if self._source.endpoints else "is on no network"
            finding = f"{self._client.name} {cause}, so it reaches nothing but itself"
            self.result.fail("network", finding, self._inspect, "either")
        elif addresses:
            self._address(addresses[0])
        elif not self._resolve():
            self._unresolved()

    def _added_hosts(self) -> list[str]:
        """Return what `--add-host` or `--link` puts into an /etc/hosts that cannot be read."""
        settings = {} if self._client.sockets else self._source.details.get("HostConfig", {})
        for entry in settings.get("ExtraHosts") or ():
            name, _, address = entry.replace("=", ":").partition(":")
            if name == self._host and address == "host-gateway":
                return self._gateways()[:1]
            if name == self._host:
                return [address.strip("[]")]
        for link in settings.get("Links") or ():
            target, _, alias = link.lstrip("/").partition(":")
            for container in self._engines.containers:
                if container.name == target and self._host in (target, alias.rpartition("/")[2]):
                    return container.addresses("bridge")
        return []

    def _gateways(self) -> list[str]:
        addresses = []
        for (node, _), network in self._engines.networks.items():
            if node == self._source.node and network["Driver"] == "bridge":
                addresses += [pool.get("Gateway") for pool in network["IPAM"].get("Config") or ()]
        return [address for address in addresses if address]

    def _localhost(self, addresses: Sequence[str]) -> None:
        source, to = self._source, self._to
        if "host" in source.endpoints:
            self._node_port(source.node, addresses[0])
            return
        server = self._client._replace(name=self._engines.shared_server(source).name)
        lead = _LOCALHOST if server.name == self._client.name else ""
        if not is_local(self._host):
            lead = f"/etc/hosts maps {self._host} to the container itself, and "
        for binding in source.bindings:
            if binding.host_port == to.port != binding.port:
                lead = f"{to.port} is published on the host; inside the container, "
        if source.is_live or not to.port:
            check_listener(self.result, server, addresses, to, lead)
        else:
            advice = "another container is reached by its name, on a shared network"
            self.result.fail("listener", _LOCALHOST + advice)

    def _resolve(self) -> bool:
        """Follow the name on the first network that has it. Return whether there is one."""
        for network in self._dns_networks:
            name = self._host
            for link in self._source.endpoints[network].get("Links") or ():
                target, _, alias = link.lower().partition(":")
                name = target.lstrip("/") if alias == self._host else name
            for service in self._engines.services:
                if network in service.aliases and name in service.names_on(network):
                    caveat = "" if service.running_tasks else ", but resolves only once a task runs"
                    self._record_name(f"the service {service.name}{caveat}", network)
                    self._service(service, network)
                    return True
            targets = [
                container
                for container in self._engines.containers
                if container.is_live
                and self._engines.shares(self._source, container, network)
                and name in container.names_on(network)
            ]
            if targets:
                owners = [f"{item.title} ({listed(item.addresses(network))})" for item in targets]
                self._record_name(listed(owners), network)
                self._containers(targets, network)
                return True
        return False

    def _record_name(self, owner: str, network: str) -> None:
        sockets = self._client.sockets
        if sockets and _EMBEDDED_DNS not in sockets.nameservers:
            finding = (
                f"only Docker’s DNS server, {_EMBEDDED_DNS}, knows {self._host}, and "
                f"/etc/resolv.conf names {listed(sockets.nameservers)}"
            )
            command = f"{self._client.shell} cat /etc/resolv.conf"
            self.result.fail("name", finding, command, "lookup")
        else:
            self.result.ok("name", f"on {network}, {self._host} means {owner}", self._lookup)

    def _record_network(self, network: str, *, is_to_itself: bool = False) -> None:
        command = f"{self._source.docker} network inspect {network}"
        options = self._engines.network(self._source, network).get("Options") or {}
        if "host" in self._source.endpoints:
            self.result.ok("network", f"the host has a route to {_networks([network])}", command)
        elif options.get(_ICC, "").lower() in ("false", "0") and not is_to_itself:
            finding = f"{network} has enable_icc=false, which drops traffic between its containers"
            self.result.fail("network", finding, command)
        else:
            self.result.ok("network", f"both are on {_networks([network])}", command)

    def _service(self, service: Service, network: str) -> None:
        self._record_network(network)
        lead = ""
        for port in service.ports:
            if port.get("PublishedPort") == self._to.port != port["TargetPort"]:
                lead = _published_lead(self._to.port, service.name)
        reach_tasks(self.result, self._engines, self._source.node, service, network, self._to, lead)

    def _containers(self, targets: Sequence[Container], network: str, address: str = "") -> None:
        def walk(branch: Diagnosis, target: Container) -> None:
            to, lead = self._to, ""
            if any(binding.host_port == to.port != binding.port for binding in target.bindings):
                lead = _published_lead(to.port, target.title)
            if address:
                lead = self._hosts_lead(address) + lead
            addresses = [address] if address else target.addresses(network)
            reach_container(branch, self._engines, self._source.node, target, addresses, to, lead)

        self._record_network(network, is_to_itself=targets[0].id == self._source.id)
        check_backends(self.result, targets, "containers", walk)

    def _hosts_lead(self, address: str) -> str:
        return "" if address == self._host else f"/etc/hosts maps {self._host} to {address}, and "

    def _through_tunnel(self, near: Json, far: Json) -> None:
        """Examine a tunnel that was made by hand. The reply needs an entry too."""
        if near["vni"] != far["vni"]:
            ends = [f"{end['vni']} on {end['node']}" for end in (near, far)]
            finding = f"the VTEPs have different VNIs: {' and '.join(ends)}"
            self.result.fail("network", finding, f"ip -details link show {near['device']}")
            return
        for end, peer in ((near, far), (far, near)):
            if not any(entry["host"] == peer["host"] for entry in end["entries"]):
                finding = (
                    f"the forwarding database of {end['device']} on {end['node']} has no entry "
                    f"that leads to {peer['node']}"
                )
                self.result.fail("network", finding, f"bridge fdb show dev {end['device']}")
                return
        finding = f"{near['device']} leads to {far['node']}; the rest of the path is not examined"
        self.result.unknown("network", finding)

    def _address(self, address: str) -> None:
        engines, source = self._engines, self._source
        for service in engines.services:
            for network, virtual_ip in service.virtual_ips.items():
                if virtual_ip == address and network in source.endpoints:
                    self._service(service, network)
                    return
                if virtual_ip == address:
                    self._apart("network", f"the service {service.name}", [network])
                    return
        holders = [item for item in engines.containers if address in item.addresses()]
        holders.sort(key=lambda holder: holder.node != source.node)
        for holder in holders:
            network = next(name for name in holder.endpoints if address in holder.addresses(name))
            is_from_its_host = "host" in source.endpoints and holder.node == source.node
            if is_from_its_host or engines.shares(source, holder, network):
                self._containers([holder], network, address)
                return
            if holder.node != source.node:
                near, far = engines.tunnel(source), engines.tunnel(holder)
                if near and far:
                    self._through_tunnel(near, far)
                    return
            reason = f"{self._client.name} is not on that network"
            if network in source.endpoints:
                reason = f"Docker does not connect it to the one of that name on {source.node}"
            finding = (
                f"{address} is the address of {holder.title} on {_networks([network])}"
                f"{f' of node {holder.node}' * (holder.node != source.node)}, and {reason}"
            )
            self.result.fail("network", self._hosts_lead(address) + finding, self._inspect)
            return
        nodes = {row["address"]: name for name, row in engines.nodes.rows.items()}
        nodes |= dict.fromkeys(self._gateways(), source.node)
        if address in nodes and not engines.is_isolated(source):
            self._node_port(nodes[address], address)
        elif address in nodes:
            finding = f"{address} is the host, and {self._client.name} has only internal networks"
            self.result.unknown("network", finding, self._inspect)
            self.result.probe = None
        else:
            self._unassigned(address)

    def _unassigned(self, address: str) -> None:
        lead = self._hosts_lead(address)
        for holder in self._engines.containers if lead else ():
            if self._host in holder.names:
                actual = f"has {listed(holder.addresses())}" if holder.is_live else holder.condition
                command = f"{self._client.shell} cat /etc/hosts"
                if ipaddress.ip_address(address).is_global:
                    break  # the line may be meant to lead elsewhere
                self.result.fail("address", f"{lead}{holder.title} {actual}", command)
                return
        for network, endpoint in self._source.endpoints.items():
            # Another engine shows only its own node's part of an overlay.
            driver = self._engines.network(self._source, network).get("Driver")
            is_complete = driver == "bridge" or (self._engines.nodes.rows and not self._is_unseen())
            if not is_complete or not endpoint.get("IPAddress"):
                continue
            subnet = f"{endpoint['IPAddress']}/{endpoint['IPPrefixLen']}"
            if ipaddress.ip_address(address) in ipaddress.ip_network(subnet, strict=False):
                finding = f"{lead}no running container on {network} has the address {address}"
                command = f"{self._source.docker} network inspect {network}"
                self.result.fail("address", finding, command)
                return
        self._outside(address)

    def _node_port(self, node: str, address: str) -> None:
        engines, result, to = self._engines, self.result, self._to._replace(host=address)
        if not to.port:
            return
        # The lab host passes the ports that it does not serve itself on to the user's machine.
        leads_out = not is_local(address) and (node == DEFAULT_NODE or address in self._gateways())
        if not reach_published(result, engines, self._source.node, node, to):
            self._host_program(node, to, leads_out=leads_out)
        if leads_out and result.failure and not result.proxy:
            result.probe = None

    def _host_program(self, node: str, to: Destination, *, leads_out: bool) -> None:
        engines = self._engines
        for container in engines.containers:
            if container.node == node and container.is_live and "host" in container.endpoints:
                server = engines.server(container)._replace(name="the host")
                if _has_port(server.sockets, to):
                    check_listener(self.result, server, [to.host], to)
                    return
        machine = Server("your machine", "", engines.machine())
        if machine.sockets is None or (leads_out and _has_port(machine.sockets, to)):
            check_listener(self.result, machine, [to.host], to)
            self.result.probe = None
        else:
            finding = unpublished(engines, to, f" at {to.host}")
            services = f"; {engines.manager} service ls" if engines.services else ""
            self.result.fail("published port", finding, f"docker ps{services}")

    def _outside(self, host: str) -> None:
        if self._engines.is_isolated(self._source):
            names = list(self._source.endpoints)
            finding = (
                f"{self._client.name} is only on internal networks ({listed(names)}), "
                f"which have no route to {host}"
            )
            command = f"{self._source.docker} network inspect {names[0]}"
            self.result.fail("network", finding, command, "either")
        else:
            self.result.leave_lab(host)

    def _apart(self, hop: str, target: str, networks: Iterable[str]) -> None:
        finding = (
            f"they have no shared network: {target} is on {_networks(networks)}, and "
            f"{self._client.name} is on {_networks(self._source.endpoints)}"
        )
        self.result.fail(hop, finding, self._inspect, "either")

    def _is_unseen(self) -> bool:
        drivers = [self._engines.network(self._source, n).get("Driver") for n in self._dns_networks]
        return "overlay" in drivers and self._engines.is_swarm_unseen

    def _unresolved(self) -> None:
        host, source = self._host, self._source

        def distance(other: Container) -> tuple[bool, ...]:
            is_near = any(self._engines.shares(source, other, name) for name in self._dns_networks)
            return not is_near, other.label(PROJECT) != source.label(PROJECT), not other.is_live

        containers = [item for item in self._engines.containers if host in item.names]
        services = [service for service in self._engines.services if host in service.names]
        services.sort(key=lambda service: not source.name.startswith(f"{service.stack}_"))
        is_in_project = any(item.label(PROJECT) == source.label(PROJECT) for item in containers)
        if self._is_unseen():
            finding = f"no manager has listed the swarm’s services, and {host} may be one"
            self.result.unknown("name", finding, f"{self._engines.manager} service ls")
        elif not is_in_project and (definition := self._engines.definitions(source).get(host)):
            self._not_created(definition)
        elif services and (not containers or source.label(SWARM_SERVICE)):
            service = services[0]
            self.result.targets.append(service.key)
            if shared := service.aliases.keys() & source.endpoints.keys():
                self._alias_elsewhere(service.name, shared)
            else:
                self._apart("name", f"the service {service.name}", service.aliases or ["bridge"])
        elif containers:
            self._unresolved_container(min(containers, key=distance))
        else:
            self._unknown_name()

    def _not_created(self, service: Definition) -> None:
        finding = f"{service.file} defines the service {service.name}, but it has no container"
        if service.has_profile:
            finding += ". It has a profile, so a plain `up` leaves it out"
        finding += f": start it with Compose’s `up -d {service.name}`"
        command = f"{self._source.docker} compose -p {quote(self._source.label(PROJECT))} ps -a"
        self.result.fail("name", finding, command, "lookup")

    def _alias_elsewhere(self, owner: str, shared: Iterable[str]) -> None:
        finding = (
            f"{owner} does not have the alias {self._host} on the network that they share "
            f"({listed(shared)}): write {owner}, or add the alias there"
        )
        self.result.fail("name", finding, self._lookup, "lookup")

    def _unresolved_container(self, target: Container) -> None:
        self.result.targets.append(target.key)
        source, owner = self._source, self._engines.owner(target)
        shared = [name for name in self._dns_networks if self._engines.shares(source, target, name)]
        command = self._inspect
        if shared and target.is_live:
            self._alias_elsewhere(target.name, shared)
            return
        if shared:
            finding = f"{target.title} {target.condition}. Only a running container’s name resolves"
            command = f"{target.docker} ps -a"
        elif owner is not target:
            name = "localhost" if owner.id == source.id else owner.name
            finding = f"{target.title} uses the network of {owner.title}, so its name is {name}"
        elif target.node != source.node and source.endpoints.keys() & target.endpoints.keys():
            finding = f"{target.title} is on node {target.node}, and only an overlay spans nodes"
        elif self._engines.shares(source, target, "bridge"):
            finding = (
                "containers find each other by name only on a network that you create, and these "
                "share only the default bridge: start both with `--network NAME`"
            )
        else:
            self._apart("name", target.title, target.endpoints)
            if not target.is_live:
                state = f"{target.title} {target.condition}"
                self.result.fail("container", state, f"{target.docker} ps -a")
            return
        self.result.fail("name", finding, command, "lookup")

    def _unknown_name(self) -> None:
        host, source, names = self._host, self._source, set[str]()
        for network in self._dns_networks:
            for service in self._engines.services:
                if network in service.aliases:
                    aliases = service.aliases[network]
                    names.update(aliases)
                    if not any(service.name.endswith(f"_{alias}") for alias in aliases):
                        names.add(service.name)  # a stack's service is listed by its short name
            for other in self._engines.containers:
                if self._engines.shares(source, other, network) and not other.label(SWARM_SERVICE):
                    names.add(other.label(COMPOSE_SERVICE) or other.name)
                    aliases = other.endpoints[network].get("Aliases") or ()
                    names.update(set(aliases) - {other.name, other.id[:12]})
        first, _, domain = host.removeprefix("tasks.").partition(".")
        where = _networks(source.endpoints)
        if host == "host.docker.internal" and self._engines.nodes.rows:
            finding = f"on Linux, {host} exists only with `--add-host {host}:host-gateway`"
        elif mistaken_scheme(host):
            finding = mistaken_scheme(host)
        elif domain and not (first in names and not is_public_name(host)):
            self._outside(host)
            return
        else:
            finding = f"no container or service on {where} is named {host}"
            # Compose v1 named a container PROJECT_SERVICE_1, and older tutorials still do.
            service_name = first.removeprefix(f"{source.label(PROJECT)}_").removesuffix("_1")
            if domain or (service_name != first and service_name in names):
                finding += f": did you mean {first if domain else service_name}?"
            else:
                finding += alternatives(first, names - source.names)
            is_file_unread = source.label(PROJECT) and not self._engines.definitions(source)
            if is_file_unread and not finding.endswith("?"):
                finding += ". A service of the Compose file has its name only once it is started"
        self.result.fail("name", finding, self._lookup, "lookup")


def _has_port(sockets: Sockets | None, to: Destination) -> bool:
    return sockets is not None and any(listener.port == to.port for listener in sockets.listeners)


def _published_lead(port: int, name: str) -> str:
    return f"{port} is the port that {name} publishes on the host, not the container’s own port: "
