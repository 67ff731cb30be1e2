"""The objects that a name means. Each has a key: its kind, a slash and its identity."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from labkit.commands.compose.labels import CONFIG_HASH, PROJECT, SERVICE
from labkit.commands.explain.swarm import MACHINES
from labkit.diagnosis.collect import Facts
from labkit.diagnosis.docker_facts import SWARM_SERVICE
from labkit.diagnosis.kube_kinds import KINDS, resource_of

_DOCKER_KINDS = ("container", "task", "service", "project", "stack", "image", "volume", "network")
_INDIRECT = ("image", "volume", "network")


class Subject(NamedTuple):
    """One name of an object. `kind` is a word of Docker's, or a Kubernetes resource."""

    kind: str
    name: str
    key: str
    namespace: str = ""


def is_kind(word: str) -> bool:
    return word in _DOCKER_KINDS or bool(resource_of(word))


def subjects(facts: Facts) -> Iterator[Subject]:
    """Yield every name that can be asked about. An image stands for its containers, and so on."""
    for container in facts.engines.containers:
        key, image = container.key, container.config["Image"].partition("@")[0]
        names = [("container", container.name), ("task", container.title)]
        if container.label(CONFIG_HASH):
            names.append(("service", container.label(SERVICE)))
            project = container.label(PROJECT)
            yield Subject("project", project, f"project/{project}")
        names += [("image", image), ("image", image.rpartition(":")[0])]
        names += [("volume", mount.get("Name")) for mount in container.details["Mounts"]]
        names += [("network", name) for name in container.endpoints]
        yield from (Subject(kind, name, key) for kind, name in names if name)
    for service in facts.engines.services:
        yield Subject("service", service.name, service.key)
        if service.stack:
            yield Subject("service", service.short_name, service.key)
            yield Subject("stack", service.stack, service.key)
    for node in facts.engines.nodes.rows:
        yield Subject("nodes", node, MACHINES)
    if cluster := facts.whole_cluster:
        for resource in KINDS:
            for obj in cluster.view.every(resource):
                metadata = obj.value["metadata"]
                yield Subject(resource, metadata["name"], obj.key, metadata.get("namespace", ""))


def find_keys(facts: Facts, text: str, namespace: str) -> list[str]:
    """Return what `[KIND/]NAME` means; in other namespaces only if it means nothing here."""
    kind, slash, name = text.partition("/")
    if not (slash and is_kind(kind)):
        kind, name = "", text
    matches = [subject for subject in subjects(facts) if subject.name == name]
    if kind:
        matches = [item for item in matches if item.kind in (kind, resource_of(kind))]
    if namespace:
        return [item.key for item in matches if item.namespace == namespace]
    direct = [item for item in matches if item.kind not in _INDIRECT]
    near = [item for item in direct if item.namespace in ("", facts.namespace)]
    if not matches and len(name) >= 4 and kind in ("", "container"):
        return [item.key for item in facts.engines.containers if item.id.startswith(name)]
    return [item.key for item in near or direct or matches]


def all_keys(facts: Facts, namespace: str) -> list[str]:
    """Return the keys from which everything in the lab, or in one namespace, is reached."""
    keys = []
    if not namespace:
        engines = facts.engines
        containers = [item for item in engines.containers[::-1] if not item.label(SWARM_SERVICE)]
        keys += [MACHINES] if len(engines.nodes.rows) > 1 or facts.blind_spots else []
        keys += [container.key for container in containers]
        keys += [f"project/{item.label(PROJECT)}" for item in containers if item.label(CONFIG_HASH)]
        keys += [service.key for service in engines.services]
    if cluster := facts.whole_cluster:
        from labkit.commands.explain.kube import top_level_keys

        keys += top_level_keys(cluster, namespace)
    return keys
