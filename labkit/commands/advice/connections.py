"""Advice from the diagnosis of the connections that a failed program names."""

from __future__ import annotations

from collections.abc import Sequence
from shlex import quote

from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.diagnose import Source, confirm, find_source, walk
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.mentions import after_failure, may_name_destination
from labkit.client.diagnosis.model import Destination
from labkit.client.diagnosis.practice import concerns_drill, is_advice_paused, names_drill
from labkit.client.diagnosis.traffic import container_traffic, traffic_findings
from labkit.client.diagnosis.verdict import ATTEMPT
from labkit.client.targets.selection import DEFAULT_NODE

_DESTINATIONS_MAX = 4


def explain_connection(
    source: Json, command: str, output: str, engine: EngineEvidence
) -> str | None:
    """Return why a container, given by its details, could not connect, or None."""
    if not may_name_destination(f"{output}\n{command}"):
        return None
    container = Container(source, engine.client.lab_node or DEFAULT_NODE)
    with Facts(engine.client) as facts:
        destinations = after_failure(command, container.variables, output, facts.engines.names)
        return _first_fault(facts, container, container.id and container.title, destinations)


def explain_attempts(source: Json, engine: EngineEvidence) -> str | None:
    """Return the latest recorded connection of a container that fails, or None."""
    container = Container(source, engine.client.lab_node)
    if not container.node or names_drill(container.name):
        return None
    with Facts(engine.client) as facts:
        if all(row["has_succeeded"] for row in facts.outbound(container.id) or ()):
            return None
        traffic = list(container_traffic(facts.engines, container))
        findings = traffic_findings(traffic, "", has_crashed=not container.is_live)
        faults = [finding.text for finding in findings if finding.is_fault]
    return faults[-1] if faults else None


def explain_pod_connection(name: str, namespace: str, command: str, output: str) -> str | None:
    """Return why the Pod `KIND/NAME` could not connect, or None. Raises LabkitError."""
    with Facts() as facts:
        pod = find_source(facts, name, namespace or facts.namespace)
        if pod is None or isinstance(pod, Container):
            return None
        typed = f"-n {quote(namespace)} {name}" if namespace else name
        return _pod_fault(facts, pod, typed, command, output)


def explain_removed_pod(metadata: Json, command: str, output: str) -> str | None:
    """Return why a Pod that `kubectl run --rm` has removed could not connect, or None."""
    with Facts() as facts:
        metadata = {**metadata, "namespace": metadata["namespace"] or facts.namespace}
        pod = {"metadata": metadata, "spec": {"containers": []}}
        return _pod_fault(facts, pod, "", command, output)


def _pod_fault(facts: Facts, pod: Json, typed: str, command: str, output: str) -> str | None:
    if facts.cluster is None:
        return None
    variables = facts.cluster.variables(pod)
    destinations = after_failure(command, variables, output, facts.cluster.names)
    return _first_fault(facts, pod, typed, destinations)


def explain_from_machine(destinations: Sequence[Destination], engine: EngineEvidence) -> str | None:
    """Return why this machine does not reach one of the destinations, or None."""
    with Facts(engine.client) as facts:
        return _first_fault(facts, None, "browser", destinations)


def _first_fault(
    facts: Facts, source: Source, typed: str, destinations: Sequence[Destination]
) -> str | None:
    """Return the first fault. `typed` names the source for `%explain`, if it still exists."""
    for to in () if is_advice_paused() else destinations[:_DESTINATIONS_MAX]:
        result = walk(facts, source, to)
        if result.failure is None:
            continue  # a connection that works is not touched
        header = f"--host {to.host_header} " if to.host_header else ""
        line = f"`%explain {header}{typed} {quote(str(to))}`" if typed else "`%explain`"
        if concerns_drill(result):
            return f"{line} examines a connection; in a drill, that counts as a hint"
        if to.port:
            confirm(facts, source, result)
        if (hop := result.failure) and hop.name != ATTEMPT:
            end = "" if hop.finding.endswith("?") else "."
            return f"{hop.finding}{end} {line} shows each hop" if typed and to.port else hop.finding
    return None
