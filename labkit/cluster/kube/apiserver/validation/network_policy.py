"""Validation of NetworkPolicies."""

from __future__ import annotations

from ipaddress import ip_network

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.containers import check_port
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.metadata import check_selector


def check_network_policy(faults: FieldErrors, policy: Json) -> None:
    """Validate a NetworkPolicy."""
    spec, spec_at = policy.get("spec") or {}, faults.at("spec")
    check_selector(spec_at.at("podSelector"), spec.get("podSelector") or {})
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for rule_at, rule in spec_at.each(direction, spec):
            for at, port in rule_at.each("ports", rule):
                _check_port_range(at, port)
            for at, peer in rule_at.each(peers, rule):
                _check_peer(at, peer)
    for at, policy_type in spec_at.each("policyTypes", spec):
        at.one_of("", policy_type, ("Ingress", "Egress"))


def _check_port_range(faults: FieldErrors, port: Json) -> None:
    faults.one_of("protocol", port.get("protocol"), ("TCP", "UDP", "SCTP"))
    first, last = port.get("port"), port.get("endPort")
    if first is not None:
        check_port(faults, "port", first)
    if last is None:
        return
    if not isinstance(first, int):
        state = "not specified" if first is None else "non-numeric"
        faults.invalid("endPort", last, f"may not be specified when `port` is {state}")
    else:
        if last < first:
            faults.invalid("endPort", first, "must be greater than or equal to `port`")
        check_port(faults, "endPort", last)


def _check_peer(faults: FieldErrors, peer: Json) -> None:
    for field in ("podSelector", "namespaceSelector"):
        check_selector(faults.at(field), peer.get(field) or {})
    if not peer:
        faults.required("", "must specify a peer")
    if "ipBlock" not in peer:
        return
    if len(peer) > 1:
        faults.forbidden("", "may not specify both ipBlock and another peer")
    block = peer["ipBlock"]
    faults.check_required_format("ipBlock.cidr", block.get("cidr"), names.cidr)
    if names.cidr(block.get("cidr", "")):
        return
    network = ip_network(block["cidr"], strict=False)
    for at, text in faults.at("ipBlock").each("except", block):
        at.check_format("", text, names.cidr)
        if not names.cidr(text):
            excluded = ip_network(text, strict=False)
            if excluded[0] not in network or excluded.prefixlen <= network.prefixlen:
                at.invalid("", text, "must be a strict subset of `cidr`")
