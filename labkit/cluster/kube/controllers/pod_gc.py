"""The pod garbage collector, which deletes the pods of deleted nodes and excess finished pods."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.pods import has_ended, is_terminating, node_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf

_SYNC_PERIOD_S = 60.0
_TERMINATED_POD_THRESHOLD = 12_500
"""The number of finished pods that are kept, as in Kubernetes."""


class PodGcController:
    """The controller that checks all pods once a minute. Its only key is ""."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        """Return the key when a node is deleted, because its pods remain."""
        return ("",) if update.now is None and update.key.startswith("nodes/") else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        writes, ended = [], []
        for pod in view.every("pods"):
            node = node_of(pod.value)
            if node and view.get(f"nodes/{node}") is None:
                writes.append(Write(pod.key, None, pod.revision))
            elif has_ended(pod.value) and not is_terminating(pod.value):
                ended.append(pod)
        surplus = len(ended) - _TERMINATED_POD_THRESHOLD
        if surplus > 0:
            ended.sort(key=lambda pod: seconds_of(pod.value["metadata"]["creationTimestamp"]))
            writes += [Write(pod.key, None, pod.revision) for pod in ended[:surplus]]
        return Outcome(writes, now + _SYNC_PERIOD_S)
