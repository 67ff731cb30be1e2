"""The damage that an attempt at an incident on Kubernetes can do.

A *loss* is something that a goal needs, and of which the lab has no copy left. Where the lab cannot
be searched completely, nothing counts as lost. A *restoration* reverts what an attempt has changed
outside the incident's namespaces, and so would outlast a new start.
"""

from __future__ import annotations

import json
import re
import shlex
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import suppress

from labkit.base.types import Json
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.model import App, fill

Loss = Callable[[App], str]

_WITH_VALUES = ("configmaps", "deployments.apps", "replicasets.apps", "pods", "events")
_RBAC = "rbac.authorization.k8s.io"


def first_loss(*losses: Loss) -> Loss:
    """Return the `loss` of a scene, which reports the first of these that has happened."""

    def loss(app: App) -> str:
        with suppress(Missing), recording():  # such as a node that is down
            for function in losses:
                if sentence := function(app):
                    return fill(sentence, app.values)
        return ""

    return loss


def has_object(app: App, resource: str, name: str, namespace: str = "<app>") -> bool:
    """Return whether an object exists. Its name and namespace may have placeholders."""
    objects = app.world.objects(resource, fill(namespace, app.values))
    return fill(name, app.values) in {obj["metadata"]["name"] for obj in objects}


def deleted_deployment(name: str, namespace: str = "<app>") -> Loss:
    """Return the loss of a Deployment whose manifest the student was not given."""

    def loss(app: App) -> str:
        if has_object(app, "deployments.apps", name, namespace):
            return ""
        for replica_set in app.world.objects("replicasets.apps", fill(namespace, app.values)):
            metadata = replica_set["metadata"]
            is_orphan = not metadata.get("ownerReferences")
            if is_orphan and metadata["name"].startswith(fill(f"{name}-", app.values)):
                return ""
        return (
            f"The Deployment {name} in {namespace} was deleted, and the lab has no copy of its "
            "manifest."
        )

    return loss


def containers_of(app: App, pod: Json, name: str = "") -> list[tuple[World, Container]]:
    """Return the instances of a Pod's containers, or of the named one, each with its node."""
    if "nodeName" not in pod["spec"]:
        return []
    node = app.world.on(pod["spec"]["nodeName"])
    labels = [f"io.kubernetes.pod.uid={pod['metadata']['uid']}"]
    if name:
        labels.append(f"io.kubernetes.container.name={name}")
    return [(node, container) for container in node.containers(label=labels)]


def is_value_gone(app: App, value: str) -> bool:
    """Return whether no object, and no container's environment or log, has a value."""
    # A number must not be mistaken for a part of an ID.
    pattern = re.compile(rf"(?<![0-9a-f]){re.escape(value)}(?![0-9a-f])")
    return not any(map(pattern.search, _texts(app)))


def _texts(app: App) -> Iterator[str]:
    for namespace in (app["app"], "default"):  # a copy is there if `-n` was forgotten
        for resource in _WITH_VALUES:
            yield json.dumps(app.world.objects(resource, namespace))
        for secret in app.world.objects("secrets", namespace):
            for encoded in (secret.get("data") or {}).values():
                yield b64decode(encoded).decode("utf-8", "replace")
    for pod in app.world.objects("pods", app["app"]):
        for node, container in containers_of(app, pod):
            yield str(container.details["Config"].get("Env"))
            yield node.logs(container.id)


def surviving_volumes(app: App) -> list[Json]:
    """Return the PersistentVolumes that may hold data of the incident's claims."""
    claims = app.world.objects("persistentvolumeclaims", app["app"])
    claim_ids = {claim["metadata"]["uid"] for claim in claims}
    volumes: list[Json] = []
    for volume in app.world.objects("persistentvolumes", ""):
        # Its phase follows the deletion of its claim only a moment later.
        is_released = dig(volume, "spec", "claimRef", "uid") not in (None, *claim_ids)
        if is_released and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete":
            continue
        if dig(volume, "spec", "claimRef", "namespace") in (None, app["app"]):
            volumes.append(volume)
    return volumes


def are_records_gone(app: App, line: str, count: int = 1) -> bool:
    """Return whether the namespace's volumes and containers have a line fewer than `count` times.

    A volume can be searched only through a running container that mounts it.
    """
    claims = app.world.objects("persistentvolumeclaims", app["app"])
    volume_names = {claim["metadata"]["name"]: claim["spec"].get("volumeName") for claim in claims}
    unsearched = {volume["metadata"]["name"] for volume in surviving_volumes(app)}
    for pod in app.world.objects("pods", app["app"]):
        for spec in pod["spec"]["containers"]:
            paths = _claim_paths(pod, spec)
            directories = f'{shlex.join(paths.values())} "$DATA_DIR" /tmp'
            search = f"grep -rhsxF {shlex.quote(line)} {directories} | wc -l"
            for node, container in containers_of(app, pod, spec["name"]):
                if not container.running:
                    continue
                matches = node.exec(container.id, ["sh", "-c", search]).stdout.strip()
                if not matches.isdecimal() or int(matches) >= count:
                    return False
                unsearched -= {volume_names.get(claim) for claim in paths}
    return not unsearched


def _claim_paths(pod: Json, container: Json) -> dict[str, str]:
    """Return the path of each claim that a container mounts as a whole."""
    claims = {
        volume["name"]: dig(volume, "persistentVolumeClaim", "claimName")
        for volume in pod["spec"].get("volumes", ())
    }
    paths = {}
    for mount in container.get("volumeMounts", ()):
        if claims.get(mount["name"]) and not (mount.get("subPath") or mount.get("subPathExpr")):
            paths[claims[mount["name"]]] = mount["mountPath"]
    return paths


def restore_cluster(app: App) -> str:
    """Return the script that gives new Pods a node, and ends the namespace's outside rights."""
    return "\n".join([*_free_a_node(app), *_delete_bindings(app)])


def _free_a_node(app: App) -> Iterator[str]:
    """Open the first node, if none is open. Any other cordon or taint may be another level's."""

    def taints(node: Json) -> list[Json]:
        return [t for t in node["spec"].get("taints") or () if t["effect"] != "PreferNoSchedule"]

    nodes = app.world.objects("nodes", "")
    if not nodes or not all(node["spec"].get("unschedulable") or taints(node) for node in nodes):
        return
    name = nodes[0]["metadata"]["name"]
    yield f"kubectl uncordon {name}"
    for taint in taints(nodes[0]):
        if not taint["key"].startswith("node.kubernetes.io/"):  # the cluster's own
            yield f"kubectl taint node {name} {taint['key']}:{taint['effect']}-"


def _delete_bindings(app: App) -> Iterator[str]:
    """Delete the bindings elsewhere that have only the namespace's ServiceAccounts as subjects."""

    def is_own(subject: Json) -> bool:
        account = rf"system:serviceaccount(s:{app['app']}|:{app['app']}:.*)"
        return subject.get("namespace") == app["app"] or bool(
            re.fullmatch(account, subject["name"])
        )

    for resource, namespace in (("clusterrolebindings", ""), ("rolebindings", "default")):
        for binding in app.world.objects(f"{resource}.{_RBAC}", namespace):
            subjects = binding.get("subjects") or ()
            if subjects and all(map(is_own, subjects)):
                name = shlex.quote(binding["metadata"]["name"])
                yield f"kubectl -n default delete {resource} {name}"
