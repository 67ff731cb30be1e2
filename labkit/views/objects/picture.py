"""The objects view's state: a workload's frames."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import JsonDict
from labkit.views.common.frames import describe, still
from labkit.views.objects.busy_day import Scoreboard
from labkit.views.objects.drawing import Layout
from labkit.views.objects.moves import moves
from labkit.views.objects.records import kind_of, name_of
from labkit.views.objects.related import links_of
from labkit.views.objects.state import moments

if TYPE_CHECKING:
    from labkit.client import LabClient


_FRAMES_MAX = 600
_FEW_DEPLOYMENTS = 3
_WIDTH_MAX = 760


def parse_workload_args(words: Sequence[str]) -> tuple[str, str]:
    """Parse `[WORKLOAD] [-n NAMESPACE]` into the workload and the namespace."""
    rest, namespace = list(words), ""
    if "-n" in rest:
        at = rest.index("-n")
        namespace = rest[at + 1] if at + 1 < len(rest) else ""
        del rest[at : at + 2]
    if len(rest) > 1 or any(arg.startswith("-") for arg in rest):
        raise InvalidParameter(f"cannot read '{' '.join(words)}'", hint="%lab view objects web")
    return rest[0] if rest else "", namespace


def large_namespace(client: LabClient, words: Sequence[str]) -> str:
    """Return the namespace if no workload is named and it has too many to mean one, or else ""."""
    workload, namespace = parse_workload_args(words)
    if workload:
        return ""
    with contextlib.suppress(LabkitError):  # the request for the history reports it
        deployments = client.json("GET", "/v1/kube/objects/deployments.apps")
        homes = [deployment["metadata"]["namespace"] for deployment in deployments]
        if homes.count(namespace or "default") > _FEW_DEPLOYMENTS:
            return namespace or "default"
    return ""


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the workload's current state and latest changes."""
    if namespace := large_namespace(client, words):
        from labkit.views.compose.picture import picture as application_picture

        return application_picture(client, ["-n", namespace])
    workload, namespace = parse_workload_args(words)
    query = {"word": workload, "namespace": namespace}
    state = objects_state(client.json("GET", "/v1/kube/past", query=query))
    return still(state, lines=8), describe(state)


def objects_state(past: Mapping[str, Any], width: int = _WIDTH_MAX, height: int = 0) -> JsonDict:
    """Build the view state from the response of GET /v1/kube/past."""
    _, namespace, name = past["key"].split("/")
    everything, width = list(moments(past)), min(width, _WIDTH_MAX)
    history, scoreboard, frames = everything[-_FRAMES_MAX:], Scoreboard(), []
    layout = Layout(past["key"], history, (width, height), past.get("node_count", 0))
    for number, moment in enumerate(everything, -len(everything)):
        scoreboard.advance(moment)
        if number >= -_FRAMES_MAX:
            frames.append(layout.frame(moment, scoreboard))
    actions = moves(history[-1], namespace, start_label=scoreboard.start_label(time.time()))
    count = f"{len(frames)} changes"
    if len(frames) < len(everything):
        count = f"the last {len(frames)} of {len(everything)} changes"
    facts = [f"namespace {namespace}", count]
    broken = [link for link in links_of(history[-1]) if link.is_missing]
    facts += [f"{link.kind} {name_of({'key': link.key})}: {link.said}" for link in broken]
    return {
        "name": "objects",
        "title": "You are the control plane"
        if history[-1].is_manual
        else f"{kind_of(past)} {name}",
        "facts": facts,
        "conclusion": " ".join(day.result() for day in scoreboard.days if not day.is_running),
        "width": width,
        "parts": layout.pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": True,
        "step_ms": 1500,
        "slow_ms": 0 if history[-1].is_manual else 600,  # a move needs the present state
        "actions": actions if past.get("is_measured", True) else [],
        "error": "",
    }
