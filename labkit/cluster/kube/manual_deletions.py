"""The judgement on deletions during manual control. `kubectl delete` asks no judge beforehand, so
each is judged afterwards, in the recorded state before it.
"""

from __future__ import annotations

from labkit.base.kubeapi.pods import is_terminating
from labkit.base.types import JsonDict
from labkit.cluster.control import View
from labkit.cluster.control.view import kind_of
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory
from labkit.cluster.kube.controllers.owners import controller_key
from labkit.cluster.kube.manual_control import LEASE
from labkit.cluster.kube.manual_moves import Judgement, indexed_view, judge_delete

_REPLICA_SETS = "replicasets.apps"


def add_judgements(past: JsonDict, view: View, history: WatchHistory) -> None:
    """Add `is_right` and `reason` to each deletion in a timeline that was a move of a person's."""
    around = past["around"]
    recorded = [record["key"] for record in (*around["first"], *around["changes"])]
    if LEASE not in recorded and view.get(LEASE) is None:
        return
    for change in past["changes"]:
        is_deletion = change["verb"] == "deleted" or change["is_ending"]
        is_move = is_deletion and kind_of(change["key"]) == "pods" and "kubectl" in change["by"]
        if is_move and (judgement := _judge(change, view, history)):
            change.update(is_right=judgement.is_right, reason=judgement.reason)


def _judge(change: JsonDict, view: View, history: WatchHistory) -> Judgement | None:
    earlier = indexed_view()
    for resource in (kind_of(LEASE), _REPLICA_SETS, "pods", "nodes"):
        for obj in history.as_of(resource, change["revision"] - 1, view.every(resource)) or ():
            earlier.put(obj.key, obj.value, obj.revision, obj.created)
    pod = earlier.get(change["key"])
    if earlier.get(LEASE) is None or pod is None or is_terminating(pod.value):
        return None
    owner = earlier.get(controller_key(pod.value))
    return judge_delete(earlier, owner, pod, change["decided_at"]) if owner else None
