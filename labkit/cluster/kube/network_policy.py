"""NetworkPolicies, compiled into firewall rules for the pods of one node. No I/O.

A PodPolicyGroup holds the rules that several pods share. `ingress` or `egress` is None if no policy
covers that direction, and then all traffic passes. Otherwise one of the rules must allow a
connection.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import has_ended, node_of
from labkit.base.types import Json
from labkit.cluster.control import Object, Update, View
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import kind_of
from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP

KIND = "networkpolicies.networking.k8s.io"
_DNS_PEER = ("kube-system", {"k8s-app": "kube-dns"}, CLUSTER_DNS_IP)
"""The DNS server, which a policy can select even before its mirror pod exists."""


class PolicyPortRange(NamedTuple):
    """A port range of one protocol, or all its ports if `first` is 0."""

    protocol: str
    first: int = 0
    last: int = 0


class NetworkPolicyRule(NamedTuple):
    """The allowed peers and ports. `networks` of None allows any peer; empty `ports` allow all
    ports.
    """

    networks: tuple[str, ...] | None
    ports: tuple[PolicyPortRange, ...] = ()


class PodPolicyGroup(NamedTuple):
    """The pods of a node that have the same ingress and egress rules."""

    pods: tuple[str, ...]
    """The pods' UIDs. The kubelet substitutes the addresses, which it has before the API server
    does.
    """
    ingress: tuple[NetworkPolicyRule, ...] | None
    egress: tuple[NetworkPolicyRule, ...] | None


def to_json(guards: Iterable[PodPolicyGroup]) -> list[Any]:
    """Encode policy groups as nested lists, in field order."""

    def side(rules: tuple[NetworkPolicyRule, ...] | None) -> Any:
        return rules and [[rule.networks, [list(port) for port in rule.ports]] for rule in rules]

    return [[group.pods, side(group.ingress), side(group.egress)] for group in guards]


def from_json(told: Iterable[Any]) -> list[PodPolicyGroup]:
    """Decode the output of `to_json`."""

    def side(rules: Any) -> tuple[NetworkPolicyRule, ...] | None:
        if rules is None:
            return None
        return tuple(
            NetworkPolicyRule(
                None if nets is None else tuple(nets),
                tuple(PolicyPortRange(*port) for port in ports),
            )
            for nets, ports in rules
        )

    return [
        PodPolicyGroup(tuple(pods), side(ingress), side(egress)) for pods, ingress, egress in told
    ]


def affects_policies(view: View, update: Update) -> bool:
    """Return whether an update may change any policy group."""
    kind = kind_of(update.key)
    if kind == KIND:
        return True
    if kind not in ("pods", "namespaces") or not view.count(KIND):
        return False
    before, after = (obj.value if obj is not None else None for obj in (update.before, update.now))
    return bool(_policy_inputs(before) != _policy_inputs(after))


def _policy_inputs(obj: Json | None) -> Any:
    if obj is None:
        return None
    labels = obj["metadata"].get("labels")
    if "spec" not in obj:
        return labels
    return labels, obj["metadata"].get("uid"), node_of(obj), has_ended(obj), _address(obj)


def _has_own_network(pod: Json) -> bool:
    return not (pod.get("spec") or {}).get("hostNetwork") and not has_ended(pod)


def _address(pod: Json) -> str:
    """Return a pod's IP address, or "" if it has no network namespace of its own."""
    if not _has_own_network(pod):
        return ""
    return str((pod.get("status") or {}).get("podIP") or "")


def policy_groups_of(
    view: View, node: str, warnings: list[Event] | None = None
) -> list[PodPolicyGroup]:
    """Return the policy groups of the selected pods on a node, including pods not yet started.

    An invalid rule allows nothing, and a warning about it is appended to `warnings`.
    """
    policies: dict[str, list[Json]] = {}
    for obj in view.every(KIND):
        policy = _without_invalid_rules(obj, [] if warnings is None else warnings)
        policies.setdefault(policy["metadata"]["namespace"], []).append(policy)
    uids_by_rules: dict[tuple[Any, Any], list[str]] = {}
    peers = _Peers(view)
    for namespace, namespace_policies in policies.items():
        for obj in view.every("pods", f"pods/{namespace}/"):
            pod = obj.value
            if node_of(pod) != node or not _has_own_network(pod):
                continue
            labels = pod["metadata"].get("labels")
            selecting = [
                candidate
                for candidate in namespace_policies
                if matches(candidate["spec"].get("podSelector") or {}, labels)
            ]
            if selecting:
                rules = tuple(
                    _rules_for_direction(peers, pod, selecting, direction)
                    for direction in ("ingress", "egress")
                )
                uids_by_rules.setdefault((rules[0], rules[1]), []).append(pod["metadata"]["uid"])
    return [PodPolicyGroup(tuple(pods), *rules) for rules, pods in uids_by_rules.items()]


def policy_verdicts(
    view: View, pod: Json, direction: str, peer: str, protocol: str, port: int
) -> list[tuple[Json, bool]]:
    """Return each policy that limits a pod's `ingress` or `egress`, and whether it allows a
    connection with the address `peer`. `port` is that of the connection's destination.
    """
    policies = [
        _without_invalid_rules(obj, [])
        for obj in view.every(KIND, f"{KIND}/{pod['metadata']['namespace']}/")
        if matches(obj.value["spec"].get("podSelector") or {}, pod["metadata"].get("labels"))
    ]
    if not policies or pod["spec"].get("hostNetwork"):
        return []
    peers, verdicts = _Peers(view), []
    for policy in policies:
        rules = _rules_for_direction(peers, pod, [policy], direction)
        if rules is not None:
            verdicts.append((policy, any(_allows(rule, peer, protocol, port) for rule in rules)))
    return verdicts


def _allows(rule: NetworkPolicyRule, peer: str, protocol: str, port: int) -> bool:
    address = ipaddress.ip_address(peer)
    has_peer = any(address in ipaddress.ip_network(block) for block in rule.networks or ())
    has_port = any(
        ports.protocol == protocol and (not ports.first or ports.first <= port <= ports.last)
        for ports in rule.ports
    )
    return (has_peer or rule.networks is None) and (has_port or not rule.ports)


def _without_invalid_rules(policy: Object, warnings: list[Event]) -> Json:
    spec = policy.value.get("spec") or {}
    valid: dict[str, list[Json]] = {"ingress": [], "egress": []}
    for direction, rules in valid.items():
        for index, rule in enumerate(spec.get(direction) or ()):
            try:
                _check_rule(rule)
            except ValueError as error:
                message = f"spec.{direction}[{index}] allows nothing: {error}"
                warnings.append(Event(policy.key, "InvalidRule", message, warning=True))
            else:
                rules.append(rule)
    return {**policy.value, "spec": {**spec, **valid, "policyTypes": _policy_types(spec)}}


def _check_rule(rule: Json) -> None:
    """Raise ValueError for a rule that would make nftables reject the whole rule set."""
    for peer in (*(rule.get("from") or ()), *(rule.get("to") or ())):
        if "ipBlock" in peer:
            _ip_block_networks({"cidr": "", **(peer["ipBlock"] or {})})
    for port in rule.get("ports") or ():
        protocol, first, last = _resolve_port(port, None)
        is_numeric = isinstance(port.get("port"), int)
        if protocol not in ("tcp", "udp", "sctp") or (is_numeric and not 0 < first <= last < 65536):
            raise ValueError(f"invalid port {port!r}")


def _rules_for_direction(
    peers: _Peers, pod: Json, policies: Iterable[Json], direction: str
) -> tuple[NetworkPolicyRule, ...] | None:
    applicable = [
        policy for policy in policies if direction.capitalize() in _policy_types(policy["spec"])
    ]
    if not applicable:
        return None
    return tuple(
        dict.fromkeys(
            rule
            for policy in applicable
            for rule_spec in policy["spec"].get(direction) or ()
            for rule in _compile_rule(
                peers, pod, policy["metadata"]["namespace"], rule_spec, direction
            )
        )
    )


def _policy_types(spec: Json) -> Sequence[str]:
    return spec.get("policyTypes") or ("Ingress", *(("Egress",) if spec.get("egress") else ()))


def _compile_rule(
    peers: _Peers, pod: Json, namespace: str, rule_spec: Json, direction: str
) -> Iterator[NetworkPolicyRule]:
    peer_specs = rule_spec.get("from" if direction == "ingress" else "to")
    ports = rule_spec.get("ports") or ()
    named = [port for port in ports if isinstance(port.get("port"), str)]
    numeric = tuple(_resolve_port(port, None) for port in ports if port not in named)
    networks = None if not peer_specs else tuple(peers.networks(namespace, peer_specs))
    if direction == "ingress":  # a named port refers to a port of the selected pod
        numeric += tuple(_resolve_port(port, pod) for port in named)
        numeric = tuple(port for port in numeric if port.last >= 0)
    if numeric or not ports:
        yield NetworkPolicyRule(networks, numeric)
    if direction == "egress":  # here it refers to a port of the destination pod
        for port in named:
            by_number: dict[PolicyPortRange, list[str]] = {}
            for address, peer in peers.pods(namespace, peer_specs or ({"namespaceSelector": {}},)):
                number = _resolve_port(port, peer)
                if number.last >= 0:
                    by_number.setdefault(number, []).append(address)
            for number, addresses in by_number.items():
                yield NetworkPolicyRule(tuple(addresses), (number,))


def _resolve_port(port: Json, pod: Json | None) -> PolicyPortRange:
    """Resolve a numeric or named port. `last` is -1 if the pod has no port of that name."""
    protocol, requested = str(port.get("protocol") or "TCP"), port.get("port")
    if requested is None:
        return PolicyPortRange(protocol.lower())
    if isinstance(requested, str):
        for container in (pod or {"spec": {}})["spec"].get("containers") or ():
            for declared in container.get("ports") or ():
                if (
                    declared.get("name") == requested
                    and (declared.get("protocol") or "TCP") == protocol
                ):
                    return PolicyPortRange(
                        protocol.lower(), declared["containerPort"], declared["containerPort"]
                    )
        return PolicyPortRange(protocol.lower(), 0, -1)
    return PolicyPortRange(protocol.lower(), requested, port.get("endPort") or requested)


class _Peers:
    """All pods that a policy can select as peers."""

    def __init__(self, view: View) -> None:
        self._labels = {
            obj.value["metadata"]["name"]: labels_of(obj.value) for obj in view.every("namespaces")
        }
        self._all: list[tuple[str, Any, str, Json]] = [
            (obj.value["metadata"]["namespace"], obj.value["metadata"].get("labels"), address,
             obj.value)
            for obj in view.every("pods")
            if (address := _address(obj.value))
        ]  # fmt: skip
        self._all.append((*_DNS_PEER, {"spec": {}}))

    def pods(self, home: str, wanted: Iterable[Json]) -> Iterator[tuple[str, Json]]:
        """Yield the pods that the peers select. A `podSelector` alone applies to the namespace
        `home`.
        """
        selectors = [peer for peer in wanted if "ipBlock" not in peer]
        for namespace, labels, address, pod in self._all if selectors else ():
            if any(self._selects(peer, home, namespace, labels) for peer in selectors):
                yield address, pod

    def _selects(self, peer: Json, policy_namespace: str, namespace: str, labels: Any) -> bool:
        namespace_selector = peer.get("namespaceSelector")
        if namespace_selector is None:
            if namespace != policy_namespace:
                return False
        elif not matches(namespace_selector, self._labels.get(namespace)):
            return False
        return "podSelector" not in peer or matches(peer["podSelector"] or {}, labels)

    def networks(self, home: str, wanted: Sequence[Json]) -> Iterator[str]:
        """Yield the peers as non-overlapping CIDR blocks."""
        blocks: list[ipaddress.IPv4Network] = []
        for peer in wanted:
            if "ipBlock" in peer:
                blocks += _ip_block_networks(peer["ipBlock"])
        blocks += [ipaddress.IPv4Network(address) for address, _ in self.pods(home, wanted)]
        yield from map(str, ipaddress.collapse_addresses(blocks))


def _ip_block_networks(block: Json) -> list[ipaddress.IPv4Network]:
    if ":" in block["cidr"]:
        return []
    networks = [ipaddress.IPv4Network(block["cidr"], strict=False)]
    for text in block.get("except") or ():
        excluded = ipaddress.IPv4Network(text, strict=False)
        networks = [
            subnet
            for network in networks
            for subnet in (
                network.address_exclude(excluded) if excluded.subnet_of(network) else (network,)
            )
            if not subnet.subnet_of(excluded)
        ]
    return networks
