"""The InterPodAffinity and PodTopologySpread plugins.

Nodes are grouped into topology domains, such as hosts or zones, by a label: the topology key.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import is_active
from labkit.base.types import Json
from labkit.cluster.kube.scheduler.node_info import NodeInfo
from labkit.cluster.kube.selectors import matches_node_terms
from labkit.cluster.kube.taints import tolerates

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"

ANTI_AFFINITY_MISMATCH = "node(s) didn't match pod anti-affinity rules"
AFFINITY_MISMATCH = "node(s) didn't match pod affinity rules"
EXISTING_ANTI_AFFINITY_MISMATCH = "node(s) didn't satisfy existing pods anti-affinity rules"
SPREAD_MISMATCH = "node(s) didn't match pod topology spread constraints"


class SpreadConstraint(NamedTuple):
    """A topology spread constraint, with the number of matching pods in each domain."""

    key: str
    skew_max: int
    must: bool
    counts: Mapping[str, int]
    itself: int
    """1 if the pod itself matches the selector, else 0."""
    min_domains: int = 1
    """The number of domains below which the emptiest one counts as having no pods."""


class AffinityState(NamedTuple):
    """The topology domains that affinity and spread rules allow, forbid or prefer for one pod."""

    near: Sequence[tuple[str, frozenset[str]]]
    """For each required term, its topology key and the domains with matching pods."""
    apart: Sequence[tuple[str, frozenset[str]]]
    forbidden: Sequence[tuple[str, frozenset[str]]]
    """The domains that the anti-affinity of existing pods forbids."""
    spreads: Sequence[SpreadConstraint]
    liked: Sequence[tuple[str, Mapping[str, int]]]
    """For each preferred term, its topology key and the score of each domain."""

    def filter_reasons(self, room: NodeInfo) -> Sequence[str]:
        """Return the reasons why the rules exclude a node, if any."""
        labels = room.labels
        for spread in self.spreads:
            if spread.must:
                if spread.key not in labels:
                    return (f"{SPREAD_MISMATCH} (missing required label)",)
                has_domains = len(spread.counts) >= spread.min_domains
                min_count = min(spread.counts.values()) if has_domains else 0
                count = spread.counts.get(labels[spread.key], 0)
                if count + spread.itself - min_count > spread.skew_max:
                    return (SPREAD_MISMATCH,)
        # A domain is all nodes with one value of a label, such as a zone.
        if any(labels.get(key) not in domains for key, domains in self.near):
            return (AFFINITY_MISMATCH,)
        if any(labels.get(key) in domains for key, domains in self.apart):
            return (ANTI_AFFINITY_MISMATCH,)
        if any(labels.get(key) in domains for key, domains in self.forbidden):
            return (EXISTING_ANTI_AFFINITY_MISMATCH,)
        return ()

    def score(self, room: NodeInfo) -> float:
        """Score a node by the preferred affinity terms and the soft spread constraints."""
        total = float(sum(weights.get(room.labels.get(key, ""), 0) for key, weights in self.liked))
        for spread in self.spreads:
            if not spread.must:
                total -= 10 * spread.counts.get(room.labels.get(spread.key, ""), 0)
        return total


def has_pod_affinity(pod: Json) -> bool:
    """Return whether a pod has affinity, anti-affinity or topology spread constraints."""
    affinity = pod["spec"].get("affinity") or {}
    return bool(
        affinity.get("podAffinity")
        or affinity.get("podAntiAffinity")
        or pod["spec"].get("topologySpreadConstraints")
    )


def anti_affinity_index(pod: Json) -> Iterable[str]:
    """Return one shared index value for all pods with required anti-affinity."""
    anti_affinity = (pod["spec"].get("affinity") or {}).get("podAntiAffinity") or {}
    return ("all",) if anti_affinity.get(_REQUIRED) else ()


def _selects(rule: Json, pod: Json, other: Json) -> bool:
    """Return whether a term or constraint of `pod` selects the labels of another pod.

    `matchLabelKeys` and `mismatchLabelKeys` compare with the values that `pod` itself has.
    """
    labels, other_labels = labels_of(pod), labels_of(other)
    for field, must_equal in (("matchLabelKeys", True), ("mismatchLabelKeys", False)):
        for key in rule.get(field) or ():
            if key in labels and (other_labels.get(key) == labels[key]) != must_equal:
                return False
    return matches(rule.get("labelSelector"), other_labels)


def _term_matches(term: Json, pod: Json, other: Json, namespaces: Mapping[str, Json]) -> bool:
    """Return whether an affinity term of `pod` matches another pod."""
    namespace = pod["metadata"].get("namespace", "default")
    metadata, selector = other["metadata"], term.get("namespaceSelector")
    names = term.get("namespaces") or ((namespace,) if selector is None else ())
    other_namespace = metadata.get("namespace", "")
    is_in_scope = other_namespace in names or matches(selector, namespaces.get(other_namespace))
    return is_in_scope and _selects(term, pod, other)


def affinity_state_of(
    pod: Json, placed: Sequence[tuple[Json, NodeInfo]], repelling: Sequence[tuple[Json, NodeInfo]],
    rooms: Iterable[NodeInfo], namespaces: Mapping[str, Json] | None = None,
) -> AffinityState | None:  # fmt: skip
    """Compute a pod's affinity state from the scheduled pods, or None if no rule applies.

    `namespaces` holds the labels of each namespace.
    """
    term_matches = partial(_term_matches, namespaces=namespaces or {})
    forbidden = []
    for other, node in repelling:
        terms = other["spec"]["affinity"]["podAntiAffinity"].get(_REQUIRED) or ()
        for term in terms:
            key = term.get("topologyKey", "")
            if key in node.labels and term_matches(term, other, pod):
                forbidden.append((key, frozenset((node.labels[key],))))
    if not has_pod_affinity(pod):
        return AffinityState((), (), forbidden, (), ()) if forbidden else None
    active = [(other, node) for other, node in placed if is_active(other)]
    affinity = pod["spec"].get("affinity") or {}
    pod_affinity, anti_affinity = (
        affinity.get("podAffinity") or {},
        affinity.get("podAntiAffinity") or {},
    )

    def domains_of(term: Json) -> frozenset[str]:
        key = term.get("topologyKey", "")
        return frozenset(
            node.labels[key]
            for other, node in active
            if key in node.labels and term_matches(term, pod, other)
        )

    required = []
    for term in pod_affinity.get(_REQUIRED) or ():
        domains = domains_of(term)
        if not domains and term_matches(term, pod, pod):
            # The first pod of a group with affinity to itself may go anywhere.
            domains = frozenset(node.labels.get(term.get("topologyKey", ""), "") for node in rooms)
        required.append((term.get("topologyKey", ""), domains))
    preferred = []
    for sign, rules in ((1, pod_affinity), (-1, anti_affinity)):
        for weighted in rules.get(_PREFERRED) or ():
            term = weighted["podAffinityTerm"]
            weights = dict.fromkeys(domains_of(term), sign * int(weighted.get("weight", 1)))
            preferred.append((term.get("topologyKey", ""), weights))
    return AffinityState(
        near=required,
        apart=[
            (term.get("topologyKey", ""), domains_of(term))
            for term in anti_affinity.get(_REQUIRED) or ()
        ],
        forbidden=forbidden,
        spreads=[
            _spread(rule, pod, active, rooms)
            for rule in pod["spec"].get("topologySpreadConstraints") or ()
        ],
        liked=preferred,
    )


def _spread(
    rule: Json, pod: Json, active: Sequence[tuple[Json, NodeInfo]], nodes: Iterable[NodeInfo]
) -> SpreadConstraint:
    key, namespace = rule["topologyKey"], pod["metadata"].get("namespace")
    domains = {
        node.name: node.labels[key]
        for node in nodes
        if key in node.labels and _is_eligible(rule, pod["spec"], node)
    }
    counts = Counter(dict.fromkeys(domains.values(), 0))
    for other, node in active:
        metadata = other["metadata"]
        if node.name in domains and metadata.get("namespace") == namespace:
            counts[domains[node.name]] += _selects(rule, pod, other)
    return SpreadConstraint(
        key,
        int(rule.get("maxSkew") or 1),
        rule.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule",
        counts,
        int(_selects(rule, pod, pod)),
        rule.get("minDomains") or 1,
    )


def _is_eligible(rule: Json, pod_spec: Json, node: NodeInfo) -> bool:
    """Return whether a node counts for a spread constraint, by its two inclusion policies."""
    if rule.get("nodeTaintsPolicy") == "Honor" and any(
        taint.get("effect") != "PreferNoSchedule"
        and not tolerates(pod_spec.get("tolerations") or (), taint)
        for taint in node.taints
    ):
        return False
    required = ((pod_spec.get("affinity") or {}).get("nodeAffinity") or {}).get(_REQUIRED)
    return rule.get("nodeAffinityPolicy") == "Ignore" or (
        matches({"matchLabels": pod_spec.get("nodeSelector")}, node.labels)
        and (not required or matches_node_terms(required.get("nodeSelectorTerms") or (), node.node))
    )
