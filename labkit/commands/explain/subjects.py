"""The objects that a name means. Each has a key: its kind, a slash and its identity."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from labkit.client.diagnosis.collect import APPLICATION_RESOURCES, Facts
from labkit.client.diagnosis.docker_facts import SWARM_SERVICE
from labkit.commands.compose.labels import CONFIG_HASH, PROJECT, SERVICE
from labkit.commands.explain.swarm import MACHINES

_DOCKER_KINDS = ("container", "task", "service", "project", "stack", "image", "volume", "network")
_INDIRECT = ("image", "volume", "network", "release")


class ObjectName(NamedTuple):
    """One name of an object. `kind` is a word of Docker's, or a Kubernetes resource."""

    kind: str
    name: str
    key: str
    namespace: str = ""


def is_kind(facts: Facts, word: str) -> bool:
    """Return whether a word is a kind of Docker's, or one that the selected cluster serves."""
    return word in _DOCKER_KINDS or bool(facts.kinds.resource_of(word))


def names_in(facts: Facts) -> Iterator[ObjectName]:
    """Yield the names of the parts of applications. An image stands for its containers."""
    for container in facts.engines.containers:
        key, image = container.key, container.config["Image"].partition("@")[0]
        names = [("container", container.name), ("task", container.title)]
        if container.label(CONFIG_HASH):
            names.append(("service", container.label(SERVICE)))
            project = container.label(PROJECT)
            yield ObjectName("project", project, f"project/{project}")
        names += [("image", image), ("image", image.rpartition(":")[0])]
        names += [("volume", mount.get("Name")) for mount in container.details["Mounts"]]
        names += [("network", name) for name in container.endpoints]
        yield from (ObjectName(kind, name, key) for kind, name in names if name)
    for service in facts.engines.services:
        yield ObjectName("service", service.name, service.key)
        if service.stack:
            yield ObjectName("service", service.short_name, service.key)
            yield ObjectName("stack", service.stack, service.key)
    for node in facts.engines.nodes.rows:
        yield ObjectName("nodes", node, MACHINES)
    yield from _kube_names(facts, APPLICATION_RESOURCES)


def _kube_names(facts: Facts, resources: Sequence[str]) -> Iterator[ObjectName]:
    if facts.whole_cluster and (cluster := facts.cluster_with(*resources)):
        for resource in resources:
            for obj in cluster.view.every(resource):
                metadata = obj.value["metadata"]
                yield ObjectName(resource, metadata["name"], obj.key, metadata.get("namespace", ""))
                release = (metadata.get("annotations") or {}).get("meta.helm.sh/release-name")
                if release and not metadata.get("ownerReferences"):
                    yield ObjectName("release", release, obj.key, metadata.get("namespace", ""))


def _removed_pods(facts: Facts) -> Iterator[ObjectName]:
    """Yield the Pods of which only warnings are left. Those events stand for them."""
    if facts.whole_cluster:
        from labkit.client.diagnosis.kube_departed import departed_warnings
        from labkit.client.diagnosis.kube_facts import key_of, namespace_of

        for warning in departed_warnings(facts.whole_cluster):
            name = warning["involvedObject"]["name"]
            yield ObjectName("pods", name, key_of("events", warning), namespace_of(warning))


def find_keys(facts: Facts, text: str, namespace: str) -> list[str]:
    """Return what `[KIND/]NAME` means; in other namespaces only if it means nothing here.

    Without a kind, the parts of an application come first: `web` is rarely the Role of that name.
    """
    kind, slash, name = text.partition("/")
    if not (slash and is_kind(facts, kind)):
        kind, name = "", text
    matches = _matches(facts, kind, name)
    if namespace:  # as in kubectl, it does not apply to a kind that has no namespaces
        scopes = (namespace, "") if kind and kind not in _DOCKER_KINDS else (namespace,)
        return [item.key for item in matches if item.namespace in scopes]
    if not matches and len(name) >= 4 and kind in ("", "container"):
        return [item.key for item in facts.engines.containers if item.id.startswith(name)]
    return [item.key for item in _nearest(matches, facts.namespace)]


def _matches(facts: Facts, kind: str, name: str) -> list[ObjectName]:
    """Return the objects of a name, from the first group of `_candidates` that has any."""
    kinds = (kind, facts.kinds.resource_of(kind)) if kind else ()
    for candidates in _candidates(facts, kind):
        matches = [item for item in candidates if item.name == name]
        if kind:
            matches = [item for item in matches if item.kind in kinds]
        if matches:
            return matches
    return []


def _candidates(facts: Facts, kind: str) -> Iterator[Iterator[ObjectName]]:
    """Yield the applications' parts, then all other stored objects, and last the removed Pods."""
    yield names_in(facts)
    resource = facts.kinds.resource_of(kind) if kind else ""
    if resource:
        yield _kube_names(facts, [resource])
    elif not kind and facts.cluster_target:
        yield _kube_names(facts, facts.stored_resources)
    if not kind or resource == "pods":
        yield _removed_pods(facts)


def _nearest(matches: list[ObjectName], namespace: str) -> list[ObjectName]:
    """Prefer an object to those that only use an image or a volume, and the current namespace."""
    direct = [item for item in matches if item.kind not in _INDIRECT]
    near = [item for item in direct if item.namespace in ("", namespace)]
    return near or direct or matches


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
    if facts.whole_cluster:
        from labkit.commands.explain.kube import top_level_keys

        keys += top_level_keys(facts, namespace)
    return keys
