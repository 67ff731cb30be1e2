"""The entry points: find the source, walk to the destination, and try the connection."""

from __future__ import annotations

import contextlib
from shlex import join
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.types import Json
from labkit.client.diagnosis.browser_connection import walk_from_browser
from labkit.client.diagnosis.client_settings import check_container_settings, check_shell_settings
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import (
    COMPOSE_SERVICE,
    PROJECT,
    STACK,
    SWARM_SERVICE,
    Container,
)
from labkit.client.diagnosis.docker_ports import reach_container
from labkit.client.diagnosis.model import (
    BROWSER,
    Destination,
    Diagnosis,
    Hop,
    listed,
    parse_destination,
)
from labkit.client.diagnosis.verdict import ATTEMPT, add_attempt
from labkit.client.selection import Selection
from labkit.records.help_policy import Help

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster

Source = Container | Json | None
"""A container, a Pod, or None for the browser."""

_DOCKER_KINDS = ("", "container", "service", "task")


def diagnose(
    source: str,
    destination: str | Destination,
    *,
    namespace: str = "",
    attempt: bool = True,
    selection: Selection,
) -> Diagnosis:
    """Diagnose a connection on the selected engine or cluster. Raises LabkitError."""
    with Facts(selection) as facts:
        return _diagnose(facts, source, destination, namespace, attempt=attempt)


def _diagnose(
    facts: Facts, source: str, destination: str | Destination, namespace: str, *, attempt: bool
) -> Diagnosis:
    to = parse_destination(destination) if isinstance(destination, str) else destination
    origin = find_source(facts, source, namespace)
    result = walk(facts, origin, to)
    state = _source_hop(facts, origin)
    if attempt and (state is None or state.status == "ok"):
        confirm(facts, origin, result)
    if state is not None:
        result.hops.insert(0, state)
    return result


def shown_failure(facts: Facts, result: Diagnosis) -> Hop | None:
    """Return the first failing hop of a connection, if it may be shown unasked."""
    hop = result.failure
    return hop if hop and facts.help.allows(Help.DIAGNOSIS, *result.texts) else None


def failure_of(
    source: str,
    destination: str | Destination,
    namespace: str = "",
    *,
    selection: Selection,
) -> Hop | None:
    """Return the first failing hop, if one is known and may be shown. Nothing is sent."""
    with contextlib.suppress(LabkitError, OSError), Facts(selection) as facts:
        return shown_failure(facts, _diagnose(facts, source, destination, namespace, attempt=False))
    return None


def failure_at_port(
    container: str,
    port: int,
    selection: Selection,
) -> Hop | None:
    """Return why a container does not answer its own host at a port, as `failure_of` does."""
    with contextlib.suppress(LabkitError, OSError), Facts(selection) as facts:
        if target := _find_container(facts, container):
            result = Diagnosis(BROWSER, Destination(container, port))
            addresses = facts.engines.owner(target).addresses() or ["127.0.0.1"]
            reach_container(result, facts.engines, "", target, addresses, result.destination)
            return shown_failure(facts, result)
    return None


def walk(facts: Facts, source: Source, to: Destination) -> Diagnosis:
    """Return the hops that the state shows."""
    if isinstance(source, Container):
        result = walk_from_container(facts.engines, source, to)
        check_container_settings(result, facts.engines, source)
        return result
    if source is None:
        is_lab = facts.cluster_target is not None and facts.cluster_target.is_lab
        result = walk_from_browser(
            facts.engines, facts.cluster if is_lab else None, facts.machine, to
        )
        check_shell_settings(result, facts.engines)
        return result
    from labkit.client.diagnosis.kube_connection import walk_from_pod

    return walk_from_pod(_cluster(facts), source, to)


def confirm(facts: Facts, source: Source, result: Diagnosis) -> None:
    """Try the connection, and add the outcome to its diagnosis."""
    node, identifier, shell, is_lab = "", "", "", bool(facts.engine.lab_node)
    if isinstance(source, Container):
        node, identifier, shell = source.node, source.id or "-", facts.engines.server(source).shell
    elif source is not None:
        node, identifier = source["spec"].get("nodeName", ""), source["metadata"].get("uid", "-")
        shell, is_lab = _cluster(facts).server(source).shell, _cluster(facts).is_lab
    to = result.probe or result.destination
    argv = ["nc", "-zvu" if to.protocol == "udp" else "-zv", "-w", "2", to.host, str(to.port)]
    if to.scheme:
        header = ["--header", f"Host: {to.host_header}"] if to.host_header else []
        argv = ["wget", "-O-", *header, str(to)]
    elif source is None and result.proxy and result.failure and to.protocol == "tcp":
        argv = ["curl", "-m", "2", str(to)]  # `nc -z` reports success as soon as a proxy accepts
    command = f"{shell} {join(argv)}".strip()
    if not is_lab:
        result.unknown(ATTEMPT, "not tried: only the lab’s own connections can be", command)
    elif result.probe is None:
        result.unknown(ATTEMPT, "not tried, because it could leave the lab", command)
    else:
        try:
            add_attempt(result, facts.attempt(node, identifier, to), command)
        except (LabkitError, OSError) as error:
            result.unknown(ATTEMPT, f"not tried: {error}", command)


def _cluster(facts: Facts) -> Cluster:
    if facts.cluster is None:
        raise NotFound("no Kubernetes cluster is running", hint="labkit kube start")
    return facts.cluster


def _source_hop(facts: Facts, source: Source) -> Hop | None:
    if source is None:
        return None
    if isinstance(source, Container):
        finding, command = f"{source.title} {source.condition}", f"{source.docker} ps -a"
        return Hop("source", "ok" if source.state == "running" else "failed", finding, command)
    from labkit.client.diagnosis.kube_facts import address_of, kubectl, name_of, why_unready

    name, node = name_of(source), source["spec"].get("nodeName", "")
    command = f"{kubectl(source)} get pod {name} -o wide"
    if not address_of(source):
        return Hop("source", "failed", f"Pod {name} {why_unready(source)}", command)
    if (status := _cluster(facts).nodes.status(node)) != "running":
        return Hop("source", "failed", f"Pod {name} is on node {node}, which is {status}", command)
    return Hop("source", "ok", f"Pod {name} has {address_of(source)} on node {node}", command)


def find_source(facts: Facts, text: str, namespace: str = "") -> Source:
    """Return what `[KIND/]NAME` means; of replicas, one that runs. Raises LabkitError."""
    if text == BROWSER:
        return None
    kind, _, name = text.rpartition("/")
    container = _find_container(facts, name) if kind in _DOCKER_KINDS and not namespace else None
    if container and (kind or not (facts.cluster_target and facts.cluster_target.is_lab)):
        return container
    pod = _find_pod(facts, kind, name, namespace or facts.namespace)
    if container and pod:
        raise InvalidParameter(
            f"{name} means both a container and a Pod",
            hint=f"write container/{container.name} or pod/{pod['metadata']['name']}",
        )
    if container is None and pod is None:
        raise NotFound(
            f"cannot start from '{text}': no container, task or Pod has that name",
            hint="`docker ps -a` and `kubectl get pods -A` list them; -n selects a namespace",
        )
    return container or pod


def _find_container(facts: Facts, name: str) -> Container | None:
    exact, replicas = [], []
    for container in facts.engines.containers if name else ():
        service = container.label(SWARM_SERVICE)
        short_name = service.removeprefix(f"{container.label(STACK)}_")
        has_id = len(name) >= 12 and container.id.startswith(name)
        if has_id or name in (container.name, container.title, service):
            exact.append(container)
        elif name in (container.label(COMPOSE_SERVICE), short_name):
            replicas.append(container)
    replicas = [container for container in replicas if container.is_live] or replicas
    if not exact and len({(item.label(PROJECT), item.label(STACK)) for item in replicas}) > 1:
        raise InvalidParameter(
            f"several applications have a service {name}",
            hint=f"name one container: {listed(container.title for container in replicas)}",
        )
    node = facts.engine.lab_node
    return min(
        exact or replicas,
        key=lambda item: (item.state != "running", item.node != node, item.name),
        default=None,
    )


def _find_pod(facts: Facts, kind: str, name: str, namespace: str) -> Json | None:
    if facts.cluster is None:
        return None
    from labkit.client.diagnosis.kube_facts import WORKLOADS

    cluster, resources = facts.cluster, ["pods", *WORKLOADS]
    if kind:
        resources = [facts.kinds.resource_of(kind)]
    for resource in resources:
        if resource not in ("pods", "services", *WORKLOADS):
            continue
        obj = cluster.view.value(f"{resource}/{namespace}/{name}")
        if obj is None:
            continue
        pods = [obj] if resource == "pods" else cluster.pods_of(obj)
        if not pods:
            hint = f"kubectl -n {namespace} describe {resource} {name}"
            raise Conflict(f"cannot start from {name}: it has no Pod", hint=hint)
        return dict(pods[0])
    return None
