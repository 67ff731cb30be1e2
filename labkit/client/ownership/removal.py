"""Removal of what an owner has recorded, and a fingerprint of its state."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.errors import Conflict, Forbidden, LabkitError, NotFound, Unavailable
from labkit.base.lab.lab_state import DISK
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.polling import wait_until
from labkit.client.engine_api import EngineApi
from labkit.client.ownership import data, files, record
from labkit.client.ownership.engine_objects import (
    SERVICE_LABEL,
    VOLUME_LABEL,
    Engine,
    identity,
    labels_of,
)
from labkit.client.ownership.lab_guard import finish_creations
from labkit.client.ownership.lab_objects import Lab, foreign_swarm_objects, node_engine
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection
from labkit.client.spawn import ensure_daemon
from labkit.client.trash import notice

if TYPE_CHECKING:
    from labkit.client.ownership.kube_objects import Cluster


_ENGINE_KINDS = ("service", "container", "secret", "config", "network", "volume", "tag", "image")
"""In the order of removal: an object comes before those that it uses."""
_SWARM_KINDS = ("service", "secret", "config")
_GONE_TIMEOUT_S = 60.0
_RELEASE_TIMEOUT_S = 10.0
_POLL_S = 0.05


class Removal(NamedTuple):
    """What was removed, and sentences on what was kept for the learner and what failed."""

    removed: list[OwnershipEntry]
    kept: list[str]
    failed: list[str]


def describe(objects: list[OwnershipEntry]) -> str:
    """Return a list of objects for a message, such as "containers db, web; volume data"."""
    names: dict[str, dict[str, None]] = {}
    for entry in objects:
        kind = "image" if entry.kind == "tag" else entry.kind
        is_unnamed = entry.kind == "volume" and entry.name == entry.id
        names.setdefault(kind, {})[entry.name[:12] if is_unnamed else entry.name] = None
    phrases = []
    for kind, listed in names.items():
        if kind in ("swarm", "cluster"):
            phrases.append(f"the {kind}")
        elif kind == "object":
            phrases.append(", ".join(sorted(listed)))
        elif kind not in ("file", "change", "membership"):
            plural = {"box": "boxes", "directory": "directories"}.get(kind, f"{kind}s")
            phrases.append(f"{plural if len(listed) > 1 else kind} {', '.join(sorted(listed))}")
    return "; ".join(phrases)


class _Targets:
    """The connections to the places that entries name."""

    def __init__(self, recorded: list[OwnershipEntry], selection: Selection) -> None:
        self._selection = selection
        self.lab = Lab(selection.paths)
        self._engines: dict[str, Engine] = {}
        self._clusters: dict[str, Cluster | None] = {}
        self.inventory: Mapping[str, Any] = {"nodes": {}, "running": [], "cluster": ""}
        if any("://" not in e.place and e.kind not in ("file", "directory") for e in recorded):
            ensure_daemon(selection.paths)
            self.inventory = self.lab.inventory()

    def close(self) -> None:
        for target in (*self._engines.values(), *self._clusters.values()):
            if target is not None:
                target.client.close()

    def engine(self, place: str) -> Engine | None:
        """Return the engine at `place`, or None if its node is gone. Raises Unavailable."""
        if place not in self._engines:
            if "://" in place:
                client = EngineApi.selected(self._selection)  # only the selection has TLS settings
                if client.address != place:
                    raise Unavailable(f"it is on {place}; select that engine and try again")
                self._engines[place] = Engine(client)
            elif place == "default" or place in self.inventory["running"]:
                self._engines[place] = node_engine(place, self._selection.paths)
            elif place in self.inventory["nodes"]:
                raise Unavailable(f"its node is down; start it: labkit nodes start {place}")
        return self._engines.get(place)

    def cluster(self, place: str) -> Cluster | None:
        """Return the cluster at `place`, or None if it is gone. Raises LabkitError."""
        from labkit.client.kube_api import KubeApi
        from labkit.client.kubeconfig import read_context
        from labkit.client.ownership.kube_objects import LAB, Cluster, lab_cluster

        if place not in self._clusters:
            if place != LAB:
                context = read_context(self._selection)
                if context.server != place:
                    raise Unavailable(f"it is on {place}; select that cluster and try again")
                self._clusters[place] = Cluster(KubeApi(context))
            elif self.inventory["cluster"]:
                if lab_cluster(self._selection.paths) is None:
                    raise Unavailable("the cluster is stopped; start it: labkit kube start")
                self._clusters[place] = lab_cluster(self._selection.paths)
        return self._clusters.get(place)

    def has_name_of(self, entry: OwnershipEntry) -> bool:
        """Return whether an object has the entry's name. Raises LabkitError."""
        if entry.kind == "object":
            cluster = self.cluster(entry.place)
            return bool(cluster and cluster.read(entry.detail["path"]))
        if entry.kind in _ENGINE_KINDS and entry.name != entry.id:
            engine, kind = self.engine(entry.place), "image" if entry.kind == "tag" else entry.kind
            return bool(engine and engine.inspect(kind, entry.name))
        if entry.kind == "node":
            return entry.name in self.inventory["nodes"]
        return True  # it has no name, or exists as long as its nodes do

    def inspect(self, entry: OwnershipEntry) -> Mapping[str, Any]:
        """Return the state of an entry's object, or an empty mapping if it is gone."""
        kind = entry.kind
        if kind in _ENGINE_KINDS or kind == "membership":
            engine = self.engine(entry.place)
            return _inspect_on(engine, entry) if engine else {}
        if kind == "object":
            cluster = self.cluster(entry.place)
            value = cluster.read(entry.detail["path"]) if cluster else {}
            return value if value.get("metadata", {}).get("uid") == entry.id else {}
        if kind == "box":
            return next((b for b in self.lab.send("GET", "/v1/boxes") if b["id"] == entry.id), {})
        if kind == "swarm":
            swarm = self.lab.swarm()
            return swarm if swarm.get("id") == entry.id else {}
        if kind == "node" and self.inventory["nodes"].get(entry.name) == entry.id:
            return {"State": {"Status": entry.name in self.inventory["running"]}}
        if kind == "cluster" and self.inventory["cluster"] == entry.id:
            return {"id": entry.id}
        return {}


def _inspect_on(engine: Engine, entry: OwnershipEntry) -> Mapping[str, Any]:
    if entry.kind == "membership":
        swarm = engine.send("GET", "/info")["Swarm"]
        return dict(swarm) if swarm["NodeID"] == entry.id else {}
    kind = "image" if entry.kind == "tag" else entry.kind
    if kind == "image" and entry.detail["engine"] != engine.id:
        return {}
    if kind in _SWARM_KINDS and not engine.send("GET", "/info")["Swarm"]["ControlAvailable"]:
        return {}
    details = engine.inspect(kind, entry.name if entry.kind in ("tag", "volume") else entry.id)
    return details if details and identity(kind, details) == entry.id else {}


def existing(owner: str, selection: Selection) -> list[OwnershipEntry]:
    """Return the owner's named objects that exist and can be reached."""
    recorded = [
        e for e in record.entries(owner, selection.paths) if e.kind not in ("file", "image")
    ]
    present = []
    with closing(_Targets(recorded, selection)) as targets:
        for entry in recorded:
            with suppress(LabkitError):
                if not entry.detail.get("is_cache") and targets.inspect(entry):
                    present.append(entry)
    return present


def missing(recorded: list[OwnershipEntry], selection: Selection) -> list[OwnershipEntry]:
    """Return the entries whose objects are gone, and were not replaced by one of the same name."""
    gone = []
    with closing(_Targets(recorded, selection)) as targets:
        for entry in recorded:
            with suppress(LabkitError):  # what cannot be reached may exist
                if not targets.has_name_of(entry):
                    gone.append(entry)
    return gone


def fingerprint(owner: str, selection: Selection) -> str:
    """Return a value that changes when one of the owner's objects is changed or removed."""
    recorded, states = record.entries(owner, selection.paths), []
    with closing(_Targets(recorded, selection)) as targets:
        for entry in recorded:
            try:
                if details := targets.inspect(entry):
                    states.append([entry.id, _settings(details)])
            except LabkitError:
                states.append([entry.id, ["unreachable"]])
    text = json.dumps([states, files.changed_files(owner, selection.paths)], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()


def _settings(details: Mapping[str, Any]) -> list[Any]:
    """Return what a command changes in an object, without what changes by itself."""
    return [
        *(details.get(field) for field in ("Name", "Spec", "HostConfig", "spec", "data", "rules")),
        (details.get("State") or {}).get("Status"),
        sorted((details.get("NetworkSettings") or {}).get("Networks") or ()),
        (details.get("metadata") or {}).get("labels"),
    ]


def remove(
    owner: str,
    step: str | None = None,
    *,
    restoring: bool = False,
    only: Callable[[OwnershipEntry], bool] | None = None,
    also: Sequence[OwnershipEntry] = (),
    selection: Selection,
) -> Removal:
    """Remove what `owner`, or one of its steps, has recorded and `only` selects, and `also`.

    Files and data go to the trash, and one printed line says so. Whatever holds an object of the
    learner's is kept. So are base images, and the cluster and all files when a step is removed.
    With `restoring`, the work directory is only emptied, and the cluster is kept if the owner has
    changed neither its nodes nor its system objects.
    """
    finish_creations()
    damage = record.damage(owner, selection.paths)
    warnings = [damage] if damage else []
    recorded = [*record.entries(owner, selection.paths), *also]
    recorded += _unfinished_swarms(recorded, selection.paths)
    chosen = [e for e in recorded if step in (None, e.step) and (only is None or only(e))]
    changed = {entry.id for entry in recorded if entry.kind == "change"}
    spared = {"change"} if restoring else set()
    if step is not None:
        spared = {"change", "directory"}
    if step is not None or (
        restoring and not any(e.kind == "cluster" and e.id in changed for e in chosen)
    ):
        spared.add("cluster")
    chosen = [
        entry
        for entry in chosen
        if not spared & {entry.kind, entry.detail.get("of")} and not entry.detail.get("is_cache")
    ]
    if not chosen:
        return Removal([], warnings, [])
    remover = _Remover(chosen, recorded, selection, is_one_step=step is not None)
    with closing(remover):
        remover.run()
    remover.clear_directories(remove=not restoring)
    remover.result.kept.extend(warnings)
    notice.flush()
    if remover.has_kept_cluster:
        remover.remaining += [entry for entry in chosen if entry.kind == "change"]
    remaining = {(entry.kind, entry.id, entry.name) for entry in remover.remaining}
    record.forget(
        owner, [e for e in chosen if (e.kind, e.id, e.name) not in remaining], selection.paths
    )
    return remover.result


def _unfinished_swarms(recorded: list[OwnershipEntry], paths: LabPaths) -> list[OwnershipEntry]:
    """Return the entries that `swarm init` would have added, had it not been interrupted."""
    added = []
    for entry in recorded:
        if entry.detail.get("is_label"):
            engine = node_engine(entry.place, paths)
            with closing(engine.client), suppress(LabkitError):
                swarm = engine.send("GET", "/swarm")
                if labels_of(swarm).get(VOLUME_LABEL) == entry.id:
                    added.append(entry._replace(id=swarm["ID"], detail={}))
    return [entry for entry in added if entry not in recorded]


class _Remover:
    """One removal. The cluster, the swarm and nodes go first, and take their objects along."""

    def __init__(
        self,
        chosen: list[OwnershipEntry],
        recorded: list[OwnershipEntry],
        selection: Selection,
        *,
        is_one_step: bool,
    ) -> None:
        self._selection = selection
        self._targets = _Targets(chosen, selection)
        self._chosen = chosen
        self._recorded = recorded
        self._is_one_step = is_one_step
        self._services: set[str] = set()
        self.result = Removal([], [], [])
        self.remaining: list[OwnershipEntry] = []

    @property
    def has_kept_cluster(self) -> bool:
        return any(entry.kind == "cluster" for entry in self.remaining)

    def close(self) -> None:
        self._targets.close()

    def run(self) -> None:
        for kind in ("box", "cluster", "swarm", "node", *_ENGINE_KINDS, "membership"):
            if kind == "tag":  # before its image, or a starting pod's node would copy that again
                self._remove_kube_objects()
            for entry in self._of_kind(kind):
                with self._reporting(entry):
                    if details := self._targets.inspect(entry):
                        self._remove(entry, details)
                if kind in ("cluster", "swarm", "node"):  # nodes were removed, or started
                    self._targets.close()
                    self._targets = _Targets(self._chosen, self._selection)
            if kind == "service" and self._services:
                wait_until(self._tasks_are_gone, _GONE_TIMEOUT_S, every_s=_POLL_S)

    def clear_directories(self, *, remove: bool) -> None:
        for entry in self._of_kind("directory"):
            with self._reporting(entry):
                directory = Path(entry.name)
                mounts = _mounts_in(directory, self._selection)
                files.clear_directory(
                    entry, remove=remove, keep=mounts, paths=self._selection.paths
                )
                for path, container in sorted(mounts.items()):
                    name = path.relative_to(directory.parent)
                    self.result.kept.append(f"kept {name}: container {container} mounts it")
                if remove and not mounts:
                    self.result.removed.append(entry)
                else:
                    self.remaining.append(entry)

    def _of_kind(self, kind: str) -> list[OwnershipEntry]:
        """Return the chosen entries of a kind. Images and a service's volume are on any node."""
        nodes = (*self._targets.inventory["running"], "default")  # borrowers before the lender
        return [
            entry._replace(place=place)
            for entry in reversed(self._chosen)
            if entry.kind == kind
            for place in (nodes if entry.detail.get("on_any_node") else [entry.place])
        ]

    @contextmanager
    def _reporting(self, entry: OwnershipEntry) -> Iterator[None]:
        try:
            yield
        except NotFound:
            pass  # it went with another object
        except LabkitError as error:
            self.remaining.append(entry)
            subject = describe([entry]) or f"node {entry.name}"
            if isinstance(error, Conflict | Forbidden):
                self.result.kept.append(f"kept {subject}: {error.message}")
            else:
                self.result.failed.append(f"{subject} was not removed: {error.message}")

    def _require_empty(self, foreign: list[str]) -> None:
        if foreign:
            raise Conflict(f"it holds {abbreviate(foreign)}")

    def _remove(self, entry: OwnershipEntry, details: Mapping[str, Any]) -> None:
        lab, kind = self._targets.lab, entry.kind
        is_held = {e.kind for e in self.remaining} & {"swarm", "cluster"}
        if kind == "box":
            lab.send("DELETE", f"/v1/boxes/{entry.id}")
        elif kind == "cluster":
            self._require_empty(lab.foreign_in_cluster(self._recorded))
            with data.saving_cluster(entry.owner, self._selection.paths):
                lab.send("DELETE", "/v1/kube")
        elif kind == "swarm":
            self._require_empty(lab.foreign_in_swarm(self._recorded, details))
            with data.saving(entry.owner, self._selection.paths, swarm=True):
                lab.send("DELETE", "/v1/swarm")
        elif kind in ("node", "membership"):
            members = [node["name"] for node in lab.swarm().get("nodes", ())]
            if entry.detail.get("of") in is_held or ("swarm" in is_held and entry.name in members):
                self.remaining.append(entry)
                return
            if kind == "node":
                self._require_empty(lab.foreign_on_node(self._recorded, entry.name))
                with data.saving(entry.owner, self._selection.paths, nodes=[entry.name]):
                    lab.send("DELETE", "/v1/nodes", {"names": [entry.name]})
            else:
                if details["ControlAvailable"]:  # of a second swarm in this lab
                    self._require_empty(foreign_swarm_objects(self._engine(entry), self._recorded))
                self._engine(entry).send("POST", "/swarm/leave", force=True)
        elif not self._remove_from_engine(entry, details):
            return
        self.result.removed.append(entry)

    def _engine(self, entry: OwnershipEntry) -> Engine:
        engine = self._targets.engine(entry.place)
        assert engine is not None
        return engine

    def _remove_from_engine(self, entry: OwnershipEntry, details: Mapping[str, Any]) -> bool:
        engine, kind = self._engine(entry), entry.kind
        if kind == "container":
            engine.send("DELETE", f"/containers/{entry.id}", force=True)
        elif kind == "tag":
            previous = entry.detail.get("previous")
            if self._is_one_step and previous and engine.inspect("image", previous):
                repository, _, tag = entry.name.rpartition(":")
                engine.send("POST", f"/images/{previous}/tag", repo=repository, tag=tag)
            else:
                self._delete(engine, f"/images/{entry.name}")
        elif kind == "image":
            if details.get("RepoTags"):
                self.remaining += [entry] if self._is_one_step else []
                return False  # the tag has another owner
            with suppress(Conflict):  # another image is built on it
                engine.send("DELETE", f"/images/{entry.id}")
            return False
        elif kind == "network" and self._attached(engine, entry):
            self._require_empty(self._attached(engine, entry))
        elif kind == "volume":
            with data.saving_volumes(entry.owner, engine, [entry.name]):
                self._delete(engine, f"/volumes/{entry.name}")
        else:
            is_overlay = details.get("Driver") == "overlay"
            self._delete(engine, f"/{kind}s/{entry.id}", is_overlay=is_overlay)
            if kind == "service":
                self._services.add(entry.id)
            elif kind == "network":  # an overlay network is torn down in the background
                wait_until(
                    lambda: not engine.inspect(kind, entry.id), _RELEASE_TIMEOUT_S, every_s=_POLL_S
                )
        return True

    def _attached(self, engine: Engine, network: OwnershipEntry) -> list[str]:
        """Return a network's containers. Docker removes the network of a stopped one."""
        containers = engine.list_all("container", filters={"network": [network.name]})
        return [f"container {container['Names'][0].lstrip('/')}" for container in containers]

    def _delete(self, engine: Engine, path: str, *, is_overlay: bool = False) -> None:
        def is_deleted() -> bool:
            with suppress(LabkitError):
                engine.send("DELETE", path)
                return True
            return False

        # The tasks of a removed service, and deleted pods, release what they use a moment later.
        # So does a removed container its overlay network.
        holders = ("object", "container") if is_overlay else ("object",)
        may_be_held = self._services or any(e.kind in holders for e in self.result.removed)
        if not (may_be_held and wait_until(is_deleted, _RELEASE_TIMEOUT_S, every_s=_POLL_S)):
            engine.send("DELETE", path)

    def _tasks_are_gone(self) -> bool:
        """Kill the tasks of removed services, and return whether their nodes have removed all."""
        are_gone = True
        for place in ("default", *self._targets.inventory["running"]):
            with suppress(LabkitError):
                engine = node_engine(place, self._selection.paths)
                with closing(engine.client):
                    for task in engine.list_all("container"):
                        if labels_of(task).get(SERVICE_LABEL) in self._services:
                            are_gone = False
                            with suppress(LabkitError):  # the node's agent may have stopped it
                                engine.send("POST", f"/containers/{task['Id']}/kill")
        return are_gone

    def _remove_kube_objects(self) -> None:
        if objects := self._of_kind("object"):
            from labkit.client.ownership.kube_removal import remove_objects

            for place in dict.fromkeys(entry.place for entry in objects):
                here = [entry for entry in objects if entry.place == place]
                try:
                    cluster = self._targets.cluster(place)
                    removed, kept = (
                        remove_objects(cluster, here, self._selection.paths)
                        if cluster
                        else ([], [])
                    )
                except LabkitError as error:
                    self.remaining += here
                    self.result.failed.append(f"{describe(here)} not removed: {error.message}")
                    continue
                self.result.removed.extend(removed)
                for entry, reason in kept:
                    self.remaining.append(entry)
                    self.result.kept.append(f"kept {entry.name}: {reason}")


def _mounts_in(directory: Path, selection: Selection) -> dict[Path, str]:
    """Return the mounted paths at or below `directory`, each with the name of a container.

    Stopped containers count too. Those of an engine that does not answer cannot.
    """
    mounts, real = {}, directory.resolve()
    for engine in _all_engines(selection):
        with closing(engine.client), suppress(LabkitError):
            for container in engine.list_all("container"):
                for mount in container.get("Mounts") or ():
                    if mount.get("Type") != "bind":
                        continue
                    source = Path(os.path.realpath(mount["Source"]))
                    if source.is_relative_to(real) and os.path.exists(source):
                        name = container["Names"][0].lstrip("/")
                        mounts[directory / source.relative_to(real)] = name
    return mounts


def _all_engines(selection: Selection) -> Iterator[Engine]:
    paths = selection.paths
    if paths.host_data().exists() or (paths.home / DISK).exists():  # else the lab has never run
        with suppress(LabkitError):
            ensure_daemon(paths)
            for node in {"default", *Lab(paths).inventory()["running"]}:
                yield node_engine(node, paths)
    with suppress(LabkitError):
        selected = Engine(EngineApi.selected(selection))
        if "://" in selected.place:
            yield selected
