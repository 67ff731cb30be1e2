"""The garbage collector, which deletes or orphans the dependents of a deleted owner.

A work queue key is either `owner/UID` (the owner is gone, so check its dependents) or `object/KEY`
(check whether the object still has an owner, or waits for its dependents).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.metadata import owners_of
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.controllers.owners import delete_gracefully

_BURST = 500
_BURST_DELAY_S = 0.05
_WAIT_S = 0.2
_ORPHAN, _FOREGROUND = "orphan", "foregroundDeletion"


def _owners(value: Any) -> Iterable[str]:
    """Return the UIDs of an object's owners, for the index."""
    return [str(ref.get("uid")) for ref in owners_of(value)]


class GarbageCollector:
    """The controller that follows ownerReferences between objects of all kinds."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._indexed: set[str] = set()

    def keys(self, view: View, update: Update) -> Iterable[str]:
        kind = kind_of(update.key)
        if kind not in self._indexed:  # custom resources can appear at any time
            self._indexed.add(kind)
            view.index(kind, "owners", _owners)
        if kind == "events":
            return ()
        if update.now is None:
            return () if update.before is None else [f"owner/{_uid(update.before)}"]
        metadata = update.now.value.get("metadata") or {}
        is_finalizing = metadata.get("deletionTimestamp") and {_ORPHAN, _FOREGROUND} & set(
            metadata.get("finalizers") or ()
        )
        return [f"object/{update.key}"] if is_finalizing or _is_new_child(update) else []

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        key_type, _, subject = key.partition("/")
        if not subject:
            return Outcome()
        if key_type == "owner":
            return self._collect_dependents(view, subject, now)
        obj = view.get(subject)
        if obj is None:
            return Outcome()
        finalizers = obj.value["metadata"].get("finalizers") or ()
        if obj.value["metadata"].get("deletionTimestamp"):
            if _ORPHAN in finalizers:
                return self._orphan_dependents(view, obj)
            if _FOREGROUND in finalizers:
                return self._delete_in_foreground(view, obj, now)
        if owners_of(obj.value) and not any(
            self._owner_exists(view, obj, ref) for ref in owners_of(obj.value)
        ):
            return Outcome(delete_gracefully(obj, now))
        return Outcome()

    # -- relations --------------------------------------------------

    def _dependents(self, view: View, uid: str) -> Iterator[Object]:
        for kind in view.kinds():
            if kind in self._indexed:
                yield from view.by(kind, "owners", uid)

    def _owner_exists(self, view: View, child: Object, reference: Json) -> bool:
        """Return whether an owner exists. An owner of an unknown kind is assumed to exist."""
        resource = self._catalog.of_kind(
            str(reference.get("apiVersion")), str(reference.get("kind"))
        )
        if resource is None:
            return True
        namespace = child.value["metadata"].get("namespace", "")
        owner = view.get(resource.key(namespace, str(reference.get("name"))))
        return owner is not None and _uid(owner) == reference.get("uid")

    def _collect_dependents(self, view: View, uid: str, now: float) -> Outcome:
        writes: list[Write] = []
        for child in self._dependents(view, uid):
            others = [ref for ref in owners_of(child.value) if ref.get("uid") != uid]
            if any(self._owner_exists(view, child, ref) for ref in others):
                writes.append(_set_owner_references(child, others))
            else:
                writes += delete_gracefully(child, now)
            if len(writes) >= _BURST:
                return Outcome(writes, now + _BURST_DELAY_S)
        return Outcome(writes)

    def _orphan_dependents(self, view: View, owner: Object) -> Outcome:
        """Remove the owner from its dependents' ownerReferences, then remove its `orphan`
        finalizer.
        """
        uid = _uid(owner)
        writes = [
            _set_owner_references(
                child, [ref for ref in owners_of(child.value) if ref.get("uid") != uid]
            )
            for child in self._dependents(view, uid)
        ]
        return Outcome([*writes, _remove_finalizer(owner, _ORPHAN)])

    def _delete_in_foreground(self, view: View, owner: Object, now: float) -> Outcome:
        """Delete the dependents, and remove the owner's finalizer once none of them blocks its
        deletion.
        """
        uid, writes, is_blocked = _uid(owner), [], False
        for child in self._dependents(view, uid):
            owner_ref = next(ref for ref in owners_of(child.value) if ref.get("uid") == uid)
            others = [ref for ref in owners_of(child.value) if ref is not owner_ref]
            if any(self._owner_exists(view, child, ref) for ref in others):
                writes.append(_set_owner_references(child, others))
                continue
            is_blocked = is_blocked or bool(owner_ref.get("blockOwnerDeletion"))
            writes += delete_gracefully(self._waiting_for_dependents(view, child), now)
        if is_blocked:
            return Outcome(writes, now + _WAIT_S)
        return Outcome([*writes, _remove_finalizer(owner, _FOREGROUND)])

    def _waiting_for_dependents(self, view: View, obj: Object) -> Object:
        """Return an object with the foreground finalizer if it has dependents, so that a Deployment
        waits for its pods too. Owners that are being deleted are left out: they may form a cycle.
        """
        finalizers = obj.value["metadata"].get("finalizers") or ()
        dependents = [child.value["metadata"] for child in self._dependents(view, _uid(obj))]
        is_cycle = any(_FOREGROUND in (child.get("finalizers") or ()) for child in dependents)
        if not dependents or is_cycle or _FOREGROUND in finalizers:
            return obj
        fields = {"metadata": {"finalizers": [*finalizers, _FOREGROUND]}}
        return obj._replace(value=merged(obj.value, fields))


def _uid(obj: Object) -> str:
    return str((obj.value.get("metadata") or {}).get("uid"))


def _is_new_child(update: Update) -> bool:
    assert update.now is not None
    owners = owners_of(update.now.value)
    return bool(owners) and (update.before is None or owners_of(update.before.value) != owners)


def _set_owner_references(child: Object, references: Sequence[Json]) -> Write:
    fields = {"metadata": {"ownerReferences": list(references) or None}}
    return Write(child.key, merged(child.value, fields), child.revision)


def _remove_finalizer(obj: Object, finalizer: str) -> Write:
    remaining = [name for name in obj.value["metadata"]["finalizers"] if name != finalizer]
    fields = {"metadata": {"finalizers": remaining or None}}
    return Write(obj.key, merged(obj.value, fields), obj.revision)
