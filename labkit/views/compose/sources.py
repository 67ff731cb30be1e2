"""The view's data: Compose projects, and stacks and namespaces in the same form.

To the response of GET /v1/views/compose it adds `kinds`, `idle` (the services without a container)
and `connections` (those that the configuration names, each with its fault).
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.task_states import (
    is_desired,
    state_of,
)
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.types import Json, JsonDict
from labkit.client.diagnosis.application import Connection, between_containers, between_pods
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.diagnose import shown_failure
from labkit.client.diagnosis.docker_facts import (
    COMPOSE_SERVICE,
    PROJECT,
    Container,
    Service,
)
from labkit.client.targets.source import PublicApiSource

if TYPE_CHECKING:
    from labkit.client import LabClient

_MIN_AGE_S, _CPU_SHARE_DIVISOR = 2.0, 15


class ApplicationSource:
    """The data for `[PROJECT|STACK…]` or `-n NAMESPACE`. Diagnoses are renewed less often."""

    def __init__(self, client: LabClient, words: Sequence[str]) -> None:
        if "-n" in words and (len(words) != 2 or words[0] != "-n"):
            raise InvalidParameter(
                f"cannot read '{' '.join(words)}'", hint="%lab view compose -n NAMESPACE"
            )
        self._client, self._names = client, list(words)
        self._namespace = words[1] if "-n" in words else ""
        self._additions: JsonDict = {}
        self._states: list[object] = []
        self._due_at = 0.0

    def __call__(self) -> JsonDict:
        """Return the current data. Raises LabkitError."""
        data: JsonDict = {"taken_at_ns": time.time_ns(), "called": [], "volumes": []}
        if not self._namespace:
            data = self._client.json("GET", "/v1/views/compose", query={"project": self._names})
        containers, started = data.get("containers", []), time.monotonic()
        states: list[object] = [(row["id"], row["state"]) for row in containers]
        if states != self._states or started >= self._due_at:
            self._additions, self._states = self._read({row["id"] for row in containers}), states
            cost_s = time.monotonic() - started
            self._due_at = started + max(_MIN_AGE_S, _CPU_SHARE_DIVISOR * cost_s)
        return data | {key: [*data.get(key, ()), *rows] for key, rows in self._additions.items()}

    def _read(self, compose_ids: set[str]) -> JsonDict:
        keys = "containers", "networks", "kinds", "idle", "connections"
        data: JsonDict = {key: [] for key in keys}
        with Facts(
            self._client.selection,
            lab=None if isinstance(self._client, PublicApiSource) else self._client,
        ) as facts:
            if self._namespace:
                _add_namespace(data, facts, self._namespace)
                return data
            # The containers are drawn even if a node or a manager does not answer.
            with contextlib.suppress(LabkitError):
                _add_projects(data, facts, compose_ids)
                stacks = {service.stack for service in facts.engines.services} - {""}
                for stack in stacks.intersection(self._names or stacks):
                    _add_stack(data, facts, stack)
        return data


def _add_connections(
    data: JsonDict, facts: Facts, project: str, connections: Iterable[Connection]
) -> None:
    for source, target, result, bypasses_ports in connections:
        failure = shown_failure(facts, result)
        title = f"{source or result.source} → {result.destination}"
        data["connections"].append(
            {
                "project": project,
                "from": source,
                "to": target,
                "port": result.destination.port,
                "bypasses_ports": bypasses_ports,
                "fault": f"{title}: {failure.finding}" if failure else "",
            }
        )


def _add_projects(data: JsonDict, facts: Facts, identifiers: set[str]) -> None:
    engines = facts.engines
    projects: dict[str, dict[str, list[Container]]] = {}
    for container in engines.containers:
        if container.id in identifiers and container.label("com.docker.compose.oneoff") != "True":
            members = projects.setdefault(container.label(PROJECT), {})
            members.setdefault(container.label(COMPOSE_SERVICE), []).append(container)
    for project, members in projects.items():
        _add_connections(data, facts, project, between_containers(engines, members))


def _replica(project: str, service: str, name: str, **fields: Any) -> JsonDict:
    """Return a task or Pod in the form of a project's container."""
    row: JsonDict = {"project": project, "service": service, "name": name, "id": name, "number": ""}
    row |= {"exit_code": 0, "was_stopped": False, "error": "", "restarts": 0, "health": None}
    row |= {key: [] for key in ("depends_on", "networks", "mounts", "talks", "heard")}
    return row | {"network_mode": "", **fields}


def _add_stack(data: JsonDict, facts: Facts, stack: str) -> None:
    engines = facts.engines
    data["kinds"].append((stack, "Stack"))
    containers = {item.label("com.docker.swarm.task.id"): item for item in engines.containers}
    members, networks = {}, set[str]()
    for service in engines.services:
        if service.stack == stack:
            own = [containers[task["ID"]] for task in service.tasks if task["ID"] in containers]
            members[service.short_name] = own
            networks.update(service.aliases)
            tasks = [task for task in service.tasks if is_desired(task)]
            data["containers"] += [
                _task(service, task, containers.get(task["ID"])) for task in tasks
            ]
            data["idle"] += [] if tasks else [(stack, service.short_name)]
    for name in sorted(networks - {network["id"] for network in data["networks"]}):
        key = name.removeprefix(f"{stack}_")
        row = {"id": name, "name": name, "key": key, "project": "" if key == name else stack}
        data["networks"].append(row | {"subnets": ["overlay"], "internal": False})
    _add_connections(data, facts, stack, between_containers(engines, members, stack))


def _task(service: Service, task: Json, container: Container | None) -> JsonDict:
    networks = []
    for name in service.aliases:
        address = ", ".join(container.addresses(name)) if container else ""
        networks.append({"network": name, "address": address, "received": 0, "sent": 0})
    ports: JsonDict = {}
    for port in service.ports:
        if port.get("PublishMode") != "host":
            number = str(port["PublishedPort"])
            ports[f"{number}/{port['Protocol']}"] = [{"HostPort": number}]
    return _replica(
        service.stack,
        service.short_name,
        f"{service.name}.{task.get('Slot') or task['NodeName']}",
        image=task["Spec"]["ContainerSpec"]["Image"].partition("@")[0],
        state=state_of(task).replace("ready", "starting"),
        error=task["Status"].get("Err", ""),
        networks=networks,
        ports=ports,
    )


def _add_namespace(data: JsonDict, facts: Facts, namespace: str) -> None:
    from labkit.client.diagnosis.kube_facts import name_of, why_unready

    cluster = facts.cluster
    if cluster is None:
        raise NotFound("no Kubernetes cluster is running", hint="%lab kube start")
    if cluster.view.get(f"namespaces/{namespace}") is None:
        raise NotFound(f"there is no namespace '{namespace}'", hint="%kubectl get namespaces")
    data["kinds"].append((namespace, "Namespace"))
    members = cluster.workloads(namespace)
    ports: dict[str, JsonDict] = {}
    for entrance in cluster.entrances:
        service, number = (
            cluster.view.value(f"services/{entrance['service']}"),
            entrance["local_port"],
        )
        for pod in cluster.pods_of(service) if service else ():
            published = ports.setdefault(pod["metadata"]["uid"], {})
            published[f"{number}/{entrance['protocol']}"] = [{"HostPort": str(number)}]
    for name, pods in members.items():
        data["idle"] += [] if pods else [(namespace, name)]
        for pod in pods:
            statuses = pod["status"].get("containerStatuses") or ()
            fields = {
                "image": ", ".join(spec["image"] for spec in pod["spec"]["containers"]),
                "state": "not ready" if why_unready(pod) else "ready",
                "error": why_unready(pod),
                "restarts": sum(status["restartCount"] for status in statuses),
                "ports": ports.get(pod["metadata"]["uid"], {}),
            }
            data["containers"].append(_replica(namespace, name, name_of(pod), **fields))
    _add_connections(data, facts, namespace, between_pods(cluster, namespace, members))
