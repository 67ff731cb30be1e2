"""The namespace controller, which deletes the contents of a terminating namespace.

It also creates the default ServiceAccount and the root CA ConfigMap in each namespace.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar

from labkit.base.kubeapi.conditions import with_condition
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.controllers.owners import delete_gracefully, namespace_of, status_write

_REQUEUE_S = 0.2
_ROOT_CA_CONFIGMAP = "kube-root-ca.crt"
_WITHOUT_FAILURES = (
    (
        "NamespaceDeletionDiscoveryFailure",
        "ResourcesDiscovered",
        "All resources successfully discovered",
    ),
    (
        "NamespaceDeletionGroupVersionParsingFailure",
        "ParsedGroupVersions",
        "All legacy kube types successfully parsed",
    ),
    (
        "NamespaceDeletionContentFailure",
        "ContentDeleted",
        "All content successfully deleted, may be waiting on finalization",
    ),
)
"""The conditions for failures of API requests. This controller reads the cache, and makes none."""


class NamespaceController:
    """The controller that reconciles each namespace."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, authority: str) -> None:
        """Set `authority`, the CA certificate with which pods verify the API server."""
        self._authority = authority

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith("namespaces/"):
            return (update.key,)
        namespace = namespace_of(update.key)
        if update.key == f"configmaps/{namespace}/{_ROOT_CA_CONFIGMAP}":
            return (f"namespaces/{namespace}",)
        if namespace and update.now is None:
            # A default object was deleted, or a terminating namespace has one object fewer.
            namespace_object = view.value(f"namespaces/{namespace}") or {
                "metadata": {"deletionTimestamp": ""}
            }
            is_default_object = update.key == _default_account_key(namespace)
            if is_default_object or namespace_object["metadata"].get("deletionTimestamp"):
                return (f"namespaces/{namespace}",)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        namespace = view.get(key)
        if namespace is None:
            return Outcome()
        name = key.partition("/")[2]
        if namespace.value["metadata"].get("deletionTimestamp"):
            return self._finalize(view, namespace, name, now)
        writes = []
        root_ca = view.get(f"configmaps/{name}/{_ROOT_CA_CONFIGMAP}")
        data = {"ca.crt": self._authority}
        if root_ca is None or root_ca.value.get("data") != data:
            annotations = {
                "kubernetes.io/description": "Contains a CA bundle that can be used to verify the "
                "kube-apiserver when using internal endpoints such as the internal service IP or "
                "kubernetes.default.svc. No other usage is guaranteed across distributions of "
                "Kubernetes clusters."
            }
            value = merged(root_ca and root_ca.value, {"metadata": {"annotations": annotations}})
            revision = NEW if root_ca is None else root_ca.revision
            key = f"configmaps/{name}/{_ROOT_CA_CONFIGMAP}"
            writes.append(Write(key, {**value, "data": data}, revision))
        if view.get(_default_account_key(name)) is None:
            writes.append(Write(_default_account_key(name), {"metadata": {}}, NEW))
        return Outcome(writes)

    def _finalize(self, view: View, namespace: Object, name: str, now: float) -> Outcome:
        remaining = [
            obj
            for kind in view.kinds()
            if kind not in ("events", "namespaces")
            for obj in view.every(kind, f"{kind}/{name}/")
        ]
        writes: list[Write] = []
        # Pods go first, so that none runs without its NetworkPolicies or its configuration.
        for obj in [obj for obj in remaining if obj.key.startswith("pods/")] or remaining:
            writes += delete_gracefully(obj, now)
        if remaining:
            if not writes:
                writes += status_write(
                    namespace, {"conditions": _deletion_conditions(namespace, remaining, now)}
                )
            return Outcome(writes, now + _REQUEUE_S)
        events = [Write(obj.key, None) for obj in view.every("events", f"events/{name}/")]
        if not (namespace.value.get("spec") or {}).get("finalizers"):
            return Outcome(events)
        fields = {"spec": {"finalizers": None}}
        return Outcome(
            [*events, Write(namespace.key, merged(namespace.value, fields), namespace.revision)]
        )


def _default_account_key(namespace: str) -> str:
    return f"serviceaccounts/{namespace}/default"


def _deletion_conditions(namespace: Object, remaining: Sequence[Object], now: float) -> list[Json]:
    """Return the conditions that say what blocks a namespace's deletion, as Kubernetes
    words them.
    """
    conditions = (namespace.value.get("status") or {}).get("conditions") or []
    for type_, reason, message in _WITHOUT_FAILURES:
        conditions = with_condition(conditions, type_, "False", now, reason=reason, message=message)
    kinds = Counter(obj.key.partition("/")[0] for obj in remaining)
    counts = []
    for kind, number in sorted(kinds.items()):
        plural, _, group = kind.partition(".")
        counts.append(f"{plural}.{group} has {number} resource instances")
    conditions = with_condition(
        conditions,
        "NamespaceContentRemaining",
        "True",
        now,
        reason="SomeResourcesRemain",
        message=f"Some resources are remaining: {', '.join(counts)}",
    )
    finalizers = Counter(
        name for obj in remaining for name in obj.value["metadata"].get("finalizers", ())
    )
    if not finalizers:
        return conditions
    names = ", ".join(f"{name} in {count} resource instances" for name, count in finalizers.items())
    return with_condition(
        conditions,
        "NamespaceFinalizersRemaining",
        "True",
        now,
        reason="SomeFinalizersRemain",
        message=f"Some content in the namespace has finalizers remaining: {names}",
    )
