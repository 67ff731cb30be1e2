"""The objects view's widget: a workload and the objects it owns, with their history."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.views.common.base import Pane
from labkit.views.common.frames import FramesView
from labkit.views.compose.view import ComposeView
from labkit.views.objects.picture import large_namespace, objects_state, parse_workload_args

if TYPE_CHECKING:
    from labkit.client import LabClient


_EMPTY_HISTORY: dict[str, Any] = {"keys": [], "first": [], "changes": []}


class WorkloadHistory:
    """The history of one workload, fetched incrementally with each call."""

    def __init__(self, client: LabClient, words: list[str]) -> None:
        self._client = client
        self._target = parse_workload_args(words)
        self._history: dict[str, Any] | None = None

    def __call__(self) -> Mapping[str, Any]:
        """Return the full history. Raises NotFound if the workload does not exist."""
        if self._history is None:
            workload, namespace = self._target
            query = {"word": workload, "namespace": namespace}
            history: dict[str, Any] = self._client.json("GET", "/v1/kube/past", query=query)
            self._history = history
            return history
        query = {"key": self._history["key"], "after": self._history["revision"]}
        update: dict[str, Any] = self._client.json("GET", "/v1/kube/past", query=query)
        related, old = (
            response.get("around", _EMPTY_HISTORY) for response in (update, self._history)
        )
        if not set(related["keys"]) <= set(old["keys"]):
            # A new template refers to existing objects, whose history is needed too.
            self._history = self._client.json("GET", "/v1/kube/past", query={**query, "after": 0})
        elif update["changes"] or related["changes"]:
            changes = [*self._history["changes"], *update["changes"]]
            around = {**old, "changes": [*old["changes"], *related["changes"]]}
            self._history = {**update, "first": self._history["first"], "changes": changes,
                           "around": around,
                           "deeds": {**self._history["deeds"], **update["deeds"]}}  # fmt: skip
        return self._history


def make(client: LabClient, words: list[str]) -> FramesView | ComposeView:
    """Return the live view of the named workload, of the latest, or of a large namespace."""
    if namespace := large_namespace(client, words):
        return ComposeView(client, ["-n", namespace])
    past, pane = WorkloadHistory(client, words), Pane()
    return FramesView(lambda: objects_state(past(), pane.width, pane.height), pane=pane)
