"""Shared controller helpers: ownerReferences, adoption, child names and graceful deletion."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import OwnerReference, controller_of
from labkit.base.kubeapi.pods import grace_s, has_ended, node_of, with_disruption
from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Update, View, Write, merged
from labkit.cluster.kube.apiserver.crd import with_cleanup_finalizer
from labkit.cluster.kube.selectors import selector_of

_LETTERS = "bcdfghjklmnpqrstvwxz2456789"

RESOURCES = {
    "ReplicaSet": "replicasets.apps",
    "Deployment": "deployments.apps",
    "DaemonSet": "daemonsets.apps",
    "StatefulSet": "statefulsets.apps",
    "Job": "jobs.batch",
    "CronJob": "cronjobs.batch",
    "ReplicationController": "replicationcontrollers",
    "Node": "nodes",
    "Pod": "pods",
}
"""The resource of each kind that can own other objects."""


def namespace_of(key: str) -> str:
    """Return the namespace in a store key, or "" for a cluster-scoped object."""
    parts = key.split("/")
    return parts[1] if len(parts) == 3 else ""


def key_of(resource: str, value: Json) -> str:
    """Return the store key of an object of the given resource."""
    metadata = value["metadata"]
    middle = f"{metadata['namespace']}/" if metadata.get("namespace") else ""
    return f"{resource}/{middle}{metadata['name']}"


def controller_reference(owner: Json) -> OwnerReference:
    """Return the ownerReference that makes `owner` the controller of a child."""
    metadata = owner["metadata"]
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": metadata["name"],
        "uid": metadata.get("uid", ""),
        "controller": True,
        "blockOwnerDeletion": True,
    }


def controller_key(value: Json) -> str:
    """Return the store key of an object's controller, or ""."""
    ref = controller_of(value)
    if ref is None or ref.get("kind") not in RESOURCES:
        return ""
    namespace = value["metadata"].get("namespace")
    middle = f"{namespace}/" if namespace else ""
    return f"{RESOURCES[ref['kind']]}/{middle}{ref['name']}"


# -- indexes ---------------------------------------------------------------------------------------


def owned_by(value: Json) -> Iterable[str]:
    """Return the UID of an object's controller, for an index."""
    ref = controller_of(value)
    return () if ref is None else (str(ref.get("uid")),)


def orphan_in(value: Json) -> Iterable[str]:
    """Return the namespace of an object that has no controller, for an index."""
    return () if controller_of(value) else (str(value["metadata"].get("namespace", "")),)


def affected_owners(view: View, update: Update, resource: str) -> Iterator[str]:
    """Yield the keys of the `resource` objects that a change to a child affects.

    These are the child's old and new controller or, for an orphan, every owner that could adopt it.
    """
    last_owner = None
    for child in (update.before, update.now):
        if child is None:
            continue
        owner = controller_key(child.value)
        if owner and owner == last_owner:
            continue
        last_owner = owner
        if owner.startswith(f"{resource}/"):
            yield owner
        elif not owner and update.now is not None:
            labels = child.value["metadata"].get("labels")
            prefix = f"{resource}/{namespace_of(child.key)}/"
            for candidate in view.every(resource, prefix):
                if labels and matches(selector_of(candidate.value), labels):
                    yield candidate.key


# -- claiming --------------------------------------------------------------------------------------


def claim_children(view: View, owner: Object, resource: str) -> tuple[list[Object], list[Write]]:
    """Return the objects that `owner` controls, and the writes that fix their ownerReferences.

    Orphans that match the selector are adopted; children that no longer match are released. An
    owner that is being deleted does neither. Kubernetes does this in its ControllerRefManager.
    """
    metadata = owner.value["metadata"]
    selector = selector_of(owner.value)
    owned: list[Object] = []
    writes: list[Write] = []
    for child in view.by(resource, "controller", metadata.get("uid", "")):
        if matches(selector, child.value["metadata"].get("labels")):
            owned.append(child)
        elif not metadata.get("deletionTimestamp"):
            other_owners = [
                ref
                for ref in child.value["metadata"]["ownerReferences"]
                if ref.get("uid") != metadata.get("uid")
            ]
            writes.append(_set_owner_references(child, other_owners))
    if metadata.get("deletionTimestamp"):
        return owned, []
    for child in view.by(resource, "orphan", metadata.get("namespace", "")):
        child_metadata = child.value["metadata"]
        if (
            not child_metadata.get("deletionTimestamp")
            and matches(selector, child_metadata.get("labels"))
            and not (resource == "pods" and has_ended(child.value))
        ):
            references = [
                *(child_metadata.get("ownerReferences") or ()),
                controller_reference(owner.value),
            ]
            writes.append(_set_owner_references(child, references))
            owned.append(child)
    return owned, writes


def _set_owner_references(child: Object, references: Sequence[Json]) -> Write:
    fields = {"metadata": {"ownerReferences": list(references) or None}}
    return Write(child.key, merged(child.value, fields), child.revision)


# -- names -----------------------------------------------------------------------------------------


def text_hash(text: str, length: int = 10) -> str:
    """Return a short, deterministic hash of a text, in an alphabet that spells no words."""
    number = int.from_bytes(hashlib.sha256(text.encode()).digest()[:16], "big")
    letters = []
    for _ in range(length):
        number, index = divmod(number, len(_LETTERS))
        letters.append(_LETTERS[index])
    return "".join(letters)


def child_names(owner: Object, children: Sequence[Object], prefix: str) -> Iterator[str]:
    """Yield names for new children, derived from the owner and its existing children.

    Repeating a reconciliation therefore creates no duplicates. A finished child's name is not
    reused, because that child still exists when its replacement is named.
    """
    taken = {child.key.rpartition("/")[2] for child in children}
    # Once all children are gone, only the owner's revision tells their successors from them.
    fallback = owner.revision if owner.value.get("status") else owner.created
    last = max((child.created for child in children), default=fallback)
    uid = owner.value["metadata"].get("uid", "")
    number = 0
    while True:
        name = f"{prefix}{text_hash(f'{uid} {last} {len(taken)} {number}', 5)}"
        number += 1
        if name not in taken:
            yield name


# -- deletion and status ---------------------------------------------------------------------------


def delete_gracefully(thing: Object, now: float) -> list[Write]:
    """Return the write that deletes an object, honoring a pod's grace period and any finalizers.

    Return no writes if the object is already terminating.
    """
    if thing.key.startswith("customresourcedefinitions.apiextensions.k8s.io/"):
        thing = thing._replace(value=with_cleanup_finalizer(thing.value))
    metadata = thing.value["metadata"]
    if metadata.get("deletionTimestamp"):
        return []
    is_running_pod = (
        thing.key.startswith("pods/") and node_of(thing.value) and not has_ended(thing.value)
    )
    if not is_running_pod and not metadata.get("finalizers"):
        return [Write(thing.key, None, thing.revision)]
    grace = grace_s(thing.value) if is_running_pod else 0
    fields = {"deletionTimestamp": stamp(now + grace), "deletionGracePeriodSeconds": grace}
    return [Write(thing.key, merged(thing.value, {"metadata": fields}), thing.revision)]


def disrupted(pod: Object, reason: str, message: str, now: float) -> Object:
    """Return a pod with the condition DisruptionTarget, to pass to `delete_gracefully`."""
    return pod._replace(value=with_disruption(pod.value, reason, message, now))


def status_write(thing: Object, status: Json, **more: Any) -> list[Write]:
    """Return the write that sets these status fields (None removes one), unless nothing changes."""
    fields = {"status": status, **more}
    return [Write(thing.key, fields)] if merged(thing.value, fields) != thing.value else []
