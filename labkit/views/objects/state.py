"""The objects of a workload at each moment, with their owners and the latest change."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.objects.captions import caption
from labkit.views.objects.records import kind_of, name_of

CHURN = "labkit-churn"
"""The author of a busy day's disturbances."""


class Moment(NamedTuple):
    """A snapshot of the objects by UID, valid from one revision on."""

    revision: int
    at: float
    say: str
    objects: Mapping[str, JsonDict]
    changed: str = ""
    """The UID of the object that the caption describes."""
    around: Mapping[str, JsonDict] = {}
    """By key: Services that lead to the pods, what the pods use, nodes, and manual control."""
    actor: str = ""
    """The recorded author of the change."""
    verdict: str = ""
    """The judgement on the last move of manual control, until the next request."""

    @property
    def clock(self) -> str:
        """Format a time of day to a tenth of a second."""
        return time.strftime("%H:%M:%S", time.localtime(self.at)) + f".{int(self.at * 10) % 10}"

    @property
    def is_manual(self) -> bool:
        """Whether the ReplicaSet controller and the scheduler are off."""
        return any(kind_of(obj) == "Lease" for obj in self.around.values())

    @property
    def is_command(self) -> bool:
        """Whether kubectl or Helm made the change while the controllers were on."""
        return self.actor.startswith(("kubectl", "helm")) and not self.is_manual

    @property
    def nodes(self) -> dict[str, JsonDict]:
        """The cluster's nodes by name, if they are recorded."""
        return {name_of(obj): obj for obj in self.around.values() if kind_of(obj) == "Node"}


def moments(past: Mapping[str, Any]) -> Iterator[Moment]:
    """Yield each moment with a visible change, oldest first."""
    related = past.get("around") or {"first": (), "changes": ()}
    objects: dict[str, JsonDict] = {record["uid"]: record for record in past["first"]}
    around: dict[str, JsonDict] = {record["key"]: record for record in related["first"]}
    changes = [(change, False) for change in past["changes"]]
    changes += [(change, True) for change in related["changes"]]
    changes.sort(key=lambda pair: int(pair[0]["revision"]))
    latest, verdict = None, ""
    if objects or not past["changes"]:
        began = changes[0][0]["stored_at"] if changes else time.time()
        latest = Moment(0, began, "The oldest recorded state.", dict(objects), "", dict(around))
    for change, is_related in changes:
        current, name = (around, change["key"]) if is_related else (objects, change["uid"])
        say = caption(change, current.get(name), objects)
        if say and (change.get("is_request") or kind_of(change) == "Lease"):
            verdict = ""
        verdict = _verdict(change) or verdict
        if change["verb"] in ("deleted", "left"):
            current.pop(name, None)
        else:
            current[name] = change
        if say and (objects or not is_related):
            if latest is not None:
                yield latest
            at, uid, by = change["stored_at"], change["uid"], change["by"]
            latest = Moment(change["revision"], at, say, {}, uid, {}, by, verdict)
        if latest is not None:  # a change without a caption belongs to the moment before it
            latest = latest._replace(objects=dict(objects), around=dict(around))
    if latest is not None:
        yield latest


def _verdict(change: JsonDict) -> str:
    """Return the judgement on a change, or "" if it is no move of manual control."""
    if "is_right" in change:
        mark = "✓ Right:" if change["is_right"] else "An accident, not a controller’s move:"
        return f"{mark} {change['reason']}"
    # The judge refuses a wrong creation or binding, so each one that was recorded is right.
    if change["by"] != "labkit-control" or kind_of(change) != "Pod":
        return ""
    if node := change["facts"]["node"]:
        return f"✓ Right: {node} can take that Pod."
    return "✓ Right: the ReplicaSet counted too few Pods."
