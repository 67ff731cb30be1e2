"""The peers that NetworkPolicies allow beyond the intended ones, for requirements with "only".

A test connection shows that `web` can reach `db`, but not that nothing else can. So these functions
read every policy that selects a pod, and try each rule on the pods that exist and on those that
could be created. They change nothing in the cluster.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.label_selector import matches
from labkit.base.types import Json
from labkit.lessons.checks.state.world import World

_POLICIES = "networkpolicies.networking.k8s.io"
_DNS_PORTS = (53, "dns", "dns-tcp")


class _Candidate(NamedTuple):
    """A pod that exists or could be created."""

    description: str
    namespace: str
    labels: Mapping[str, str]


_DNS = _Candidate("DNS", "kube-system", {"k8s-app": "kube-dns"})


def other_sources(world: World, pod: Json, port: int, allowed: Sequence[Json]) -> list[str]:
    """Describe who may connect to a TCP port of `pod`, apart from the `allowed` pods."""
    intended = [_candidate(source) for source in allowed]
    return _others(world, pod, "Ingress", intended, lambda rule: _opens_port(rule, pod, port))


def other_destinations(world: World, pod: Json, allowed: Sequence[Json]) -> list[str]:
    """Describe what `pod` may connect to, apart from DNS and the `allowed` pods."""
    intended = [_candidate(destination) for destination in allowed]
    intended.append(_DNS)
    return _others(world, pod, "Egress", intended, lambda rule: not _is_for_dns(rule))


def _others(
    world: World,
    pod: Json,
    direction: str,
    intended: list[_Candidate],
    is_relevant: Callable[[Json], bool],
) -> list[str]:
    subject = _candidate(pod)
    if pod["spec"].get("hostNetwork"):
        return [f"{subject.description} uses its node's network, to which no policy applies"]
    policies = [
        policy
        for policy in world.objects(_POLICIES, subject.namespace)
        if direction in policy["spec"]["policyTypes"]
        and matches(policy["spec"].get("podSelector") or {}, subject.labels)
    ]
    if not policies:
        return [f"no policy limits the {direction.lower()} of {subject.description}"]
    cluster = _Cluster(world, subject, intended)
    field = "from" if direction == "Ingress" else "to"
    findings = []
    for policy in policies:
        name = policy["metadata"]["name"]
        for rule in filter(is_relevant, policy["spec"].get(direction.lower()) or ()):
            others = filter(None, map(cluster.unintended, rule.get(field) or [{}]))
            findings += [f"the policy {name} allows connections {field} {who}" for who in others]
    return list(dict.fromkeys(findings))


class _Cluster:
    """The pods on which the peers in the policies of `subject` are tried."""

    def __init__(self, world: World, subject: _Candidate, intended: list[_Candidate]) -> None:
        self._subject = subject
        self._intended = intended
        self._namespaces = {
            namespace["metadata"]["name"]: namespace["metadata"].get("labels") or {}
            for namespace in world.objects("namespaces", "")
        }
        self._outsiders = [*self._new_pods(), *self._other_pods(world)]

    def unintended(self, peer: Json) -> str:
        """Describe one party that a peer selects although it should not, or return ""."""
        if not peer:
            return "any address"
        if "ipBlock" in peer:
            return f"any address in {peer['ipBlock']['cidr']}"
        for outsider in self._outsiders:
            if self._selects(peer, outsider):
                return outsider.description
        selected = [pod for pod in (*self._intended, self._subject) if self._selects(peer, pod)]
        if selected and _names_only(peer.get("podSelector") or {}, selected):
            return ""
        return f"any future pod that matches {json.dumps(peer)}"

    def _new_pods(self) -> Iterator[_Candidate]:
        for namespace in self._namespaces:
            yield _Candidate(f"any new pod in the namespace {namespace}", namespace, {})
        # Selecting DNS by its label in every namespace is a common recipe, so it is accepted.
        originals = [pod for pod in self._intended if pod is not _DNS]
        for namespace in sorted(self._namespaces.keys() - {pod.namespace for pod in originals}):
            for pod in originals:
                text = f"a pod in the namespace {namespace} with the labels of {pod.description}"
                yield _Candidate(text, namespace, pod.labels)

    def _other_pods(self, world: World) -> Iterator[_Candidate]:
        for namespace in self._namespaces:
            for pod in world.objects("pods", namespace):
                has_ended = pod.get("status", {}).get("phase") in ("Succeeded", "Failed")
                if has_ended or "deletionTimestamp" in pod["metadata"]:
                    continue
                candidate = _candidate(pod)
                if not any(_is_replica(candidate, own) for own in (*self._intended, self._subject)):
                    yield candidate

    def _selects(self, peer: Json, pod: _Candidate) -> bool:
        is_in_scope = pod.namespace == self._subject.namespace
        if "namespaceSelector" in peer:
            is_in_scope = matches(peer["namespaceSelector"], self._namespaces.get(pod.namespace))
        return is_in_scope and matches(peer.get("podSelector") or {}, pod.labels)


def _names_only(selector: Json, pods: Sequence[_Candidate]) -> bool:
    """Return whether a selector requires some label to have a value that these pods have."""
    for expression in selector.get("matchExpressions") or ():
        values = {pod.labels.get(expression["key"]) for pod in pods}
        if expression["operator"] == "In" and values.issuperset(expression["values"]):
            return True
    return bool(selector.get("matchLabels"))


def _candidate(pod: Json) -> _Candidate:
    metadata = pod["metadata"]
    labels = metadata.get("labels") or {}
    return _Candidate(f"the pod {metadata['name']}", metadata["namespace"], labels)


def _is_replica(pod: _Candidate, original: _Candidate) -> bool:
    """Return whether a pod has the namespace and labels of `original`, in any revision."""
    labels = {key: value for key, value in original.labels.items() if key != "pod-template-hash"}
    has_labels = bool(labels) and labels.items() <= pod.labels.items()
    return pod == original or (pod.namespace == original.namespace and has_labels)


def _opens_port(rule: Json, pod: Json, port: int) -> bool:
    names = set()
    for container in pod["spec"]["containers"]:
        names |= {p.get("name") for p in container.get("ports") or () if p["containerPort"] == port}
    for entry in rule.get("ports") or [{}]:
        if entry.get("protocol", "TCP") != "TCP":
            continue
        first = entry.get("port", port)
        if first in names or (
            isinstance(first, int) and first <= port <= entry.get("endPort", first)
        ):
            return True
    return False


def _is_for_dns(rule: Json) -> bool:
    ports = rule.get("ports") or [{}]
    return all(entry.get("port") in _DNS_PORTS and "endPort" not in entry for entry in ports)
