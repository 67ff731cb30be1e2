"""Cluster DNS: the records of Services, their pods and their ports, as in CoreDNS.

web.shop.svc.cluster.local                the address of a Service; all pods of a headless one
db-0.db.shop.svc.cluster.local            one pod behind a Service, by host name
10-244-1-5.web.shop.svc.cluster.local     or by address
_http._tcp.web.shop.svc.cluster.local     SRV: the port of that name, and where it is
10-244-1-5.shop.pod.cluster.local         any pod
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.kubeapi.endpoint_slices import SliceEndpoint, endpoints_in
from labkit.base.types import Json
from labkit.daemon.kube.proxy.services import slices_by_service
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import DnsServer, Forwarder
from labkit.host.network.netlink.sockets import Address

_DOMAIN = "cluster.local"
_TTL_S = 30
# ExternalName Services can point at each other in a loop.
_ALIASES_MAX = 8


class DnsTarget(NamedTuple):
    """One target of a DNS name: an address, its own name and optionally a port."""

    name: str
    address: Address
    port: int = 0


class ClusterNames:
    """The NameLookup for cluster names. It performs no I/O and reads only `objects`."""

    def __init__(self) -> None:
        self.objects = {}

    @property
    def objects(self) -> Mapping[str, Json]:
        """Services and EndpointSlices, by key. Assign them again after every change."""
        return self._objects

    @objects.setter
    def objects(self, objects: Mapping[str, Json]) -> None:
        self._objects = objects
        self._slices = slices_by_service(objects)

    def alias(self, name: str) -> str:
        """Return the target of an ExternalName Service, or ""."""
        parts = _labels(name)
        if len(parts) != 3 or parts[-1] != "svc":
            return ""
        service = self.objects.get(f"services/{parts[1]}/{parts[0]}") or {"spec": {}}
        if service["spec"].get("type") != "ExternalName":  # the field outlives a change of type
            return ""
        return str(service["spec"].get("externalName") or "").lower().rstrip(".")

    def targets(self, name: str) -> Sequence[DnsTarget] | None:
        """Return the targets of a name, or None if the name does not exist."""
        parts = _labels(name)
        if len(parts) == 3 and parts[-1] == "pod":
            return _pod(parts[0], name)
        if not 3 <= len(parts) <= 5 or parts[-1] != "svc":
            return [] if self._is_empty_non_terminal(parts) else None
        service = self.objects.get(f"services/{parts[-2]}/{parts[-3]}")
        if service is None:
            return None
        port, protocol, host = "", "", ""
        if len(parts) == 5:
            port, protocol = parts[0], parts[1]
            if not (port.startswith("_") and protocol.startswith("_")):
                return None
        elif len(parts) == 4:
            host = parts[0]
        matches = [
            target
            for target, port_id in self._service_targets(
                parts[-2], parts[-3], service, by_pod=bool(host)
            )
            if not port or port_id == (port[1:], protocol[1:])
            if not host or target.name.partition(".")[0] == host
        ]
        return matches or None

    def _service_targets(
        self, namespace: str, name: str, service: Json, *, by_pod: bool
    ) -> Iterator[tuple[DnsTarget, tuple[str, str]]]:
        """Yield a Service's targets, each with the name and the protocol of its port."""
        zone = f"{name}.{namespace}.svc.{_DOMAIN}"
        addresses = [text for text in service["spec"].get("clusterIPs") or () if text != "None"]
        if addresses and not by_pod:
            for text in addresses:
                for port in service["spec"].get("ports") or ({"port": 0},):
                    yield (
                        DnsTarget(zone, ipaddress.ip_address(text), port["port"]),
                        _port_name_and_protocol(port),
                    )
            return
        for endpoint in endpoints_in(self._slices.get(f"{namespace}/{name}", ())):
            if endpoint.is_ready:
                fqdn, address = f"{_host(endpoint)}.{zone}", ipaddress.ip_address(endpoint.address)
                for port in endpoint.ports or ({},):
                    target = DnsTarget(fqdn, address, port.get("port") or 0)
                    yield target, _port_name_and_protocol(port)

    def _is_empty_non_terminal(self, parts: Sequence[str]) -> bool:
        """Return whether a name has no records but exists because there are names below it."""
        if len(parts) == 2 and parts[1] == "svc":
            return any(key.startswith(f"services/{parts[0]}/") for key in self.objects)
        return list(parts) in ([], ["svc"], ["pod"])

    def addresses(self, name: str) -> Sequence[Address] | None:
        """Return the distinct addresses of a name, or None if the name does not exist."""
        if not is_cluster_name(name):
            return None
        targets = self.targets(name)
        return (
            None if targets is None else list(dict.fromkeys(target.address for target in targets))
        )

    def name_of(self, address: Address) -> str | None:
        """Return the name of a Service's address, or of a pod behind a Service."""
        text = str(address)
        for key, service in self.objects.items():
            if key.startswith("services/") and text in (service["spec"].get("clusterIPs") or ()):
                namespace, name = key.split("/")[1:]
                return f"{name}.{namespace}.svc.{_DOMAIN}"
        for key, slices in self._slices.items():
            for endpoint in endpoints_in(slices):
                if endpoint.is_ready and endpoint.address == text:
                    namespace, name = key.split("/")
                    return f"{_host(endpoint)}.{name}.{namespace}.svc.{_DOMAIN}"
        return None


def is_cluster_name(name: str) -> bool:
    """Return whether a name is in the cluster domain, which external servers cannot resolve."""
    return f".{name.lower().rstrip('.')}".endswith(f".{_DOMAIN}")


def _labels(name: str) -> list[str]:
    """Return the DNS labels before `cluster.local`."""
    inner = name.lower().rstrip(".").removesuffix(_DOMAIN).rstrip(".")
    return inner.split(".") if inner else []


def _host(endpoint: SliceEndpoint) -> str:
    return endpoint.hostname or endpoint.address.replace(".", "-").replace(":", "-")


def _port_name_and_protocol(port: Json) -> tuple[str, str]:
    return str(port.get("name") or "").lower(), str(port.get("protocol") or "TCP").lower()


def _pod(text: str, name: str) -> Sequence[DnsTarget] | None:
    try:
        return [DnsTarget(name, ipaddress.ip_address(text.replace("-", ".")))]
    except ValueError:
        return None


class ClusterDns(DnsServer):
    """The cluster DNS server for the pods of one node."""

    def __init__(self, sockets: Any, names: ClusterNames, outside: Forwarder) -> None:
        """Create the server. `outside` resolves names outside the cluster domain."""
        super().__init__(sockets, names, self._forward_query)
        self._cluster = names
        self._outside = outside

    def answer(self, question: wire.Question, limit: int | None) -> bytes | None:
        """Answer a query from memory, or return None if it must be forwarded."""
        # Classes 1 and 255 are IN and ANY (RFC 1035, 3.2.4 and 3.2.5).
        if question.opcode or question.cls not in (1, 255) or question.kind == wire.PTR:
            return super().answer(question, limit)
        if not is_cluster_name(question.name):
            return None
        records, target = self._follow_cnames(question.name)
        if target and not is_cluster_name(target):
            return None
        targets = self._cluster.targets(target or question.name)
        if targets is None and not records:
            return wire.answer(question, wire.NXDOMAIN, authoritative=True)
        answers, extra = self._records(question.kind, targets or (), target)
        return wire.answer(
            question, wire.NOERROR, records + answers, limit=limit, authoritative=True, extra=extra
        )

    def _follow_cnames(self, name: str) -> tuple[list[wire.ResourceRecord], str]:
        """Return the CNAME chain from a name and its final target; both are empty without
        an alias.
        """
        records: list[wire.ResourceRecord] = []
        target = ""
        while (alias := self._cluster.alias(target or name)) and len(records) < _ALIASES_MAX:
            records.append(wire.name_record(wire.CNAME, alias, _TTL_S, target))
            target = alias
            if not is_cluster_name(target):
                break
        return records, target

    def _records(
        self, kind: int, targets: Sequence[DnsTarget], owner: str
    ) -> tuple[list[wire.ResourceRecord], list[wire.ResourceRecord]]:
        """Return the answer records and the additional address records."""
        if kind == wire.SRV:
            services = list(
                dict.fromkeys((target.name, target.port) for target in targets if target.port)
            )
            # As in CoreDNS, the targets share a total weight of 100.
            weight = 100 // len(services) if services else 0
            extra = dict.fromkeys(
                (target.name, target.address) for target in targets if target.port
            )
            return (
                [wire.service_record(name, port, weight, _TTL_S) for name, port in services],
                [wire.address_record(ip, _TTL_S, name) for name, ip in extra],
            )
        version = {wire.A: (4,), wire.AAAA: (6,), wire.ANY: (4, 6)}.get(kind, ())
        addresses = [address for address in dict.fromkeys(target.address for target in targets)
                  if address.version in version]  # fmt: skip
        if len(addresses) > 1:  # rotate the order (round robin)
            self._turn = (self._turn + 1) % len(addresses)
            addresses = addresses[self._turn :] + addresses[: self._turn]
        return [wire.address_record(address, _TTL_S, owner) for address in addresses], []

    async def _forward_query(self, data: bytes) -> bytes | None:
        question = wire.read_question(data)
        if not is_cluster_name(question.name):
            return await self._outside(data)
        records, target = self._follow_cnames(question.name)
        response = await self._outside(wire.query(question.id, target, question.kind))
        if response is None:
            return None
        try:
            decoded = wire.decode(response)
        except wire.DnsError:
            return None
        copied_types = (wire.A, wire.AAAA, wire.CNAME)
        return wire.answer(
            question,
            wire.NOERROR,
            records
            + [
                wire.name_record(wire.CNAME, record.text, record.ttl_s, record.name)
                if record.kind == wire.CNAME  # its bytes may point into that other message
                else record
                for record in decoded.answers
                if record.kind in copied_types
            ],
        )
