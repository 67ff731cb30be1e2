"""The ownership rule for requests to a Docker Engine."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from copy import deepcopy
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError, SystemFailure
from labkit.client.actor import Actor
from labkit.client.chapter_scope import Request, named_volumes, with_labels
from labkit.client.engine_api import EngineApi
from labkit.client.ownership import record
from labkit.client.ownership.engine_objects import (
    POD_LABEL,
    VOLUME_LABEL,
    Engine,
    identity,
    is_anonymous,
    labels_of,
)
from labkit.client.ownership.guard import Guard, interrupt_deferred
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.streams import Response
from labkit.records.labs.labs import CHAPTER_LABEL

if TYPE_CHECKING:
    from labkit.client.ownership.images import ImageRecorder


_HARMLESS = re.compile(r"/auth|/exec/[^/]+/\w+|/containers/.+/wait")
_PRUNE = re.compile(r"/(container|image|network|volume)s/prune")
_CREATE = re.compile(r"/(container|network|service|secret|config)s/create")
_OBJECT = re.compile(r"/(container|image|network|volume|service|secret|config)s/(.+)")
_SWARM = re.compile(r"/(swarm|nodes|services|secrets|configs)/.+")
_IMAGE_SOURCES = re.compile(r"/build|/commit|/images/(create|load|.+/tag)")
_SHARED_NETWORKS = ("", "default", "bridge", "host", "none")


def full_tag(name: str) -> str:
    """Return an image's name as `RepoTags` lists it."""
    name = name.removeprefix("docker.io/").removeprefix("library/")
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"


class EngineGuard(Guard):
    """The check of one request that changes something, and the record of what it creates."""

    def __init__(self, client: EngineApi, actor: Actor) -> None:
        self.engine = Engine(client)
        super().__init__(client.selection, actor, self.engine.place)
        self._is_lab = "://" not in self.place
        self._labels = {CHAPTER_LABEL: actor.chapter} if actor.chapter else {}
        self.images: ImageRecorder | None = None
        """The recorder of the images that the checked request creates, if it may create any."""

    def request(
        self, method: str, request: Request, send: Callable[[Request], Response]
    ) -> Response:
        """Check a request, send it and record what it created. Raises ApiError."""
        if self.is_shared and method == "POST" and (match := _PRUNE.fullmatch(request.path)):
            from labkit.client.ownership.prune import prune

            return prune(self.engine, self.permitted, match[1], request.query, self.actor.owner)
        request = self.check(method, request)
        if method == "DELETE" and (volumes := self._deleted_volumes(request)):
            from labkit.client.ownership import data

            saved = data.saving_volumes(self.actor.owner, self.engine, volumes)
            return data.send_deletion(saved, lambda: send(request))
        is_creation = request.path.endswith("/create") and request.path != "/images/create"
        with interrupt_deferred() if is_creation else nullcontext():
            response = send(request)
            if method == "POST" and response.status < 300:
                self._record(request, response)
        return response

    def check(self, method: str, request: Request) -> Request:
        """Return the request to send. Raises ApiError if it would change the learner's objects."""
        path, _, body = request
        if method == "POST" and _HARMLESS.fullmatch(path):
            return request
        if not self._is_lab and (_SWARM.fullmatch(path) or path == "/build/prune"):
            raise self._unsupported(method, path)
        if self.is_shared and self.actor.is_confined:
            self._require_all(method, request)
        if method != "POST":
            return request
        if path == "/volumes/create":
            request = request._replace(body=self._identified_volume(body or {}))
        elif path == "/containers/create":
            request = request._replace(body=self._identify_mounts(body))
        elif re.fullmatch(r"/services/(create|.+/update)", path):
            request = request._replace(body=self._identify_task_mounts(body))
        elif path == "/swarm/init" and not body.get("ForceNewCluster"):
            request = request._replace(body=self._identified_swarm(body))
        elif _IMAGE_SOURCES.fullmatch(path):
            from labkit.client.ownership.images import ImageRecorder

            self.images = ImageRecorder(self, self.engine, request, _tags_set_by(request))
            if path == "/build" and request.query.get("q"):  # no output names a failed container
                request = request._replace(query={**request.query, "forcerm": True})
        return with_labels(None, request, self._labels) if self._labels else request

    # -- what a request may change ---------------------------------------------------------------

    def _unsupported(self, method: str, path: str) -> LabkitError:
        return self.refusal(self.place, f"{self.actor.title} may not send {method} {path} there")

    def _require_all(self, method: str, request: Request) -> None:
        path, query, body = request
        for kind, name in self._affected_objects(method, request):
            self._require(kind, name, is_pull=bool(query.get("fromImage")))
        if path.startswith(("/swarm/", "/nodes/")):
            self._require_swarm(path)
        if path == "/swarm/join" and self._is_lab:
            self._require_joined_swarm(body.get("JoinToken"))
        if path == "/containers/create" and self._is_lab and self.place != "default":
            binds = (body.get("HostConfig") or {}).get("Binds") or ()
            if any(bind.startswith("/") for bind in binds) and not self._is_own_node():
                raise self.refusal(f"the files of node {self.place}")

    def _require(self, kind: str, name: str, *, is_pull: bool) -> None:
        if kind == "container" and name in self.ids(kind):
            return  # `docker run` names its container by ID, which saves a request
        details = self.engine.inspect(kind, name)
        if not details or self.engine.owns(self.permitted, kind, details, full_tag(name)):
            return
        if is_pull and self._is_lab and details.get("RepoDigests"):
            return  # a copy of what the registry has, not the learner's work
        if kind == "container" and POD_LABEL in labels_of(details) and self._is_own_node():
            return  # its kubelet replaces it
        where = "" if self.place == "default" else f" on {self.place}"
        raise self.refusal(f"{kind} {name}{where}")

    def _is_own_node(self) -> bool:
        from labkit.client.ownership.lab_objects import Lab

        return Lab(self.selection.paths).inventory()["nodes"].get(self.place) in self.ids("node")

    def _require_swarm(self, path: str) -> None:
        if self._is_own_node():
            return
        swarm = self.engine.send("GET", "/info")["Swarm"]
        if swarm["LocalNodeState"] == "inactive":
            if self.place != "default" and path in ("/swarm/init", "/swarm/join"):
                raise self.refusal(f"node {self.place}")
        elif swarm["NodeID"] not in self.ids("membership"):
            raise self.refusal("the swarm")

    def _require_joined_swarm(self, token: str | None) -> None:
        """Refuse to add a node to a swarm that the learner formed on the lab host."""
        from labkit.client.ownership.lab_objects import node_engine

        host = node_engine("default", self.selection.paths)
        swarm = host.send("GET", "/info")["Swarm"]
        is_foreign = swarm.get("ControlAvailable") and swarm["NodeID"] not in self.ids("membership")
        if is_foreign and token in host.send("GET", "/swarm")["JoinTokens"].values():
            raise self.refusal("the swarm")

    def _affected_objects(self, method: str, request: Request) -> list[tuple[str, str]]:
        """Return the kind and name of each object that a request may change."""
        path, query, body = request
        tags = [("image", tag) for tag in _tags_set_by(request)]
        if path == "/containers/create":
            return _objects_used_by(body)
        if path == "/volumes/create":
            return [("volume", body["Name"])] if (body or {}).get("Name") else []
        if path == "/services/create":
            return [("volume", mount["Source"]) for mount in _named_mounts(_task_mounts(body))]
        if path == "/commit":
            return [("container", query["container"]), *tags]
        if _IMAGE_SOURCES.fullmatch(path) or _CREATE.fullmatch(path):
            return tags
        match = _OBJECT.fullmatch(path)
        if match is None:
            if self._is_lab:
                return []
            raise self._unsupported(method, path)
        kind, name = match.groups()
        if method == "DELETE":
            return [(kind, name)]
        name, _, action = name.rpartition("/")
        if kind == "network":
            network = [] if name in _SHARED_NETWORKS else [(kind, name)]
            return [*network, ("container", body["Container"])]
        if action == "push":
            return [("image", tag) for tag in _tag_in({**query, "repo": name})]
        return [(kind, name or action)]

    # -- volumes ---------------------------------------------------------------------------------

    def _deleted_volumes(self, request: Request) -> list[str]:
        """Return the names of the volumes that a DELETE request removes."""
        collection, _, name = request.path.lstrip("/").partition("/")
        if collection == "volumes" and self.engine.inspect("volume", name):
            return [name]
        if collection != "containers" or not request.query.get("v"):
            return []
        mounts = self.engine.inspect("container", name).get("Mounts") or ()
        return [mount["Name"] for mount in mounts if is_anonymous(mount.get("Name", ""))]

    def _volume_labels(self, name: str, *, reuse: bool = False) -> dict[str, str]:
        """Record a volume before it exists, and return the labels that identify it."""
        own = [e for e in self.permitted if (e.owner, e.kind) == (self.actor.owner, "volume")]
        entry = next((e for e in own if e.name == name), None) if reuse else None
        if entry is None:
            entry = self.entry("volume", os.urandom(8).hex(), name, on_any_node=reuse)
            record.add(entry, paths=self.selection.paths)
        return {**self._labels, VOLUME_LABEL: entry.id}

    def _identified_volume(self, body: Mapping[str, Any]) -> Mapping[str, Any]:
        name = body.get("Name")
        if not name or self.engine.inspect("volume", name):
            return body
        return {**body, "Labels": {**(body.get("Labels") or {}), **self._volume_labels(name)}}

    def _identify_mounts(self, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Give an ID to each named volume that the engine would create with a container."""
        host = body.get("HostConfig") or {}
        for name in named_volumes(host, with_options=False):
            volume = self._identified_volume({"Name": name, "Driver": host.get("VolumeDriver")})
            if "Labels" in volume:
                with suppress(LabkitError):  # the container's own error is clearer
                    self.engine.send("POST", "/volumes/create", volume)
        if not host.get("Mounts"):
            return body
        body = deepcopy(body)
        for mount in _named_mounts(body["HostConfig"]["Mounts"]):
            if mount.get("VolumeOptions") and not self.engine.inspect("volume", mount["Source"]):
                _add_labels(mount, self._volume_labels(mount["Source"]))
        return body

    def _identify_task_mounts(self, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Give an ID to the volumes of a service. A new ID at each update would restart it."""
        body = deepcopy(body)
        for mount in _named_mounts(_task_mounts(body)):
            _add_labels(mount, self._volume_labels(mount["Source"], reuse=True))
        return body

    def _identified_swarm(self, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Record a swarm before it exists. Forming it takes long enough to be interrupted."""
        entry = self.entry("swarm", os.urandom(8).hex(), "", is_label=True)
        record.add(entry, paths=self.selection.paths)
        spec = body.get("Spec") or {}
        labels = {**(spec.get("Labels") or {}), VOLUME_LABEL: entry.id}
        return {**body, "Spec": {**spec, "Labels": labels}}

    # -- what a request has created ----------------------------------------------------------------

    def _record(self, request: Request, response: Response) -> None:
        path, _, body = request
        if self.images is not None:
            self.images.read(response.body)
            self.images.finish()
        elif path == "/volumes/create" and not body.get("Name"):
            name = response.json()["Name"]
            self._add_or_undo(self.entry("volume", name, name))
        elif match := _CREATE.fullmatch(path):
            kind = match[1]
            identifier = identity(kind, response.json() or {})
            if kind == "container":
                self._add_or_undo(*self._container_entries(identifier, request))
            else:
                self._add_or_undo(self.entry(kind, identifier, body.get("Name") or identifier))
        elif path in ("/swarm/init", "/swarm/join"):
            swarm = self.engine.send("GET", "/info")["Swarm"]
            added = [self.entry("membership", swarm["NodeID"], self.place)]
            if path == "/swarm/init" and not body.get("ForceNewCluster"):
                added.append(self.entry("swarm", swarm["Cluster"]["ID"], ""))
            record.add(*added, paths=self.selection.paths)

    def _container_entries(self, identifier: str, request: Request) -> list[OwnershipEntry]:
        details = self.engine.inspect("container", identifier)
        name = details.get("Name", "").lstrip("/") or request.query.get("name") or identifier[:12]
        host = request.body.get("HostConfig") or {}
        shared = set(named_volumes(host, with_options=True))
        volumes = [str(mount.get("Name", "")) for mount in details.get("Mounts") or ()]
        created = [name for name in volumes if is_anonymous(name) and name not in shared]
        if host.get("VolumesFrom"):
            created = [name for name in created if name not in self.ids("volume")]
        return [
            self.entry("container", identifier, name),
            *(self.entry("volume", volume, volume) for volume in created),
        ]

    def _add_or_undo(self, *added: OwnershipEntry) -> None:
        """Record a new object. If that fails, remove it: it would block the next attempt."""
        try:
            record.add(*added, paths=self.selection.paths)
        except SystemFailure:
            with suppress(LabkitError):
                self.engine.send("DELETE", f"/{added[0].kind}s/{added[0].id}", v=True)
            raise


def _task_mounts(service: Mapping[str, Any]) -> list[dict[str, Any]]:
    container = (service.get("TaskTemplate") or {}).get("ContainerSpec") or {}
    return list(container.get("Mounts") or ())


def _named_mounts(mounts: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the mounts of volumes with a fixed name, which is not a template."""
    volumes = [mount for mount in mounts if mount.get("Type", "volume") == "volume"]
    return [mount for mount in volumes if mount.get("Source") and "{" not in mount["Source"]]


def _add_labels(mount: dict[str, Any], labels: Mapping[str, str]) -> None:
    options = mount.get("VolumeOptions") or {}
    mount["VolumeOptions"] = {**options, "Labels": {**(options.get("Labels") or {}), **labels}}


def _tags_set_by(request: Request) -> list[str]:
    if request.path == "/build":
        tags = request.query.get("t") or ()
        return [full_tag(tag) for tag in ([tags] if isinstance(tags, str) else tags)]
    return _tag_in(request.query) if _IMAGE_SOURCES.fullmatch(request.path) else []


def _tag_in(query: Mapping[str, Any]) -> list[str]:
    """Return the tag that a query names. A digest always names the same image."""
    repository, tag = query.get("repo") or query.get("fromImage"), query.get("tag")
    if not repository or "@" in repository or ":" in (tag or ""):
        return []
    return [full_tag(f"{repository}:{tag}" if tag else repository)]


def _objects_used_by(container: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the volumes, networks and containers to which a new container gets access."""
    host = container.get("HostConfig") or {}
    used = [("volume", name) for name in named_volumes(host, with_options=True)]
    used += [("container", entry.partition(":")[0]) for entry in host.get("VolumesFrom") or ()]
    modes = [host.get(field) or "" for field in ("NetworkMode", "PidMode", "IpcMode")]
    used += [("container", mode.partition(":")[2]) for mode in modes if ":" in mode]
    endpoints = (container.get("NetworkingConfig") or {}).get("EndpointsConfig") or ()
    networks = {modes[0], *endpoints}.difference(_SHARED_NETWORKS)
    return used + [("network", name) for name in sorted(networks) if ":" not in name]
