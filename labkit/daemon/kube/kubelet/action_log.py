"""A log of a kubelet's recent actions for each pod, with their durations."""

from __future__ import annotations

import time
from collections import OrderedDict
from typing import Any, TypeAlias

from labkit.cluster.kube.kubelet import actions

Entry: TypeAlias = tuple[str, str, float, float]
"""The action, its container or image, and its start and end on the wall clock."""

_PODS_MAX = 200
_ENTRIES_PER_POD_MAX = 40
_ACTION_NAMES = {
    actions.MountVolumes: "mount",
    actions.RunSandbox: "sandbox",
    actions.InspectImage: "look",
    actions.PullImage: "pull",
    actions.CreateContainer: "create",
    actions.StartContainer: "start",
    actions.RunPostStartHook: "hook",
    actions.RunProbe: "probe",
    actions.StopContainer: "stop",
}


class ActionLog:
    """The actions of one node, by pod. The oldest pods are evicted."""

    def __init__(self) -> None:
        self._entries: OrderedDict[str, list[Entry]] = OrderedDict()

    def add(self, uid: str, action: Any, began: float) -> None:
        """Record an action that started at `began` and has just finished."""
        action_name = _ACTION_NAMES.get(type(action))
        if action_name is None:
            return
        entries = self._entries.setdefault(uid, [])
        if (
            len(entries) < _ENTRIES_PER_POD_MAX
        ):  # keep the first entries: a pod's start-up is what users look at
            subject = getattr(action, "image", "") or getattr(action, "container", "")
            entries.append((action_name, subject, began, time.time()))
        if len(self._entries) > _PODS_MAX:
            self._entries.popitem(last=False)

    def of(self, uid: str) -> list[Entry]:
        """Return the actions for a pod, in order of completion."""
        return list(self._entries.get(uid, ()))
