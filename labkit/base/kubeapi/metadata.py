"""The metadata that every API object has, and the references to its owners."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Required, TypedDict

from labkit.base.types import Json, JsonDict


class OwnerReference(TypedDict, total=False):
    """A reference to an object whose deletion deletes this one too, like metav1.OwnerReference."""

    apiVersion: Required[str]
    kind: Required[str]
    name: Required[str]
    uid: Required[str]
    controller: bool
    blockOwnerDeletion: bool


class ObjectMeta(TypedDict, total=False):
    """The metadata of an object, like metav1.ObjectMeta. A template has no name or uid."""

    name: str
    generateName: str
    namespace: str
    uid: str
    resourceVersion: str
    generation: int
    creationTimestamp: str
    deletionTimestamp: str
    deletionGracePeriodSeconds: int
    labels: dict[str, str]
    annotations: dict[str, str]
    ownerReferences: list[OwnerReference]
    finalizers: list[str]
    managedFields: list[JsonDict]


def metadata_of(obj: Json) -> ObjectMeta:
    """Return the metadata of an object or a template. It must not be changed."""
    metadata: ObjectMeta = obj.get("metadata") or {}
    return metadata


def labels_of(obj: Json) -> dict[str, str]:
    """Return an object's labels. They must not be changed."""
    return metadata_of(obj).get("labels") or {}


def annotations_of(obj: Json) -> dict[str, str]:
    """Return an object's annotations. They must not be changed."""
    return metadata_of(obj).get("annotations") or {}


def owners_of(obj: Json) -> Sequence[OwnerReference]:
    """Return an object's ownerReferences."""
    return metadata_of(obj).get("ownerReferences") or ()


def controller_of(obj: Json) -> OwnerReference | None:
    """Return the reference to the owner that manages an object, or None."""
    for owner in owners_of(obj):
        if owner.get("controller"):
            return owner
    return None


def controller_uid_of(obj: Json) -> str:
    """Return the uid of the owner that manages an object, or ""."""
    controller = controller_of(obj)
    return "" if controller is None else controller.get("uid", "")


def is_owned_by(obj: Json, owner: Json) -> bool:
    """Return whether one of an object's ownerReferences names `owner`."""
    return any(reference.get("uid") == owner["metadata"]["uid"] for reference in owners_of(obj))
