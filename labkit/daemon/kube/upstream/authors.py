"""The author of an observed change, which an upstream API server shows only in managedFields."""

from __future__ import annotations

from labkit.base.kubeapi.pods import is_terminating, node_of
from labkit.base.types import Json
from labkit.cluster.control import Update
from labkit.cluster.kube.apiserver.registry.watch_history import ChangeOrigin

_CONTROLLER_MANAGER = "kube-controller-manager"


def origin_of(update: Update, now: float) -> ChangeOrigin:
    """Return the origin of a change. A watch shows no earlier time than that of its arrival."""
    by, is_request = _author(update)
    return ChangeOrigin(by, is_request, now, now, now)


def _author(update: Update) -> tuple[str, bool]:
    """Return who made a change, and whether that is a client outside the cluster's components."""
    before = update.before.value if update.before is not None else None
    if update.now is None or (
        before is not None and is_terminating(update.now.value) and not is_terminating(before)
    ):
        return "a client", False  # a deletion leaves no trace of its author
    value = update.now.value
    if update.key.startswith("pods/") and before and node_of(value) and not node_of(before):
        return str(value["spec"].get("schedulerName")), False
    old_entries = _entries(before) if before is not None else []
    changed = [entry for entry in _entries(value) if entry not in old_entries]
    if not changed:  # the same manager changed the same fields within a second
        is_status = before is not None and before.get("status") != value.get("status")
        changed = [e for e in _entries(value) if (e.get("subresource") == "status") == is_status]
    if not changed:
        return "a client", before is None
    manager = str(max(changed, key=lambda entry: entry.get("time", "")).get("manager", ""))
    if manager == "kubelet" and update.key.startswith("pods/"):
        return f"kubelet {node_of(value)}", False
    if manager == "kube-scheduler" and update.key.startswith("pods/"):
        return str(value["spec"].get("schedulerName")), False
    return manager, manager != _CONTROLLER_MANAGER


def _entries(value: Json) -> list[Json]:
    return list(value["metadata"].get("managedFields") or ())
