"""The objects that a view's argument names, in Docker, Compose, Swarm and Kubernetes alike."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labkit.base.errors import NotFound
from labkit.base.kubeapi.workloads import WORKLOADS
from labkit.base.network.port_argument import port_in
from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_facts import (
    COMPOSE_SERVICE,
    PROJECT,
    SWARM_SERVICE,
    Container,
    Engines,
    Service,
)
from labkit.client.diagnosis.kube_kinds import Kinds, resource_of

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster


ROUTE_KINDS = ("Ingress", "HTTPRoute", "Gateway")
WORKLOAD_KINDS = tuple(map(Kinds().kind_of, WORKLOADS))
_SHORT_ID_MIN = 4


@dataclass
class Subject:
    """One object. `word` names it without ambiguity, as in `deployment/web`."""

    kind: str
    name: str
    word: str
    containers: Sequence[Container] = ()
    """Its containers, the one to show first. In Kubernetes, those of its first Pod."""
    service: Service | None = None
    """The Swarm service that it is, or is a part of."""
    obj: Json = field(default_factory=dict)
    """The Kubernetes object that it is."""
    pods: Sequence[Json] = ()

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"

    @property
    def is_live(self) -> bool:
        return any(container.is_live for container in self.containers)

    @property
    def is_drawn(self) -> bool:
        """Whether some view draws objects of its kind."""
        return not self.obj or self.kind in ("Service", *WORKLOAD_KINDS, *ROUTE_KINDS)

    @property
    def scope(self) -> list[str]:
        """The arguments that select a Kubernetes object's namespace."""
        own = self.name if self.kind == "Namespace" else ""
        return ["-n", self.obj["metadata"].get("namespace", own)]


def docker_subjects(facts: Facts, word: str) -> list[Subject]:
    """Return what `[KIND/]NAME`, `NODE/NAME`, an ID or a published port means in Docker."""
    kind, _, name = word.rpartition("/")
    if port := port_in(word):
        kind, name = "", word
    containers = sorted(facts.engines.containers, key=lambda item: item.details["Created"])[::-1]
    containers.sort(key=lambda item: (not item.is_live, item.node != facts.engine.lab_node))
    if kind in facts.engines.nodes.rows:
        kind, containers = "container", [item for item in containers if item.node == kind]
    subjects = list(_single_containers(facts.engines, containers, name, port))
    subjects += _swarm_services(facts.engines, containers, name, port)
    subjects += _compose_services(containers, name)
    return [
        subject
        for subject in subjects
        if kind in ("", subject.kind.split()[-1], subject.word.partition("/")[0])
    ]


def _single_containers(
    engines: Engines, containers: Sequence[Container], name: str, port: int
) -> Iterator[Subject]:
    services = {service.name: service for service in engines.services}
    for container in containers:
        has_id = len(name) >= _SHORT_ID_MIN and not port and container.id.startswith(name)
        has_port = port and any(binding.host_port == port for binding in container.bindings)
        if has_id or has_port or name in (container.name, container.title):
            service = container.label(SWARM_SERVICE)
            kind, word = "task" if service else "container", f"container/{container.title}"
            yield Subject(kind, container.title, word, [container], services.get(service))
            return


def _swarm_services(
    engines: Engines, containers: Sequence[Container], name: str, port: int
) -> Iterator[Subject]:
    # Of a stack, the service with a published port is its entrance.
    for service in sorted(engines.services, key=lambda service: not service.ports):
        own = [item for item in containers if item.label(SWARM_SERVICE) == service.name]
        has_port = port and any(row.get("PublishedPort") == port for row in service.ports)
        if has_port or name in (service.name, service.short_name):
            yield Subject("Swarm service", service.name, f"service/{service.name}", own, service)
        elif name and name == service.stack:
            yield Subject("stack", name, f"stack/{name}", own, service)
        elif any(name == f"{service.name}.{task.get('Slot')}" for task in service.tasks):
            yield Subject("task", name, f"container/{name}", [], service)
    own = [item for item in containers if name and item.label(SWARM_SERVICE) == name]
    if own and engines.is_swarm_unseen:  # tasks run on without a quorum
        yield Subject("Swarm service", name, f"service/{name}", own)


def _compose_services(containers: Sequence[Container], name: str) -> Iterator[Subject]:
    # A container that only runs a project's image inherits the other labels.
    members = [item for item in containers if item.label("com.docker.compose.config-hash")]
    members.sort(key=lambda item: (not item.is_live, not item.bindings))
    for kind, label in (("service", COMPOSE_SERVICE), ("project", PROJECT)):
        if own := [item for item in members if item.label(label) == name]:
            yield Subject(f"Compose {kind}", name, f"{kind}/{name}", own)


def kube_subjects(facts: Facts, word: str, namespace: str) -> list[Subject]:
    """Return what `[KIND/]NAME`, `KIND/NAME/CONTAINER` or a node port means in the lab's cluster.

    Without a `namespace`, those in the context's come first. Raises LabkitError.
    """
    target = facts.cluster_target
    cluster = facts.whole_cluster if target and target.is_lab else None
    if cluster is None:
        return []
    kind, name, container, port = "", word, "", port_in(word)
    if "/" in word and not port:
        kind, name, container, *_ = [*word.split("/"), ""]
    # Without a kind, a word may be a view's own argument, such as a namespace or a node.
    resources = ["services", *WORKLOADS, *map(resource_of, ROUTE_KINDS)]
    if kind:
        resources = list(filter(None, [facts.kinds.resource_of(kind)]))
        facts.cluster_with(*resources)
    subjects = []
    for resource in resources:
        is_namespaced = facts.kinds.resources[resource].namespaced
        for obj in cluster.all(resource, namespace if is_namespaced else ""):
            has_port = port and resource == "services" and port in _outer_ports(cluster, obj)
            if has_port or obj["metadata"]["name"] == name:
                subjects.append(_kube_subject(cluster, resource, obj, container))
    near = [subject for subject in subjects if subject.scope[1] == facts.namespace]
    return near or subjects


def service_behind(cluster: Cluster, subject: Subject) -> Subject | None:
    """Return the first Service to which a route leads, or the one that an ExternalName names."""
    from labkit.client.diagnosis.route_samples import sample_requests
    from labkit.client.diagnosis.service_backends import resolve_alias

    services = [subject.obj] if subject.kind == "Service" else []
    if subject.kind in ROUTE_KINDS:
        for _, _, backends in sample_requests(cluster, subject.kind, subject.obj):
            services += backends
    service = resolve_alias(cluster, services[0]) if services else subject.obj
    return None if service == subject.obj else _kube_subject(cluster, "services", service, "")


def _outer_ports(cluster: Cluster, obj: Json) -> Iterator[int]:
    """Yield a Service's node ports, and the ports of this machine that lead to it."""
    key = f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
    for entrance in cluster.entrances:
        if entrance["service"] == key:
            yield entrance["local_port"]
    yield from (port["nodePort"] for port in obj["spec"].get("ports") or () if port.get("nodePort"))


def _kube_subject(cluster: Cluster, resource: str, obj: Json, container: str) -> Subject:
    from labkit.client.diagnosis.service_backends import backend_pods

    kind, pods = obj["kind"], [obj]
    if resource == "services":
        pods = backend_pods(cluster, obj)
    elif resource != "pods":
        pods = cluster.pods_behind(resource, obj)
    pods.sort(key=lambda pod: pod["metadata"]["creationTimestamp"], reverse=True)
    pods.sort(
        key=lambda pod: (
            "deletionTimestamp" in pod["metadata"],
            pod["status"].get("phase") != "Running",
            cluster.nodes.status(pod["spec"].get("nodeName", "")) != "running",
        )
    )
    containers = []
    for pod in pods[:1]:
        started = cluster.started(pod)
        names = [
            spec["name"]
            for key in ("containers", "initContainers", "ephemeralContainers")
            for spec in pod["spec"].get(key) or ()
        ]
        if container and container not in names:
            raise NotFound(
                f"Pod {pod['metadata']['name']} has no container {container}",
                hint=f"one of: {', '.join(names)}",
            )
        containers = [
            started[name] for name in names if name in started and container in ("", name)
        ]
    containers.sort(key=lambda item: not item.is_live)
    name = obj["metadata"]["name"]
    # `service/` is also Docker's word.
    word = f"{'svc' if kind == 'Service' else kind.lower()}/{name}"
    return Subject(kind, name, word, containers, obj=obj, pods=pods)
