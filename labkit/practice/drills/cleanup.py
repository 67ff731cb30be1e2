"""Removal of a drill: its recorded objects, and those with which the learner has replaced them.

A learner may repair a drill by removing its container and running a new one of the same name, from
a terminal that records nothing. So before it starts, a drill reserves its names, which have a
random part and must be unused. An object with exactly such a name is taken for part of the repair,
and is removed. Any other object is left alone.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.client import ownership
from labkit.client.ownership.engine_guard import full_tag
from labkit.client.ownership.engine_objects import (
    POD_LABEL,
    SERVICE_LABEL,
    VOLUME_LABEL,
    Engine,
    identity,
    labels_of,
)
from labkit.client.ownership.kube_objects import LAB, lab_cluster, title
from labkit.client.ownership.lab_objects import Lab, node_engine
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection
from labkit.client.trash import notice
from labkit.client.trash.displaced import trash_files
from labkit.client.trash.files import FileTrash
from labkit.commands.docker.swarm.routing import engine_managers
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.upgrade import upgrade_ownership

_GROUP_LABELS = ("com.docker.compose.project", "com.docker.stack.namespace")


def is_named_after(app: str, name: str) -> bool:
    """Return whether `name` is `app`, or begins with it and a separator, like `shop-db`."""
    return re.match(rf"{re.escape(app)}([-_:/.]|$)", name) is not None


def owner_of(drill: Drill) -> str:
    """Return the owner under which a drill's objects are recorded."""
    return f"drill:{drill.values['app']}"


def file_entry(owner: str, path: Path, content: bytes) -> OwnershipEntry:
    """Return the record of a file that a drill writes."""
    return OwnershipEntry(
        owner,
        step="",
        kind="file",
        place="",
        id=hashlib.sha256(content).hexdigest(),
        name=str(path),
    )


def trash_edited(owner: str, directory: Path, names: Iterable[str], paths: LabPaths) -> None:
    """Move the named files to the trash, unless they are as the drill wrote them.

    Raises SystemFailure.
    """
    digests = {entry.id for entry in ownership.entries(owner, paths) if entry.kind == "file"}
    edited = []
    for name in sorted(names):
        path = directory / name
        if path.is_file() and not _has_digest(path, digests):
            edited.append(name)
    _trash(owner, directory, edited, paths)


def _has_digest(path: Path, digests: set[str]) -> bool:
    with suppress(OSError):
        return hashlib.sha256(path.read_bytes()).hexdigest() in digests
    return False


def _trash(owner: str, directory: Path, names: list[str], paths: LabPaths) -> None:
    if not names:
        return
    try:
        trash = FileTrash.of(directory, paths)
        listing = abbreviate([f"{directory.name}/{name}" for name in names])
        notice.add(*trash_files(directory, names, trash, f"your version of {listing}", owner))
    except OSError as error:
        raise SystemFailure(
            f"cannot move the files that you edited in {directory} to the trash: {error.strerror}",
            hint="make room on that disk, or move them elsewhere, and try again",
        ) from error
    notice.flush()


def remove_drill(
    drill: Drill, directory: Path, selection: Selection, *, with_work: bool = False
) -> list[str]:
    """Remove a drill's objects and files, and return sentences on what remains.

    `with_work` also removes all that is named after the drill or holds its objects, and moves the
    learner's files to the trash. The empty directory stays, since a shell may be in it.
    """
    owner, paths = owner_of(drill), selection.paths
    if not directory.exists() and not ownership.entries(owner, paths):
        return []
    is_kubernetes = drill.scene.platform == "kubernetes"
    answers = list(_kube_answers(drill, paths)) if is_kubernetes else []
    if not is_kubernetes or drill.is_incident:  # it may have built an image
        for node in ("default", *_manager_nodes(drill, paths)):
            engine = node_engine(node, paths)
            with closing(engine.client):
                if with_work:
                    _disconnect_others(drill, engine)
                answers += _docker_answers(drill, engine, node, paths, with_work=with_work)
    answers = upgrade_ownership(owner, drill.values["app"], answers, paths)
    names = set(drill.given_files(broken=False))
    names |= {Path(e.name).name for e in ownership.entries(owner, paths) if e.kind == "file"}
    trash_edited(owner, directory, names, paths)
    result = ownership.remove(owner, also=answers, selection=selection)
    remaining = directory if with_work else directory.parent
    with suppress(FileNotFoundError):
        if Path.cwd().is_relative_to(directory):
            os.chdir(remaining)  # a notebook's kernel needs a working directory
    for name in names:
        with suppress(OSError):
            (directory / name).unlink()
    subdirectories = {
        directory / parent for name in drill.scene.files for parent in Path(name).parents[:-1]
    }
    for path in sorted(subdirectories, reverse=True):
        with suppress(OSError):
            path.rmdir()
    if with_work:
        added = sorted(path.name for path in directory.glob("*"))
        _trash(owner, directory, added, paths)
        return [*result.kept, *result.failed]
    with suppress(OSError):
        directory.rmdir()
    kept = [f"kept the files that you added to {directory}"] if directory.exists() else []
    return [*result.kept, *result.failed, *kept]


def _reserved_names(drill: Drill) -> set[str]:
    """Return the names in the drill's values, scripts and files that contain its random part."""
    texts = [*drill.values.values(), drill.prepare, *drill.files(broken=False).values()]
    texts += [fault.after for fault in drill.faults]
    texts += [fault.repair for fault in drill.faults]
    pattern = rf"{re.escape(drill.values['app'])}(?:[-_/][\w-]+)?(?::[\w.]+)?"
    names = set(re.findall(pattern, drill.fill("\n".join(texts))))
    return names | {name.partition(":")[0] for name in names}


def _manager_nodes(drill: Drill, paths: LabPaths) -> list[str]:
    """Return a running manager, if the drill's services are in a swarm of simulated nodes."""
    is_on_nodes = drill.is_incident and drill.scene.platform == "swarm"
    members = Lab(paths).swarm().get("nodes", []) if is_on_nodes else []
    return [node["name"] for node in engine_managers(members) if node["status"] == "running"][:1]


def _disconnect_others(drill: Drill, engine: Engine) -> None:
    """Disconnect the containers that belong to other work from the drill's networks."""
    app = drill.values["app"]
    for container in engine.list_all("container"):
        if _is_work_on(app, container["Names"][0].lstrip("/"), container):
            continue
        for network in (container.get("NetworkSettings") or {}).get("Networks") or ():
            if is_named_after(app, network):
                body = {"Container": container["Id"], "Force": True}
                with suppress(LabkitError):  # the removal then names what holds the network
                    engine.send("POST", f"/networks/{network}/disconnect", body)


def _is_work_on(app: str, name: str, value: Mapping[str, Any]) -> bool:
    """Return whether an object is named after an application, or uses its image or its data."""
    spec = value.get("Spec", {}).get("TaskTemplate", {}).get("ContainerSpec", value)
    used = [spec.get("Image", "")]
    used += [mount.get("Name") or mount.get("Source", "") for mount in spec.get("Mounts") or ()]
    used += [secret["SecretName"] for secret in spec.get("Secrets") or ()]
    used += [config["ConfigName"] for config in spec.get("Configs") or ()]
    return any(is_named_after(app, text) for text in (name, *used))


def _docker_answers(
    drill: Drill, engine: Engine, node: str, paths: LabPaths, *, with_work: bool
) -> Iterator[OwnershipEntry]:
    owner, app = owner_of(drill), drill.values["app"]
    names = _reserved_names(drill) | {entry.name for entry in ownership.entries(owner, paths)}

    def is_answer(name: str, value: Mapping[str, Any]) -> bool:
        if with_work and SERVICE_LABEL not in labels_of(value) and _is_work_on(app, name, value):
            return POD_LABEL not in labels_of(value)
        return name in names or app in map(labels_of(value).get, _GROUP_LABELS)

    swarm = engine.send("GET", "/info")["Swarm"]
    is_in_swarm = drill.scene.platform == "swarm" and swarm["ControlAvailable"]
    swarm_kinds = ("service", "secret", "config") if is_in_swarm else ()
    for kind in (*swarm_kinds, "container", "network", "volume"):
        for value in engine.list_all(kind):
            name = value.get("Spec", value).get("Name") or value["Names"][0].lstrip("/")
            if not is_answer(name, value):
                continue
            if kind == "service":  # such as the new secret of a rotation
                spec = value["Spec"]["TaskTemplate"]["ContainerSpec"]
                names |= {used["SecretName"] for used in spec.get("Secrets") or ()}
                names |= {used["ConfigName"] for used in spec.get("Configs") or ()}
            is_unlabeled = kind == "volume" and VOLUME_LABEL not in labels_of(value)
            yield OwnershipEntry(
                owner,
                step="",
                kind=kind,
                place=node,
                id="" if is_unlabeled else identity(kind, value),
                name=name,
            )
    tags, detail = set(map(full_tag, names)), {"engine": engine.id}
    for image in engine.list_all("image"):
        for tag in image.get("RepoTags") or ():
            if tag not in tags and not (with_work and is_named_after(app, tag)):
                continue
            yield OwnershipEntry(
                owner, step="", kind="tag", place=node, id=image["Id"], name=tag, detail=detail
            )


def _kube_answers(drill: Drill, paths: LabPaths) -> Iterator[OwnershipEntry]:
    cluster, app = lab_cluster(paths), drill.values["app"]
    if cluster is None:
        return
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    with closing(cluster.client):
        for path in (
            *(f"/api/v1/namespaces/{namespace}" for namespace in drill.namespaces),
            f"{definitions}/coupons.{app}.test",
            f"/apis/storage.k8s.io/v1/storageclasses/{app}-archive",
        ):
            if value := cluster.read(path):
                detail = {"path": path, "with_contents": True}
                yield OwnershipEntry(
                    owner_of(drill),
                    step="",
                    kind="object",
                    place=LAB,
                    id=value["metadata"]["uid"],
                    name=title(value),
                    detail=detail,
                )
