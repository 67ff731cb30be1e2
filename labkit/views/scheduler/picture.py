"""The drawing of the scheduler's result for each node: a filter's reason, or its scores."""

from __future__ import annotations

import re
from collections.abc import Mapping
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool, describe, still
from labkit.views.common.svg import Shapes, fit
from labkit.views.objects.picture import parse_workload_args
from labkit.views.scheduler.code import scheduler_code

if TYPE_CHECKING:
    from labkit.client import LabClient


_FILTER_X, _SCORES_X, _TOTAL_X = 104, 176, 848
_HEAD_H, _ROW_H = 112, 52
_PREFERENCES = {
    "NodeResourcesFit": "more free CPU and memory",
    "NodeResourcesBalancedAllocation": "CPU and memory used evenly",
    "PodTopologySpread": "fewer replicas of this workload",
    "TaintToleration": "fewer untolerated taints",
    "NodeAffinity": "preferred node labels",
    "InterPodAffinity": "preferred pods nearby",
}


def read(client: LabClient, words: list[str]) -> JsonDict:
    """Fetch the scheduler's evaluation of the nodes for a pod. Raises NotFound."""
    name, namespace = parse_workload_args(words)
    query = {"name": name.removeprefix("pod/"), "namespace": namespace}
    response: JsonDict = client.json("GET", "/v1/kube/considered", query=query)
    return response


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the scheduler view."""
    evaluation = read(client, words)
    state = scheduler_state(evaluation)
    sums = [
        f"  {node['node']}: {node['total']:g} = "
        + " + ".join(
            f"{name} {node['scores'][name]:g} × {weight:g}"
            for name, weight in evaluation["weights"].items()
        )
        for node in evaluation["nodes"]
        if not node["filter"]
    ]
    return still(state), "\n".join([describe(state), *sums])


def scheduler_state(found: Mapping[str, Any]) -> JsonDict:
    """Build the view state from the response of GET /v1/kube/considered."""
    pool, weights = ShapePool(), found["weights"]
    nodes = sorted(
        found["nodes"], key=lambda candidate: (-candidate.get("total", -1), candidate["node"])
    )
    scored = [node for node in nodes if not node["filter"]]
    deciding = {name for name in weights if len({node["scores"][name] for node in scored}) > 1}
    placements = [Placed("head", pool.add(_head(weights if scored else {}, deciding)), 0, 0)]
    y = _HEAD_H if scored else 34
    for node in nodes:
        is_best = not node["filter"] and node["total"] == scored[0]["total"]
        shapes = _row(
            node, weights, deciding, is_best=is_best, is_bound=node["node"] == found["node"]
        )
        placements.append(Placed(f"node:{node['node']}", pool.add(shapes), 0, y))
        y += _ROW_H
    return {
        "name": "scheduler",
        "title": f"Scheduling pod {found['name']}",
        "facts": [f"namespace {found['namespace']}", f"{len(nodes)} nodes"],
        "parts": pool.parts,
        "frames": [Frame("now", "", _sentence(found, nodes), y, placements)],
        "code": scheduler_code(found),
        "start": 0,
        "follows": True,
        "step_ms": 350,
        "error": "",
    }


def _sentence(evaluation: Mapping[str, Any], nodes: list[JsonDict]) -> str:
    results = [
        f"{node['node']}: "
        + (", ".join(node["reasons"]) if node["filter"] else f"{node['total']:g}")
        for node in nodes
    ]
    if evaluation["node"]:
        begin = f"The pod is bound to {evaluation['node']}. Nodes are evaluated as they are now"
    elif evaluation["waits"]:
        begin = f"The pod is Pending: {evaluation['waits']}. The nodes are evaluated without that"
    elif all(node["filter"] for node in nodes):
        begin = "The pod is Pending: no node passes the filters"
    else:
        begin = "The pod is about to be bound to the node with the highest total"
    return f"{begin} ({'; '.join(results)})."


def _head(weights: Mapping[str, float], deciding: set[str]) -> Shapes:
    """Draw the two phases and, if any node was scored, the name and preference of each plugin."""
    shapes = Shapes()
    shapes.text(12, 19, "Node", size=13, classes="b")
    filter_w = _SCORES_X - _FILTER_X - 6 if weights else WIDTH - _FILTER_X - 2
    diagram.box(shapes, _FILTER_X, 2, filter_w, 25, diagram.CONTROL)
    title = "1 Filter" if weights else "1 Filter: no node remains, so there is nothing to score"
    shapes.text(_FILTER_X + 8, 19, title, size=13, classes="b")
    if not weights:
        return shapes
    diagram.box(shapes, _SCORES_X, 2, WIDTH - _SCORES_X - 2, 25, diagram.CONTROL)
    title = "2 Score: each plugin’s score (0 to 100) × its weight. The highest total wins."
    shapes.text(_SCORES_X + 8, 19, title, size=13, classes="b")
    pitch = (_TOTAL_X - _SCORES_X) / len(weights)
    for number, name in enumerate(weights):
        x = _SCORES_X + (number + 0.5) * pitch
        lines = wrap(re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name), 14)
        for line, text in enumerate(lines):
            y = 71 - 13 * (len(lines) - 1 - line)
            shapes.text(x, y, text.replace(" ", ""), size=11.5, classes="b", anchor="middle")
        for line, text in enumerate(wrap(_PREFERENCES.get(name, ""), 17)):
            classes = "" if name in deciding else "s"
            shapes.text(x, 87 + 13 * line, text, size=11, classes=classes, anchor="middle")
    shapes.text(WIDTH - 14, 71, "Total", size=13, classes="b", anchor="end")
    return shapes


def _row(
    node: JsonDict,
    weights: Mapping[str, float],
    deciding: set[str],
    *,
    is_best: bool,
    is_bound: bool,
) -> Shapes:
    """Draw a node's sum, with the plugins on which the nodes differ highlighted."""
    shapes = Shapes()
    colour = diagram.BAD if node["filter"] else diagram.WORK if is_best else diagram.PLAIN
    diagram.box(shapes, 1, 1, WIDTH - 3, _ROW_H - 6, colour, tint=0.09)
    name = fit(node["node"], _FILTER_X - 12, 13)
    shapes.text(12, 21 if is_bound else 29, name, size=13, classes="b")
    if is_bound:
        shapes.text(12, 37, "runs the pod", size=11)
    if node["filter"]:
        shapes.text(_FILTER_X + 8, 21, f"✕ {node['filter']}", size=13, classes="b")
        shapes.text(_FILTER_X + 8, 38, fit(", ".join(node["reasons"]), 800, 12.5), size=12.5)
        return shapes
    shapes.text(_FILTER_X + 8, 29, "✓ fits", size=13)
    pitch, total = (_TOTAL_X - _SCORES_X) / len(weights), 0.0
    for number, (name, weight) in enumerate(weights.items()):
        x, score = _SCORES_X + number * pitch, node["scores"][name]
        total += score * weight
        if number:
            shapes.text(x, 29, "+", size=14, classes="s", anchor="middle")
        classes, fill = ("b", diagram.CONTROL) if name in deciding else ("s", diagram.PLAIN)
        term = f"{score:g} × {weight:g}"
        shapes.text(x + pitch / 2, 25, term, size=14, classes=classes, anchor="middle")
        shapes.rect(x + 18, 32, pitch - 36, 5, fill="var(--line)", radius=2)
        shapes.rect(x + 18, 32, max(0, score) * (pitch - 36) / 100, 5, fill=fill, radius=2)
    # The scheduler adds unrounded scores.
    sign = "=" if round(total, 1) == node["total"] else "≈"
    shapes.text(WIDTH - 14, 30, f"{sign} {node['total']:g}", size=15, classes="b", anchor="end")
    return shapes
