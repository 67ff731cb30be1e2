"""The check, before a chapter starts, that the names which it needs are free."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping
from contextlib import closing
from functools import partial
from itertools import chain
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.client.engine_api import EngineApi
from labkit.client.ownership import record
from labkit.client.ownership.engine_guard import full_tag
from labkit.client.ownership.engine_objects import Engine, labels_of
from labkit.client.ownership.guard import is_shared
from labkit.client.ownership.lab_guard import finish_creations
from labkit.client.ownership.lab_objects import Lab
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection
from labkit.client.spawn import ensure_daemon

_ENGINE = ("containers", "volumes", "networks", "images")
_SWARM = ("services", "secrets", "configs", "stacks")
_KINDS = (
    *_ENGINE,
    *_SWARM,
    "projects",
    "boxes",
    "nodes",
    "namespaces",
    "objects",
    "swarm",
    "cluster",
)
_PROJECT_LABEL = "com.docker.compose.project"
_REMOVALS = {
    "container": "%docker rm -f",
    "object": "%kubectl delete -n default",
    "the swarm": "%swarm down",
    "node": "%lab nodes rm",
    "the cluster": "%lab kube delete",
    "network": "%docker network rm",
    "volume": "%docker volume rm",
    "image": "%docker rmi",
}
"""In the order of removal: an object comes before those that it uses."""


def conflicts(owner: str, names: Mapping[str, Any], selection: Selection) -> dict[str, str | None]:
    """Return the objects that hold one of `names` and are not `owner`'s.

    Each comes with the chapter or exercise that left it, or None if it is the learner's. `names`
    has the format of a chapter's `names` metadata. Raises InvalidParameter for an unknown kind.
    """
    for kind in names.keys() - _KINDS:
        raise InvalidParameter(f"unknown kind of name: {kind}", hint=f"one of: {', '.join(_KINDS)}")
    finish_creations()
    by_owner: dict[str, list[OwnershipEntry]] = {}
    for entry in record.course_entries(owner, selection.paths):
        by_owner.setdefault(entry.owner, []).append(entry)
    for other in record.owners(selection.paths):
        if other.startswith("exercise:") and other not in by_owner:
            by_owner[other] = record.entries(other, selection.paths)
    holders = {}
    in_lab = (
        chain(_in_lab(names, selection.paths), _in_cluster(names, selection.paths))
        if is_shared(selection.paths)
        else ()
    )
    for subject, is_among in chain(_on_engine(names, selection), in_lab):
        holder = next((name for name, recorded in by_owner.items() if is_among(recorded)), None)
        if holder != owner:
            holders[subject] = holder
    return holders


def removal_commands(subjects: Collection[str], selection: Selection) -> list[str]:
    """Return the magics with which the learner can remove the objects that `conflicts` returned."""
    operands: dict[str, list[str]] = {}
    for subject in subjects:
        kind, _, name = subject.partition(" ")
        if subject in _REMOVALS:
            operands[subject] = []
        elif name:
            operands.setdefault(kind, []).append(name)
        else:  # a Kubernetes object, as KIND/NAME
            operands.setdefault("object", []).append(subject)
    if "object" in operands and selection.kubeconfig:
        # The objects are in the lab's cluster. Their namesakes in the selected one must stay.
        kubeconfig = selection.paths.kubeconfig
        operands["object"].append(f"--kubeconfig={shlex.quote(str(kubeconfig))}")
    return [
        " ".join([magic, *sorted(operands[kind])])
        for kind, magic in _REMOVALS.items()
        if kind in operands
    ]


Candidates = Iterator[tuple[str, Any]]
"""Existing objects, each with a test of whether it is among a list of entries."""


def _on_engine(names: Mapping[str, Any], selection: Selection) -> Candidates:
    if not any(names.get(kind) for kind in (*_ENGINE, "projects")):
        return
    engine = Engine(EngineApi.selected(selection))
    if not is_shared(selection.paths, engine.place):
        return
    if engine.client.is_local_lab:
        ensure_daemon(selection.paths)
    with closing(engine.client):
        for kind in ("container", "volume", "network"):
            for summary in engine.list_all(kind):
                name = summary.get("Name") or summary["Names"][0].lstrip("/")
                project = labels_of(summary).get(_PROJECT_LABEL)
                if name in names.get(f"{kind}s", ()) or project in names.get("projects", ()):
                    yield f"{kind} {name}", partial(engine.owns, kind=kind, details=summary)
        for tag in map(full_tag, names.get("images", ())):
            if image := engine.inspect("image", tag):
                yield f"image {tag}", partial(engine.owns, kind="image", details=image, tag=tag)


def _has_id(identifier: str) -> Any:
    return lambda recorded: any(
        entry.id == identifier and entry.kind != "change" for entry in recorded
    )


def _in_lab(names: Mapping[str, Any], paths: LabPaths) -> Candidates:
    if not any(names.get(kind) for kind in ("boxes", "nodes", "swarm", "cluster", *_SWARM)):
        return
    ensure_daemon(paths)
    lab = Lab(paths)
    inventory = lab.inventory()
    for box in lab.send("GET", "/v1/boxes") if names.get("boxes") else ():
        if box["name"] in names["boxes"]:
            yield f"box {box['name']}", _has_id(box["id"])
    # The names within a swarm are free if the swarm is the chapter's own.
    swarm = lab.swarm() if any(names.get(kind) for kind in ("swarm", *_SWARM)) else {}
    if swarm:
        yield "the swarm", _has_id(swarm["id"])
    members = {node["name"] for node in swarm.get("nodes", ())}
    for name in sorted(inventory["nodes"].keys() & set(names.get("nodes", ())) - members):
        yield f"node {name}", _has_id(inventory["nodes"][name])
    if names.get("cluster") and inventory["cluster"]:
        yield "the cluster", _has_id(inventory["cluster"])


def _in_cluster(names: Mapping[str, Any], paths: LabPaths) -> Candidates:
    wanted = [*names.get("objects", ()), *(f"namespaces/{n}" for n in names.get("namespaces", ()))]
    if not wanted:
        return
    from labkit.client.ownership.kube_objects import lab_cluster, title

    cluster = lab_cluster(paths)
    if cluster is None:
        return
    with closing(cluster.client):
        for version in cluster.api_versions:
            for resource in cluster.resources(version) if "metrics" not in version else ():
                for plural, _, name in (text.partition("/") for text in wanted):
                    if plural.partition(".")[0] != resource["name"]:
                        continue
                    if value := cluster.read(
                        cluster.path(version, resource["kind"], "default", name)
                    ):
                        yield title(value), partial(cluster.owns, value=value)
