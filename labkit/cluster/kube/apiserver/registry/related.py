"""The objects related to a workload: Services for its pods, and what those pods refer to."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from difflib import SequenceMatcher
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.control import Object, View
from labkit.cluster.kube.apiserver.registry.watch_history import HistoryEntry, WatchHistory
from labkit.cluster.kube.kubelet.volume_files import referenced_objects

KINDS = ("services", "endpoints", "persistentvolumeclaims", "configmaps", "secrets")
_TYPO_SIMILARITY = 0.6
_ROOT_CA = ("configmaps", "kube-root-ca.crt")
"""The ConfigMap that every pod mounts, which is therefore not shown."""


class RelatedObjects(NamedTuple):
    """The initial related objects, the changes to them, and all their keys."""

    first: list[Object]
    entries: list[tuple[HistoryEntry, str]]
    """Each change with its verb, which is `left` if a Service now selects other pods."""
    keys: set[str]


def _pod_or_template(value: Json) -> Json:
    """Return a pod itself, or the pod template of a workload."""
    spec = value.get("spec") or {}
    job = (spec.get("jobTemplate") or {}).get("spec") or {}
    if "containers" in spec:
        return value
    template: Json = spec.get("template") or job.get("template") or {}
    return template


def is_deployment_pod(value: Json) -> bool:
    """Return whether an object is a pod that only repeats the template of its ReplicaSet."""
    metadata = value["metadata"]
    return "pod-template-hash" in (metadata.get("labels") or ()) and "containers" in value["spec"]


def pod_labels_of(value: Json) -> dict[str, str]:
    """Return the labels of a pod, or of a workload's pods."""
    return dict((_pod_or_template(value).get("metadata") or {}).get("labels") or {})


def used_by(value: Json, home: str) -> dict[str, bool]:
    """Return the keys of the objects that a pod or template refers to, and whether each is
    required.
    """
    pod = _pod_or_template(value)
    if not pod.get("spec"):
        return {}
    needed = referenced_objects(pod, is_needed=True)
    return {
        f"{kind}/{home}/{name}": (kind, name) in needed
        for kind, name in sorted(referenced_objects(pod))
        if name and (kind, name) != _ROOT_CA
    }


def related_objects(
    view: View, history: WatchHistory, root: str, family: Iterable[Json], after: int
) -> RelatedObjects:
    """Return the objects related to a workload and its dependents, and their changes after
    `after`.
    """
    _, namespace, name = root.split("/")
    used: set[str] = set()
    labels: list[dict[str, str]] = []
    for value in family:
        if is_deployment_pod(value):
            continue
        used |= used_by(value, namespace).keys()
        if (pod_labels := pod_labels_of(value)) and pod_labels not in labels:
            labels.append(pod_labels)

    def belongs(obj: Object | None) -> bool:
        if obj is None or not obj.key.startswith("services/"):
            return obj is not None and obj.key in used
        if not obj.key.startswith(f"services/{namespace}/"):
            return False  # the history has every namespace, but a selector acts only in its own
        selector = obj.value["spec"].get("selector") or {}
        has_same_name = obj.key.rpartition("/")[2] == name
        return bool(selector) and (
            has_same_name or any(_probably_selects(selector, pod_labels) for pod_labels in labels)
        )

    related = RelatedObjects([], [], set())
    for kind in KINDS:
        initial: dict[str, Object | None] = {}
        for entry in changes_after(history, kind, after):
            now, before = entry.update.now, entry.update.before
            if belongs(now) or belongs(before):
                verb = "deleted" if now is None else "changed" if before else "created"
                related.entries.append((entry, verb if now is None or belongs(now) else "left"))
                initial.setdefault(entry.update.key, before if belongs(before) else None)
        for live in view.every(kind, f"{kind}/{namespace}/"):
            if belongs(live):
                initial.setdefault(live.key, live)
        related.keys.update(initial)
        related.first.extend(live for live in initial.values() if live is not None and not after)
        if kind == "services":
            used |= {f"endpoints/{key.partition('/')[2]}" for key in initial}
    related.entries.sort(key=lambda change: change[0].revision)
    return related


def changes_after(history: WatchHistory, kind: str, after: int) -> Iterator[HistoryEntry]:
    """Yield a resource's retained changes after a revision."""
    since = history.position(kind, after) if after else None
    yield from history.after(kind, history.first(kind) if since is None else since, 1 << 60) or ()


def _probably_selects(selector: Mapping[str, str], labels: Mapping[str, str]) -> bool:
    """Return whether a selector matches the labels, or nearly does: `app: wbe` for `app: web`."""
    pairs = [(value, labels[name]) for name, value in selector.items() if name in labels]
    return bool(pairs) and all(
        SequenceMatcher(None, expected, actual).ratio() > _TYPO_SIMILARITY
        for expected, actual in pairs
    )


def facts_of(kind: str, value: Json) -> dict[str, Any]:
    """Return the facts that a view shows about a related object. For a Secret, only the
    key count.
    """
    spec, status = value.get("spec") or {}, value.get("status") or {}
    if kind == "services":
        return {"selector": spec.get("selector") or {}, "type": spec.get("type", "")}
    if kind == "endpoints":
        subsets = value.get("subsets") or ()
        return {
            state: sorted({
                (address.get("targetRef") or {}).get("name") or address["ip"]
                for subset in subsets
                for address in subset.get(field) or ()
            })
            for state, field in (("ready", "addresses"), ("waiting", "notReadyAddresses"))
        }  # fmt: skip
    if kind == "persistentvolumeclaims":
        return {
            "phase": status.get("phase") or "Pending",
            "volume": spec.get("volumeName") or "",
            "size": (status.get("capacity") or {}).get("storage", ""),
            "class": spec.get("storageClassName") or "",
        }
    return {"keys": len({**(value.get("data") or {}), **(value.get("binaryData") or {})})}
