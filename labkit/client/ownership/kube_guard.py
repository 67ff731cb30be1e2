"""The ownership rule for requests to a Kubernetes cluster."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import cached_property
from http.client import HTTPMessage
from typing import Any

from labkit.base.errors import CommandError
from labkit.client.actor import Actor
from labkit.client.kube_api import KubeApi
from labkit.client.ownership import data, record
from labkit.client.ownership.guard import Guard, interrupt_deferred
from labkit.client.ownership.kube_objects import (
    LAB,
    Cluster,
    Object,
    is_system,
    lab_cluster,
    place_of,
    title,
)
from labkit.client.ownership.lab_objects import Lab
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection

_PATH = re.compile(
    r"(?P<collection>/(?:api|apis/[^/]+)/[^/]+(?:/namespaces/[^/]+(?=/(?!status$|finalize$)))?"
    r"/[^/]+)(?:/(?P<name>[^/]+)(?:/(?P<subresource>.+))?)?"
)


class KubeGuard(Guard):
    """The check of one request that changes something, and the record of what it creates."""

    def __init__(self, client: KubeApi, actor: Actor, selection: Selection) -> None:
        super().__init__(selection, actor, place_of(client, selection.paths))
        # The request's own user may be one that may write an object, but not read it.
        self.cluster = (lab_cluster(selection.paths) if self.place == LAB else None) or Cluster(
            client
        )
        self._earlier_claims: list[str] = []

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, Any],
        send: Callable[[], tuple[Any, HTTPMessage]],
    ) -> tuple[Any, HTTPMessage]:
        """Check a request, send it and record what it created. Raises CommandError."""
        match = _PATH.fullmatch(path.partition("?")[0])
        if match is None or query.get("dryRun") or match["subresource"] == "token":
            return send()
        affected: list[Object] = []
        claims = {}
        try:
            if match["name"]:
                affected = [self.cluster.read(f"{match['collection']}/{match['name']}")]
            elif method == "DELETE":
                selectors = {k: v for k, v in query.items() if k.endswith("Selector")}
                affected = self.cluster.items(match["collection"], **selectors)
            affected = [value for value in affected if value.get("metadata")]
            for value in affected if self.actor.is_confined else ():
                self.require(value, is_deleted=method == "DELETE")
            if not affected and match["collection"].endswith("/statefulsets"):
                self.note_claims()
            if method == "DELETE" and self.place == LAB:
                claims = data.claims_of(self.cluster, affected)
        finally:
            self._close()
        if affected or match["subresource"]:
            with data.saving(self.actor.owner, self.selection.paths, claims=claims):
                return send()
        with interrupt_deferred():
            result = send()
            created = result[0] if isinstance(result[0], dict) else {}
            if created.get("metadata", {}).get("uid"):
                try:
                    record.add(
                        self.entry_for(created, match["collection"]), paths=self.selection.paths
                    )
                finally:
                    self._close()
        return result

    def note_claims(self) -> None:
        """Note the existing claims, which a StatefulSet that is created next did not make."""
        claims = self.cluster.items("/api/v1/persistentvolumeclaims")
        self._earlier_claims = [claim["metadata"]["uid"] for claim in claims]

    def _close(self) -> None:
        self.cluster.client.close()

    @cached_property
    def _own_cluster(self) -> OwnershipEntry | None:
        identifier = Lab(self.selection.paths).inventory()["cluster"] if self.place == LAB else None
        return next((e for e in self.permitted if (e.kind, e.id) == ("cluster", identifier)), None)

    def require(self, value: Object, *, is_deleted: bool = False) -> None:
        """Raise CommandError unless the owner may change `value`."""
        if self.cluster.owns(self.permitted, value):
            contents = self.cluster.contents(value) if is_deleted and self.is_shared else []
            if foreign := self.cluster.foreign(self.permitted, contents):
                reason = f"it holds {foreign[0]}, which {self.actor.title} did not create"
                raise self._refused(title(value), reason)
            if is_deleted:  # its dependents may outlive it, and then name no owner
                self._record_dependents(value)
            elif value["metadata"]["uid"] not in self.ids("object"):  # its owner may release it
                collection = self.cluster.path_of(value).rpartition("/")[0]
                record.add(
                    self.entry_for(value, collection)._replace(step=""), paths=self.selection.paths
                )
            return
        if not self.is_shared:
            return
        namespace = value["metadata"].get("namespace")
        if namespace and is_system(value):
            parent = self.cluster.read(f"/api/v1/namespaces/{namespace}")
            if parent and self.cluster.owns(self.permitted, parent):
                return
        if self._own_cluster is None or not self._came_with_cluster(value):
            raise self._refused(title(value))
        record.add(
            self.entry("change", self._own_cluster.id, title(value)), paths=self.selection.paths
        )

    def _came_with_cluster(self, value: Object) -> bool:
        uid = value["metadata"]["uid"]
        is_initial = any(uid in entry.detail.get("initial", ()) for entry in self.permitted)
        return is_initial or is_system(value)

    def _record_dependents(self, value: Object) -> None:
        if value["kind"] not in ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job"):
            return
        scope, uid = f"namespaces/{value['metadata']['namespace']}", value["metadata"]["uid"]
        for collection in (f"/apis/apps/v1/{scope}/replicasets", f"/api/v1/{scope}/pods"):
            record.add(
                *(
                    self.entry_for(item, collection)._replace(step="")
                    for item in self.cluster.items(collection)
                    if any(r["uid"] == uid for r in item["metadata"].get("ownerReferences") or ())
                ),
                paths=self.selection.paths,
            )

    def _refused(self, subject: str, reason: str = "") -> CommandError:
        refusal = self.refusal(subject, reason)
        return CommandError(f"error: {refusal.message}", hint=refusal.hint)

    def entry_for(self, value: Object, collection: str) -> OwnershipEntry:
        """Return the entry for a new object."""
        metadata = value["metadata"]
        detail: dict[str, Any] = {"path": f"{collection}/{metadata['name']}"}
        if value["kind"] == "StatefulSet" and (
            templates := value["spec"].get("volumeClaimTemplates")
        ):
            namespace = metadata["namespace"]
            path = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims"
            names = (f"{namespace}/{t['metadata']['name']}-{metadata['name']}" for t in templates)
            detail["claims"] = {
                "path": path,
                "pattern": f"({'|'.join(map(re.escape, names))})-\\d+",
                "earlier": self._earlier_claims,
            }
        return self.entry("object", metadata["uid"], title(value), **detail)
