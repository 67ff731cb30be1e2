"""The hops of NetworkPolicies, as decided by the rules that the nodes enforce."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.client.diagnosis.kube_facts import Cluster, kubectl, label_text, name_of, namespace_of
from labkit.client.diagnosis.model import Destination, Hop, listed
from labkit.cluster.kube.network_policy import policy_verdicts


def policy_hop(
    cluster: Cluster, pod: Json, direction: str, peer: str, address: str, to: Destination
) -> Hop:
    """Return the hop of a Pod's `ingress` or `egress` policies. `peer` describes `address`."""
    name, subject = f"{direction} policy", f"Pod {name_of(pod)}"
    verdicts = policy_verdicts(cluster.view, pod, direction, address, to.protocol, to.port)
    if not verdicts:
        finding = f"no NetworkPolicy limits the {direction} of {subject}"
        return Hop(name, "ok", finding, f"{kubectl(pod)} get networkpolicies")
    command = f"{kubectl(pod)} describe networkpolicy"
    for policy, is_allowed in verdicts:
        if is_allowed:
            finding = f"NetworkPolicy {name_of(policy)} allows it"
            return Hop(name, "ok", finding, f"{command} {name_of(policy)}")
    side = "from" if direction == "ingress" else "to"
    names = [name_of(policy) for policy, _ in verdicts]
    rules = [rule for policy, _ in verdicts for rule in policy["spec"][direction]]
    allowed = "; ".join(_rule_text(rule, side, namespace_of(pod)) for rule in rules[:4])
    if len(rules) > 4:
        allowed += "; …"
    kind, verb = ("NetworkPolicy", "denies") if len(names) == 1 else ("NetworkPolicies", "deny")
    finding = (
        f"{kind} {listed(names)} {verb} {subject} {direction} {side} {peer} on "
        f"{to.port}/{to.protocol.upper()}. Allowed: {allowed or 'nothing'}"
    )
    if not cluster.is_lab:
        finding += ". This holds if the cluster’s network plugin enforces policies"
    return Hop(name, "failed", finding, " ".join([command, *names]))


def _rule_text(rule: Json, side: str, namespace: str) -> str:
    ports = []
    for port in rule.get("ports") or ():
        last = f"-{port['endPort']}" if port.get("endPort") else ""
        ports.append(f"{port.get('port', 'all')}{last}/{port.get('protocol', 'TCP')}")
    peers = [_peer_text(peer, namespace) for peer in rule.get(side) or ()]
    return f"{listed(ports, 'any port')} {side} {listed(peers, 'anywhere')}"


def _peer_text(peer: Json, namespace: str) -> str:
    if block := peer.get("ipBlock"):
        return " except ".join([block["cidr"], *(block.get("except") or ())])
    scope = f"namespace {namespace}"
    if "namespaceSelector" in peer:
        scope = _selection("namespaces", peer["namespaceSelector"] or {})
    return f"{_selection('Pods', peer.get('podSelector') or {})} in {scope}"


def _selection(noun: str, selector: Json) -> str:
    terms = [label_text(selector["matchLabels"])] if selector.get("matchLabels") else []
    for term in selector.get("matchExpressions") or ():
        values = ",".join(term.get("values") or ())
        terms.append(f"{term['key']} {term['operator']} {values}".strip())
    return f"{noun} with {' and '.join(terms)}" if terms else f"all {noun}"
