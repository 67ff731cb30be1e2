"""The CRD controller, which marks a definition Established and deletes its objects with it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.conditions import conditions_of, with_condition
from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.crd import CRD_CLEANUP_FINALIZER, resource_fields_of_crd
from labkit.cluster.kube.apiserver.resources import BUILT_IN_NAMES

_KIND = "customresourcedefinitions.apiextensions.k8s.io"


class CustomResourceDefinitionController:
    """The controller that reconciles each CustomResourceDefinition."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the changed CRD, or the CRD of a custom object that was just deleted."""
        kind = update.key.partition("/")[0]
        if kind == _KIND:
            return (update.key,)
        is_custom_deletion = update.now is None and view.get(f"{_KIND}/{kind}") is not None
        return (f"{_KIND}/{kind}",) if is_custom_deletion else ()

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        """Accept a CRD's names, or delete its objects if it is being deleted."""
        crd = view.get(key)
        if crd is None:
            return []
        value, metadata = crd.value, crd.value["metadata"]
        name = metadata["name"]
        if "deletionTimestamp" in metadata:
            finalizers = [
                finalizer
                for finalizer in metadata.get("finalizers") or ()
                if finalizer != CRD_CLEANUP_FINALIZER
            ]
            objects = [] if name in BUILT_IN_NAMES else list(view.every(name))
            if objects:
                return [Write(obj.key, None) for obj in objects]
            if len(finalizers) == len(metadata.get("finalizers") or ()):
                return []
            return [Write(key, {"metadata": {"finalizers": finalizers}})]
        if resource_fields_of_crd(value) is None:
            return []  # nothing is served, so it is not Established
        status, spec = value.get("status") or {}, value["spec"]
        stored = [version["name"] for version in spec["versions"] if version.get("storage")]
        stored = list(dict.fromkeys([*(status.get("storedVersions") or ()), *stored]))
        if status.get("acceptedNames") == spec["names"] and status.get("storedVersions") == stored:
            return []
        conditions = with_condition(
            conditions_of(status),
            "NamesAccepted",
            "True",
            now,
            reason="NoConflicts",
            message="no conflicts found",
        )
        conditions = with_condition(
            conditions,
            "Established",
            "True",
            now,
            reason="InitialNamesAccepted",
            message="the initial names have been accepted",
        )
        status = {
            "acceptedNames": spec["names"],
            "conditions": conditions,
            "storedVersions": stored,
        }
        return [Write(key, {"status": status})]
