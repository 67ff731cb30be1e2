"""Changes to whole Kubernetes objects, which are recorded first and can be undone exactly."""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import JsonDict
from labkit.client.kube import KubeClient
from labkit.client.targets.disturbances.field_owners import FIELD_MANAGER
from labkit.client.targets.disturbances.journal import DisturbanceJournal

MERGE, STRATEGIC = "application/merge-patch+json", "application/strategic-merge-patch+json"
_CREATED = "labkit.io/created-by-load"
"""The annotation by which an object is known to be the run's own, and not a later namesake."""
_REVISION = "deployment.kubernetes.io/revision"


def content_of(obj: JsonDict) -> JsonDict:
    """Return what users write of an object."""
    annotations = {key: text for key, text in annotations_of(obj).items() if key != _REVISION}
    metadata = {"labels": obj["metadata"].get("labels") or {}, "annotations": annotations}
    return {**obj, "status": None, "metadata": metadata}


def inverse_patch(before: JsonDict, after: JsonDict, live: JsonDict) -> JsonDict:
    """Return the merge patch that takes a change back, except in fields that were set since."""
    patch: dict[str, Any] = {}
    for key in before.keys() | after.keys():
        old, new, current = before.get(key), after.get(key), live.get(key)
        if old == new:
            continue
        is_added_whole = old is None and current == new
        if isinstance(new, dict) and isinstance(current, dict) and not is_added_whole:
            if nested := inverse_patch(old or {}, new, current):
                patch[key] = nested
        elif current == new:
            patch[key] = old
    return patch


class ObjectChanges:
    """The writer of such changes. Its methods raise KubeError."""

    def __init__(self, client: KubeClient, journal: DisturbanceJournal) -> None:
        self._client, self._journal = client, journal

    def preview(self, path: str, patch: JsonDict, content: str) -> JsonDict:
        """Return an object as a patch would leave it."""
        query = {"fieldManager": FIELD_MANAGER, "dryRun": "All"}
        return dict(self._client.request("PATCH", path, query, patch, content=content)[0])

    def change(self, what: str, path: str, patch: JsonDict, content: str) -> None:
        live, after = self._client.get(path), self.preview(path, patch, content)
        self._journal.add(
            "object", what, path=path, uid=live["metadata"]["uid"], before=content_of(live),
            after=content_of(after), managers=live["metadata"].get("managedFields"),
        )  # fmt: skip
        self._client.request("PATCH", path, {"fieldManager": FIELD_MANAGER}, patch, content=content)

    def create(self, what: str, collection: str, obj: JsonDict, stamp: str) -> None:
        metadata = {**obj["metadata"], "annotations": {**annotations_of(obj), _CREATED: stamp}}
        self._journal.add("created", what, path=f"{collection}/{metadata['name']}", stamp=stamp)
        query = {"fieldManager": FIELD_MANAGER}
        self._client.request("POST", collection, query, {**obj, "metadata": metadata})

    def undo(self, entry: JsonDict) -> None:
        path = entry["path"]
        live = self._client.get(path)
        if entry["kind"] == "created":
            if annotations_of(live).get(_CREATED) == entry["stamp"]:
                self._client.request("DELETE", path, {"propagationPolicy": "Background"})
        elif live["metadata"]["uid"] == entry["uid"]:
            content, query = content_of(live), {"fieldManager": FIELD_MANAGER}
            if patch := inverse_patch(entry["before"], entry["after"], content):
                self._client.request("PATCH", path, query, patch, content=MERGE)
            # Else the next `apply --server-side` or `helm upgrade` would be a conflict.
            if entry["managers"] and content in (entry["before"], entry["after"]):
                patch = {"metadata": {"managedFields": entry["managers"]}}
                self._client.request("PATCH", path, query, patch, content=MERGE)
