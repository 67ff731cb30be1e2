"""The list of a lab's objects, with keys that find their counterparts in another lab."""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix

LAB_HOST = "lab host"
"""The group of the lab host's node in a swarm, which has the name of the student's machine."""
UNUSED = "unused"
"""The group of an anonymous volume that no container mounts."""

_GENERATED_NAME = re.compile(r"[a-z]+_[a-z]+\d?")
_CONTROLLED = {"com.docker.swarm.task.id", "io.kubernetes.pod.uid"}
_BUILT_IN = (
    "bridge",
    "host",
    "none",
    "ingress",
    "docker_gwbridge",
    "kubernetes",
    "kube-root-ca.crt",
)
_SANDBOX_IMAGE = "registry.k8s.io/pause:"
"""A kubelet builds it for its first pod, which may start between two cells."""
_RESOURCES = ("pods", "deployments.apps", "statefulsets.apps", "services", "configmaps")


class Item(NamedTuple):
    """One object in a lab.

    An object with a generated name has a `group`, which describes it in a way that holds in any
    lab, and a `rank`, its position in that group from the newest. `version` changes when a command
    changes the object. It `is_managed` if a controller has created it.
    """

    kind: str
    id: str
    name: str
    group: str = ""
    created: str = ""
    version: str = ""
    is_managed: bool = False
    rank: int = 0
    binds: tuple[str, ...] = ()
    """The paths of the host that a container mounts."""


def take_inventory(docker: BoundedHttpClient, lab: BoundedHttpClient) -> dict[str, Item]:
    """List a lab's objects by ID. Its responses are untrusted, and no error is raised."""
    items: dict[str, Item] = {}
    with suppress(LabkitError, LookupError, TypeError, ValueError, AttributeError):
        for item in _items(docker, lab):
            items.setdefault(item.id, item)
    counts = Counter[tuple[str, str]]()
    for item in sorted(items.values(), key=lambda item: str(item.created), reverse=True):
        items[item.id] = item._replace(rank=counts[item.kind, item.group])
        counts[item.kind, item.group] += 1
    return items


def selected_inventory(paths: LabPaths) -> dict[str, Item]:
    """List the objects of a lab, without starting it."""
    if not paths.lab_socket.exists():
        return {}
    return take_inventory(_client(paths.docker_socket), _client(paths.lab_socket))


def running_engines(paths: LabPaths) -> list[BoundedHttpClient]:
    """Return a lab's running engines, without starting it. Raises LabkitError."""
    if not paths.lab_socket.exists():
        return []
    docker, lab = _client(paths.docker_socket), _client(paths.lab_socket)
    return list(_engines(docker, lab, lab.get("/v1/activity")).values())


def _client(socket: Path) -> BoundedHttpClient:
    return BoundedHttpClient(partial(connect_unix, socket), timeout_s=3.0)


def _engines(
    docker: BoundedHttpClient, lab: BoundedHttpClient, activity: dict[str, Any]
) -> dict[str, BoundedHttpClient]:
    running = [name for name, status in activity["nodes"].items() if status == "running"]
    return {name: lab.behind(f"/v1/engines/{name}") for name in running} | {"default": docker}


def _digest(*values: Any) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:12]


def _items(docker: BoundedHttpClient, lab: BoundedHttpClient) -> Iterator[Item]:
    activity = lab.get("/v1/activity")
    engines = _engines(docker, lab, activity)
    for name, engine in reversed(engines.items()):
        yield from _engine_items(engine, "" if name == "default" else f" on {name}")
    if activity["has_kubernetes"]:
        for resource in _RESOURCES:
            yield from (_kube_item(resource, v) for v in lab.get(f"/v1/kube/objects/{resource}"))
    for engine in engines.values() if activity["has_swarm"] else ():
        if engine.get("/info")["Swarm"].get("ControlAvailable"):
            yield from _swarm_items(engine, docker.get("/info")["Swarm"].get("NodeID"))
            break


def _engine_items(engine: BoundedHttpClient, place: str) -> Iterator[Item]:
    """Yield an engine's objects. A node's `place` is part of the kind: an ID works only there."""
    mount_points: dict[str, str] = {}
    for container in engine.get("/containers/json", {"all": "1"}):
        item = _container_item(container, place)
        for mount in container.get("Mounts") or ():
            if mount.get("Name"):
                mount_points[mount["Name"]] = f"{item.group or item.name}:{mount['Destination']}"
        yield item
    for volume in engine.get("/volumes")["Volumes"] or ():
        yield _volume_item(volume, place, mount_points)
    for network in engine.get("/networks"):
        kind = "network" if network.get("Scope") == "swarm" else f"network{place}"
        is_managed = bool(place) or network["Name"] in _BUILT_IN
        yield Item(kind=kind, id=network["Id"], name=network["Name"], is_managed=is_managed)
    for image in engine.get("/images/json"):
        yield from _image_items(image, place)


def _container_item(container: dict[str, Any], place: str) -> Item:
    name, labels = container["Names"][0].lstrip("/"), container.get("Labels") or {}
    is_managed = not _CONTROLLED.isdisjoint(labels)
    group = ""
    if is_managed:  # the name holds a random ID, and a task's slot may be on another node
        name_in_pod = labels.get("io.kubernetes.container.name", "")
        service = labels.get("com.docker.swarm.service.name", "")
        group = f"{name_in_pod} {container['Image']}" if name_in_pod else service
    elif _GENERATED_NAME.fullmatch(name):
        group = f"{container['Image']} {container['Command']}"
    mounts = container.get("Mounts") or ()
    networks = sorted((container.get("NetworkSettings") or {}).get("Networks") or ())
    return Item(
        kind=f"container{place}",
        id=container["Id"],
        name=name,
        group=group,
        created=str(container["Created"]),
        version=_digest(name, networks),
        is_managed=is_managed,
        binds=tuple(mount["Source"] for mount in mounts if mount.get("Type") == "bind"),
    )


def _volume_item(volume: dict[str, Any], place: str, mount_points: dict[str, str]) -> Item:
    """Return a volume's item. An anonymous one is described by where a container mounts it."""
    name, created = volume["Name"], volume.get("CreatedAt", "")
    if not re.fullmatch(r"[0-9a-f]{64}", name):
        return Item(kind="volume", id=f"volume {name} {created}", name=name, is_managed=bool(place))
    # `-v NAME:PATH` creates a volume of any name, such as one from a classmate's lab.
    is_generated = "com.docker.volume.anonymous" in (volume.get("Labels") or {})
    group = mount_points.get(name, UNUSED) if is_generated else ""
    return Item(
        kind=f"volume{place}", id=name, name="", group=group, created=created, is_managed=True
    )


def _image_items(image: dict[str, Any], place: str) -> Iterator[Item]:
    """Yield a tagged image, and its digest in each registry."""
    tags = sorted(tag for tag in image.get("RepoTags") or () if tag != "<none>:<none>")
    if not tags:
        return
    references = image.get("RepoDigests") or ()
    is_pulled = bool(references) or tags[0].startswith(_SANDBOX_IMAGE)
    yield Item(
        kind="image",
        id=image["Id"].removeprefix("sha256:"),
        name=tags[0],
        version=_digest(tags),
        is_managed=is_pulled or bool(place),
    )
    # A registry's port may differ in another lab.
    name = " ".join(re.sub(r":\d+/", "/", tag) for tag in tags)
    for reference in references:
        yield Item(kind="digest", id=reference.rpartition(":")[2], name=name, is_managed=True)


def _swarm_items(manager: BoundedHttpClient, host_id: str | None) -> Iterator[Item]:
    for role, token in manager.get("/swarm")["JoinTokens"].items():
        yield Item(kind="token", id=token, name=role, is_managed=True)
    names = {}
    for kind in ("node", "service", "secret", "config"):
        for value in manager.get(f"/{kind}s"):
            name = value.get("Description", {}).get("Hostname") or value["Spec"].get("Name", "")
            group = LAB_HOST if value["ID"] == host_id else ""
            names[value["ID"]] = group or name
            yield Item(
                kind=kind, id=value["ID"], name=name, group=group, version=_digest(value["Spec"])
            )
    for task in manager.get("/tasks"):
        slot = task.get("Slot") or names.get(task.get("NodeID"))
        group = f"{names.get(task['ServiceID'])}.{slot}"
        yield Item(
            kind="task",
            id=task["ID"],
            name="",
            group=group,
            created=task["CreatedAt"],
            is_managed=True,
        )


def _kube_item(resource: str, value: dict[str, Any]) -> Item:
    metadata = value["metadata"]
    name, namespace = metadata["name"], metadata.get("namespace", "")
    group = metadata.get("generateName", "")
    if group and name.startswith(group[:58]) and not name.removeprefix(group).isdecimal():
        group = group.replace((metadata.get("labels") or {}).get("pod-template-hash", ""), "", 1)
    else:
        group = ""
    is_managed = bool(metadata.get("ownerReferences")) or name in _BUILT_IN
    spec = None if resource == "pods" else value.get("spec", value.get("data"))
    return Item(
        kind=f"{resource.partition('.')[0].removesuffix('s')} in {namespace}",
        id=metadata["uid"],
        name=name,
        group=group,
        created=metadata.get("creationTimestamp", ""),
        version=_digest(spec, metadata.get("labels")),
        is_managed=is_managed or namespace.startswith("kube-"),
    )
