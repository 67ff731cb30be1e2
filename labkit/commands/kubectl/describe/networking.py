"""Describers for Ingresses and NetworkPolicies."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.services import describe_endpoints, list_slices
from labkit.commands.kubectl.describe.writer import PrefixWriter


def describe_ingress(ask: ApiGetter, value: Json) -> str:
    """Describe an Ingress, with its rules and the endpoints of each backend."""
    metadata, spec, text = value["metadata"], value["spec"], PrefixWriter()
    namespace = metadata["namespace"]

    def format_backend(backend: Json | None) -> str:
        if not backend:
            return "<default>"
        service = backend.get("service")
        if service is None:
            resource = backend.get("resource") or {}
            parts = (("APIGroup", "apiGroup"), ("Kind", "kind"), ("Name", "name"))
            return ", ".join(f"{title}: {resource.get(field)}" for title, field in parts)
        port = service.get("port") or {}
        port_id = port.get("number") or port.get("name")
        return (
            f"{service['name']}:{port_id} ({_addresses(ask, namespace, service['name'], port_id)})"
        )

    load_balancers = ((value.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    text.field(0, "Name", metadata["name"])
    text.labels(0, "Labels", metadata.get("labels"))
    text.field(0, "Namespace", namespace)
    address = ",".join(str(entry.get("ip") or entry.get("hostname")) for entry in load_balancers)
    text.field(0, "Address", address)
    text.field(0, "Ingress Class", spec.get("ingressClassName") or "<none>")
    text.field(0, "Default backend", format_backend(spec.get("defaultBackend")))
    if spec.get("tls"):
        text.line(0, "TLS:")
        for tls in spec["tls"]:
            hosts = ",".join(tls.get("hosts") or ())
            secret = tls.get("secretName")
            text.line(1, f"{secret} terminates {hosts}" if secret else f"SNI routes {hosts}")
    text.line(0, "Rules:")
    text.line(1, "Host\tPath\tBackends")
    text.line(1, "----\t----\t--------")
    rules = spec.get("rules") or ()
    for rule in rules:
        text.line(1, f"{rule.get('host') or '*'}\t")
        for path in (rule.get("http") or {}).get("paths") or ():
            text.line(2, f"\t{path.get('path', '')} \t{format_backend(path['backend'])}")
    if not rules:
        text.line(1, f"*\t*\t{format_backend(spec.get('defaultBackend'))}")
    text.annotations(metadata.get("annotations"))
    show_events(text, ask, value)
    return str(text)


def _addresses(ask: ApiGetter, namespace: str, name: str, port: Any) -> str:
    try:
        service = ask(f"/api/v1/namespaces/{namespace}/services/{name}")
    except CommandError:
        return f'<error: services "{name}" not found>'
    ports = service["spec"].get("ports") or ()
    matching = [declared for declared in ports if port in (declared["port"], declared.get("name"))]
    return describe_endpoints(list_slices(ask, namespace, name), matching[0] if matching else {})


def describe_policy(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a NetworkPolicy: the pods it selects and its ingress and egress rules."""
    metadata, spec, text = value["metadata"], value["spec"], PrefixWriter()
    created_at = datetime.fromisoformat(metadata["creationTimestamp"])
    text.field(0, "Name", metadata["name"])
    text.field(0, "Namespace", metadata["namespace"])
    text.field(0, "Created on", created_at.strftime("%Y-%m-%d %H:%M:%S +0000 UTC"))
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    text.line(0, "Spec:")
    pod_selector = _selector(spec.get("podSelector") or {})
    all_pods = "<none> (Allowing the specific traffic to all pods in this namespace)"
    text.line(1, f"PodSelector:     {pod_selector or all_pods}")
    kinds = spec.get("policyTypes") or ()
    for kind, peers, peer_title in (("ingress", "from", "From"), ("egress", "to", "To")):
        if kind.capitalize() in kinds:
            text.line(1, f"Allowing {kind} traffic:")
            _rules(text, spec.get(kind) or (), peers, peer_title, kind)
        else:
            text.line(1, f"Not affecting {kind} traffic")
    text.line(1, f"Policy Types: {', '.join(kinds)}")
    return str(text)


def _rules(
    text: PrefixWriter, rules: Sequence[Json], peers: str, peer_title: str, kind: str
) -> None:
    if not rules:
        text.line(2, f"<none> (Selected pods are isolated for {kind} connectivity)")
    for number, rule in enumerate(rules):
        if number:
            text.line(2, "----------")
        for port in rule.get("ports") or ():
            text.line(2, f"To Port: {port.get('port', '<any>')}/{port.get('protocol', 'TCP')}")
        if not rule.get("ports"):
            text.line(2, "To Port: <any> (traffic allowed to all ports)")
        if not rule.get(peers):
            peer_role = "source" if kind == "ingress" else "destination"
            text.line(2, f"{peer_title}: <any> (traffic not restricted by {peer_role})")
        for peer in rule.get(peers) or ():
            text.line(2, f"{peer_title}:")
            for field, name in (("namespaceSelector", "NamespaceSelector"),
                                ("podSelector", "PodSelector")):  # fmt: skip
                if peer.get(field) is not None:
                    text.line(3, f"{name}: {_selector(peer[field]) or '<none>'}")
            if peer.get("ipBlock"):
                text.line(3, "IPBlock:")
                text.line(4, f"CIDR: {peer['ipBlock']['cidr']}")
                text.line(4, f"Except: {', '.join(peer['ipBlock'].get('except') or ())}")


def _selector(selector: Json) -> str:
    labels = selector.get("matchLabels") or {}
    requirements = [f"{name}={labels[name]}" for name in sorted(labels)]
    for expression in selector.get("matchExpressions") or ():
        values = f" ({','.join(expression['values'])})" if expression.get("values") else ""
        requirements.append(f"{expression['key']} {str(expression['operator']).lower()}{values}")
    return ",".join(requirements)
