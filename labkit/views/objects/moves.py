"""The actions of the objects view: deleting a Pod, and the moves of manual control."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from labkit.base.types import JsonDict
from labkit.cluster.kube.manual_control import BUSY_DAY
from labkit.views.common.actions import Effect, action
from labkit.views.objects.records import kind_of, name_of
from labkit.views.objects.score_cards import AGAIN
from labkit.views.objects.state import Moment


def moves(now: Moment, namespace: str, *, start_label: str) -> list[JsonDict]:
    """Return what can be done now. Wrong moves are offered too: the judge explains them."""
    scope = [] if namespace == "default" else ["-n", namespace]
    offered: list[JsonDict] = []
    for obj in now.objects.values():
        if kind_of(obj) == "ReplicaSet" and now.is_manual:
            offered.append(_creation(now, obj, scope))
            if start_label and obj["facts"].get("busy_day"):
                request = [f"rs/{name_of(obj)}", f"{BUSY_DAY}=again", "--overwrite", *scope]
                # The referee, which waits for this, restores whatever it changes.
                offered.append(
                    action(start_label, ["kubectl", "annotate", *request], control=AGAIN)
                )
        elif kind_of(obj) == "Pod" and not obj["is_ending"]:
            offered += _moves_on_pod(now, obj, scope)
    if now.is_manual:
        effect = Effect("switched the controllers on", undo={"controllers": ["%lab control off"]})
        offered.append(action("Switch the controllers on", ["labkit", "control", "on"], effect))
    return offered


def _creation(now: Moment, replica_set: JsonDict, scope: list[str]) -> JsonDict:
    effect = Effect("created a Pod")
    pods = [obj for obj in now.objects.values() if kind_of(obj) == "Pod"]
    # The new Pod has no name yet, but it can be found as the only one without a node.
    if all(pod["facts"]["node"] for pod in pods):
        deletion = ["kubectl", "delete", "pods", "--field-selector", "spec.nodeName=", *scope]
        effect.undo[f"creation at revision {now.revision}"] = [shlex.join(deletion)]
    name, uid = name_of(replica_set), replica_set["uid"]
    command = ["labkit", "control", "create", name, *scope]
    group = f"ReplicaSet {name}"
    return action("Create a Pod", command, effect, group=group, control=f"create {uid}")


def _moves_on_pod(now: Moment, pod: JsonDict, scope: list[str]) -> Iterator[JsonDict]:
    """Yield a Pod's actions. Replicas are interchangeable, so a new one can undo a move."""
    name, uid, node = name_of(pod), pod["uid"], pod["facts"]["node"]
    deletion = ["kubectl", "delete", "pod", name, "--wait=false", *scope]
    owner = now.objects.get(pod["owner"])
    replacement = []
    if now.is_manual and owner and kind_of(owner) == "ReplicaSet":
        replacement = [shlex.join(["labkit", "control", "create", name_of(owner), *scope])]
    for candidate in sorted(now.nodes) if now.is_manual and not node else ():
        effect = Effect(f"assigned {name} to {candidate}")
        if replacement:
            effect.undo[f"node of {uid}"] = [shlex.join(deletion), *replacement]
        command = ["labkit", "control", "bind", name, candidate, *scope]
        onto = now.nodes[candidate]["uid"]
        yield action(f"Assign to {candidate}", command, effect, on=uid, group=name, onto=onto)
    effect = Effect(f"deleted the Pod {name}")
    if replacement:
        binding = [shlex.join(["labkit", "control", "bind", node, *scope])] if node else []
        effect.undo[uid] = [*replacement, *binding]
    yield action("Delete", deletion, effect, on=uid, group=name, control=f"delete {uid}")
