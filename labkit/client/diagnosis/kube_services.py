"""Why a Service does not lead to its Pods: its selector, its ports and their policies."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.pod_containers import declared_ports
from labkit.base.kubeapi.pods import is_ready
from labkit.base.types import Json
from labkit.client.diagnosis.findings import Finding, Section, Severity
from labkit.client.diagnosis.kube_connection import Walk
from labkit.client.diagnosis.kube_facts import (
    Cluster,
    kubectl,
    labels_of,
    name_of,
    namespace_of,
    subject_of,
    why_no_endpoints,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.kube_health import is_starting
from labkit.client.diagnosis.model import Destination, Diagnosis, Hop, listed
from labkit.cluster.kube.network_policy import KIND as POLICIES


def no_endpoints(cluster: Cluster, service: Json) -> Finding:
    """Return why a Service has no ready endpoint at any port."""
    port = next(iter(service["spec"].get("ports") or ()), None)
    text, command = why_no_endpoints(cluster, service, port)
    return subject_of(service).fault(KubeKind.NO_ENDPOINTS, text, command)


def port_findings(
    cluster: Cluster, service: Json, pods: Sequence[Json], section: Section, *, is_off: bool
) -> Iterator[Finding]:
    """Yield the ports of a Service that lead nowhere. With `is_off`, no replica is desired."""
    failures = []
    for port in service["spec"].get("ports") or ():
        to = Destination(name_of(service), port["port"], port["protocol"].lower())
        path = Diagnosis("a client", to)
        Walk(cluster, follows_routes=False).to_service(path, service, to)
        failures.append(path.failure)
        listener = next((hop for hop in path.hops if hop.name == "listener"), None)
        if listener and listener.status == "unknown":
            section.unexamined.append(
                "whether anything listens at a Service’s targetPort, because the sockets "
                "cannot be seen from here"
            )
            yield from _undeclared_target(service, port, pods, listener.command)
        elif listener:
            section.aspects.append("listening sockets")
    severity = Severity.FAULT if all(failures) and not is_off else Severity.NOTE
    for hop in filter(None, failures):
        yield from _failed_hop(cluster, service, pods, hop, severity)


def _failed_hop(
    cluster: Cluster, service: Json, pods: Sequence[Json], hop: Hop, severity: Severity
) -> Iterator[Finding]:
    subject = subject_of(service)
    if hop.name == "endpoints":
        if pods and all(not is_ready(pod) and is_starting(cluster, pod) for pod in pods):
            severity = Severity.UNSETTLED
        yield subject.finding(severity, KubeKind.NO_ENDPOINTS, hop.finding, hop.command)
    # A headless Service only gives names, so its ports need not be in use.
    elif service["spec"].get("clusterIP") != "None":
        yield subject.finding(severity, KubeKind.PORT_UNREACHABLE, hop.finding, hop.command)


def _undeclared_target(
    service: Json, port: Json, pods: Sequence[Json], command: str
) -> Iterator[Finding]:
    """Yield a targetPort that the Pods do not declare. They may listen there all the same."""
    declared = {entry["containerPort"] for pod in pods for entry in declared_ports(pod)}
    target = port.get("targetPort")
    if declared and isinstance(target, int) and target not in declared:
        yield subject_of(service).note(
            KubeKind.UNDECLARED_PORT,
            f"Service {name_of(service)} sends to port {target} (targetPort), and its Pods "
            f"declare only {listed(sorted(declared))}",
            command,
        )


def isolating_policies(
    cluster: Cluster, service: Json, pods: Sequence[Json], *, is_detailed: bool
) -> Iterator[Finding]:
    """Yield the policies that limit who reaches a Service; unless detailed, those without rules."""
    isolating: dict[str, Json] = {}
    for pod in pods:
        policies = _ingress_policies(cluster, pod)
        # Policies add up, so one rule that allows everything undoes all of them.
        rules = [rule for policy in policies for rule in policy["spec"].get("ingress") or ()]
        if all(rule.get("from") or rule.get("ports") for rule in rules):
            isolating |= {name_of(policy): policy for policy in policies}
    for name, policy in isolating.items():
        if is_detailed or not policy["spec"].get("ingress"):
            yield subject_of(service).note(
                KubeKind.ISOLATED,
                f"NetworkPolicy {name} isolates the Pods of Service {name_of(service)}: they "
                "accept only what the ingress rule of some policy allows",
                f"{kubectl(service)} describe networkpolicies",
            )


def _ingress_policies(cluster: Cluster, pod: Json) -> list[Json]:
    policies = []
    for policy in cluster.all(POLICIES, namespace_of(pod)):
        spec = policy["spec"]
        if "Ingress" in spec["policyTypes"] and matches(spec["podSelector"], labels_of(pod)):
            policies.append(policy)
    return policies
