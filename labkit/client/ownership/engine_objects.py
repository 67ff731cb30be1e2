"""How the objects of a Docker Engine are identified."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from labkit.base.errors import NotFound
from labkit.client.engine_api import EngineApi
from labkit.client.ownership.record import OwnershipEntry

VOLUME_LABEL = "labkit.id"
"""A named volume has no ID, so it gets a random one. Nothing inherits a volume's labels."""
SERVICE_LABEL = "com.docker.swarm.service.id"
POD_LABEL = "io.kubernetes.pod.uid"
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")
_TIMEOUT_S = 60.0


def is_anonymous(volume_name: str) -> bool:
    """Return whether the engine chose this name, which then is as unique as an ID."""
    return _ANONYMOUS.fullmatch(volume_name) is not None


def labels_of(details: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the labels in an object's summary or details."""
    return (details.get("Config") or details.get("Spec") or details).get("Labels") or {}


def identity(kind: str, details: Mapping[str, Any]) -> str:
    """Return the ID by which the record knows an object."""
    if kind != "volume":
        return str(details.get("Id") or details.get("ID") or "")
    name = str(details.get("Name", ""))
    return name if is_anonymous(name) else labels_of(details).get(VOLUME_LABEL, "")


class Engine:
    """An engine's API without the ownership rule, for the code that applies the rule."""

    def __init__(self, client: EngineApi) -> None:
        self.client = client
        self.place = client.lab_node or client.address
        self._id = "" if "://" in self.place else "lab"  # a lab's engines share their images

    def send(self, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Send a request and return the decoded response."""
        return EngineApi.request(
            self.client, method, path, query=query, json=body, timeout_s=_TIMEOUT_S
        ).json()

    def inspect(self, kind: str, name: str) -> Mapping[str, Any]:
        """Return an object's details, or an empty mapping if there is no such object."""
        suffix = "/json" if kind in ("container", "image") else ""
        try:
            return dict(self.send("GET", f"/{kind}s/{name}{suffix}") or {})
        except NotFound:
            return {}

    def list_all(self, kind: str, **query: Any) -> list[Mapping[str, Any]]:
        """Return the summaries of all objects of a kind."""
        if kind == "container":
            return list(self.send("GET", "/containers/json", all=True, **query) or ())
        if kind == "volume":
            return list(self.send("GET", "/volumes", **query)["Volumes"] or ())
        path = "/images/json" if kind == "image" else f"/{kind}s"
        return list(self.send("GET", path, **query) or ())

    @property
    def id(self) -> str:
        """The engine's ID. An image's ID is a digest, which another engine may have too."""
        self._id = self._id or str(self.send("GET", "/info")["ID"])
        return self._id

    def owns(
        self,
        recorded: Iterable[OwnershipEntry],
        kind: str,
        details: Mapping[str, Any],
        tag: str = "",
    ) -> bool:
        """Return whether an object, or an image's `tag`, is among `recorded`."""
        identifier = identity(kind, details)
        if kind == "image":
            here = [e for e in recorded if e.id == identifier and e.detail.get("engine") == self.id]
            tags = {e.name for e in here if e.kind == "tag"}
            affected = {tag} & set(details.get("RepoTags") or ()) or details.get("RepoTags") or ()
            return bool(here) and tags.issuperset(affected)
        service = labels_of(details).get(SERVICE_LABEL) if kind == "container" else None
        return any((e.kind, e.id) in ((kind, identifier), ("service", service)) for e in recorded)
