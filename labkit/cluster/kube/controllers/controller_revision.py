"""ControllerRevisions: the template history of a DaemonSet or StatefulSet."""

from __future__ import annotations

import json

from labkit.base.kubeapi.metadata import labels_of
from labkit.cluster.control import Object, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.controllers.owners import claim_children, controller_reference, text_hash

REVISION_HASH_LABEL = "controller-revision-hash"
_RESOURCE = "controllerrevisions.apps"
_DEFAULT_HISTORY_LIMIT = 10


def current_revision(view: View, owner: Object) -> tuple[str, list[Write]]:
    """Return the hash of an owner's current template, and the writes that maintain its history."""
    metadata = owner.value["metadata"]
    template = owner.value["spec"]["template"]
    hashed = text_hash(json.dumps(template, sort_keys=True))
    revisions, adoptions = claim_children(view, owner, _RESOURCE)
    if adoptions:  # the history is maintained in the reconcile that these writes cause
        return hashed, adoptions
    newest = max((int(revision.value["revision"]) for revision in revisions), default=0)
    name = f"{metadata['name']}-{hashed}"
    key = f"{_RESOURCE}/{metadata['namespace']}/{name}"
    patch = {"spec": {"template": {**template, "$patch": "replace"}}}
    matching = [
        revision
        for revision in revisions
        if revision.key == key or revision.value.get("data") == patch
    ]
    current = max(matching, key=_revision_number, default=None)
    writes: list[Write] = []
    if current is None:
        # kubectl compares this with a patch of its own byte by byte, and Go sorts the keys.
        data = json.loads(json.dumps(patch, sort_keys=True))
        value = {
            "metadata": {
                "labels": {
                    **labels_of(template),
                    REVISION_HASH_LABEL: hashed,
                },
                "ownerReferences": [controller_reference(owner.value)],
                "annotations": metadata.get("annotations") or {},
            },
            "data": data,
            "revision": newest + 1,
        }
        writes.append(Write(key, value, NEW))
    elif int(current.value["revision"]) < newest:  # a rollback makes an old template the newest
        writes.append(
            Write(current.key, {**current.value, "revision": newest + 1}, current.revision)
        )
    limit = owner.value["spec"].get("revisionHistoryLimit")
    in_use = (owner.value.get("status") or {}).get("currentRevision")  # below a partition
    old = [
        revision
        for revision in sorted(revisions, key=_revision_number)
        if revision is not current and revision.value["metadata"]["name"] != in_use
    ]
    surplus = len(old) - (_DEFAULT_HISTORY_LIMIT if limit is None else int(limit))
    writes += [Write(revision.key, None, revision.revision) for revision in old[: max(0, surplus)]]
    return hashed, writes


def _revision_number(revision: Object) -> int:
    return int(revision.value["revision"])
