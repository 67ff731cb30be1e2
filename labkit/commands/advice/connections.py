"""Advice on the connections that a failed program in a Pod or on this machine names."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from shlex import quote

from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.diagnose import find_source
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Subject
from labkit.client.diagnosis.mentions import after_failure
from labkit.client.diagnosis.model import BROWSER, Destination
from labkit.client.selection import Selection
from labkit.commands.advice.state import findings_at, first_advice
from labkit.commands.explain.context import Context
from labkit.commands.explain.named import findings_of
from labkit.commands.explain.output import broken_connections


def explain_pod_connection(
    name: str,
    namespace: str,
    command: str,
    output: str,
    selection: Selection,
) -> str | None:
    """Return why the Pod `KIND/NAME` could not connect, or None. Raises LabkitError."""
    with Facts(selection) as facts:
        pod = find_source(facts, name, namespace or facts.namespace)
        if pod is None or isinstance(pod, Container):
            return None
        typed = f"-n {quote(namespace)} {name}" if namespace else name
        return _pod_fault(facts, pod, typed, command, output)


def explain_removed_pod(
    metadata: Json,
    command: str,
    output: str,
    selection: Selection,
) -> str | None:
    """Return why a Pod that `kubectl run --rm` has removed could not connect, or None."""
    with Facts(selection) as facts:
        metadata = {**metadata, "namespace": metadata["namespace"] or facts.namespace}
        pod = {"metadata": metadata, "spec": {"containers": []}}
        return _pod_fault(facts, pod, "", command, output)


def _pod_fault(facts: Facts, pod: Json, typed: str, command: str, output: str) -> str | None:
    subject = Subject("Pod", pod["metadata"]["name"], pod["metadata"]["namespace"])

    def rules(context: Context) -> Iterator[Finding]:
        if cluster := facts.cluster:
            destinations = after_failure(command, cluster.variables(pod), output, cluster.names)
            yield from islice(broken_connections(context, subject, pod, typed, destinations), 1)

    return first_advice(findings_of(facts, subject, rules))


def explain_from_machine(destinations: Sequence[Destination], engine: EngineEvidence) -> str | None:
    """Return why this machine does not reach one of the destinations, or None."""
    subject = Subject("client", BROWSER)

    def rules(context: Context) -> Iterator[Finding]:
        return islice(broken_connections(context, subject, None, BROWSER, destinations), 1)

    return first_advice(findings_at(engine, subject, rules))
