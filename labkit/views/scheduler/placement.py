"""The drawing of a learner's placement: Pods move from the queue to the nodes, step by step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple

from labkit.base.kubeapi.pod_resources import format_amount, pod_totals
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name

_ACROSS = 3
_PITCH = (WIDTH - 2) // _ACROSS
_NODE_W, _NODE_HEAD_H = _PITCH - 8, 112
_POD_W, _POD_H, _ROW_H = _NODE_W - 20, 42, 48
_STEPS_MAX = 60
_RESOURCES = {"cpu": "CPU", "memory": "memory"}


class PlacementStep(NamedTuple):
    """The nodes by name and the Pods by key after one event. `pod` is the key that it is about."""

    caption: str
    nodes: Mapping[str, JsonDict]
    pods: Mapping[str, JsonDict]
    pod: str = ""
    is_mistake: bool = False


def placement_state(title: str, steps: Sequence[PlacementStep], suffix: str = "") -> JsonDict:
    """Build the state of a view that opens on the last step. Names are shown without `suffix`."""
    if len(steps) > _STEPS_MAX:
        title += f" (the last {_STEPS_MAX} of {len(steps)} steps)"
    pool, frames, steps = ShapePool(), [], steps[-_STEPS_MAX:]
    groups = [_pods_by_node(step) for step in steps]
    # Every frame has the same layout, so that only the Pods move.
    queue_h = 32 + _ROW_H * _rows(max(len(group[""]) for group in groups))
    counts = [len(keys) for group in groups for node, keys in group.items() if node]
    node_h = _NODE_HEAD_H + _ROW_H * max([1, *counts]) + 4
    for number, (step, group) in enumerate(zip(steps, groups, strict=True), 1):
        placed = [Placed("queue", pool.add(_queue(queue_h)), 2, 2)]
        positions = {}
        for index, key in enumerate(group[""]):
            positions[key] = 12 + index % _ACROSS * _PITCH, 30 + index // _ACROSS * _ROW_H
        for index, name in enumerate(step.nodes):
            x, y = 2 + index % _ACROSS * _PITCH, queue_h + 12 + index // _ACROSS * (node_h + 8)
            placed.append(Placed(name, pool.add(_node(step, name, suffix, node_h)), x, y))
            for row, key in enumerate(group[name]):
                positions[key] = x + 10, y + _NODE_HEAD_H + row * _ROW_H
        placed += [Placed(key, pool.add(_pod(step, key)), *at) for key, at in positions.items()]
        height = queue_h + 10 + _rows(len(step.nodes)) * (node_h + 8)
        label = "✗" if step.is_mistake else str(number)
        frames.append(Frame(str(number), label, step.caption.replace(suffix, ""), height, placed))
    return {
        "name": "placement",
        "title": title,
        "facts": [f"nodes: {len(steps[-1].nodes)}"],
        "parts": pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": False,
        "step_ms": 1200,
        "error": "",
    }


def _rows(count: int) -> int:
    return (count + _ACROSS - 1) // _ACROSS


def _pods_by_node(step: PlacementStep) -> dict[str, list[str]]:
    """Return the keys of the Pods to draw on each node, and under "" those on none."""
    groups: dict[str, list[str]] = {name: [] for name in ("", *step.nodes)}
    for key, pod in step.pods.items():
        if pod["metadata"]["namespace"] != "kube-system":
            groups.get(pod["spec"].get("nodeName", ""), groups[""]).append(key)
    return groups


def _queue(height: float) -> Shapes:
    shapes = Shapes()
    diagram.region(shapes, 0, 0, _ACROSS * _PITCH - 8, height)
    shapes.text(10, 19, "Waiting for a node", size=13, classes="b")
    return shapes


def _node(step: PlacementStep, name: str, suffix: str, height: float) -> Shapes:
    shapes, node = Shapes(), step.nodes[name]
    diagram.box(shapes, 0, 0, _NODE_W, height, diagram.PLAIN, tint=0.06, radius=10)
    shapes.text(10, 21, fit(name.removesuffix(suffix), 110, 14), size=14, classes="b")
    labels = node["metadata"].get("labels", {})
    pairs = ", ".join(f"{key}={value}" for key, value in labels.items() if "/" not in key)
    shapes.text(_NODE_W - 10, 21, fit(pairs, 170), anchor="end")
    taints = ", ".join(map(_taint_text, node["spec"].get("taints", [])))
    text = fit(f"taints: {taints or 'none'}", _POD_W + 30, 11)
    shapes.text(10, 39, text, size=11, classes="" if taints else "s")
    pods = [pod for pod in step.pods.values() if pod["spec"].get("nodeName") == name]
    requests = [pod_totals(pod["spec"], "requests") for pod in pods if not _has_finished(pod)]
    for y, (resource, label) in zip((59, 88), _RESOURCES.items(), strict=True):
        total = exact(node["status"].get("allocatable", {}).get(resource, 0))
        used = sum((amounts.get(resource, Fraction()) for amounts in requests), Fraction())
        text = f"{_amount(used, resource)} of {_amount(total, resource)} requested"
        shapes.text(10, y, f"{label}: too much" if used > total else label)
        shapes.text(_NODE_W - 10, y, text, anchor="end")
        shapes.rect(10, y + 5, _POD_W, 7, fill="var(--line)", radius=3)
        width = _POD_W * min(1.0, float(used / total)) if total else 0
        colour = diagram.BAD if used > total else diagram.WORK
        shapes.rect(10, y + 5, width, 7, fill=colour, radius=3)
    return shapes


def _pod(step: PlacementStep, key: str) -> Shapes:
    shapes, pod = Shapes(), step.pods[key]
    is_bound, is_wrong = "nodeName" in pod["spec"], step.is_mistake and key == step.pod
    colour = diagram.WORK if is_bound and not _has_finished(pod) else diagram.PLAIN
    colour = diagram.BAD if is_wrong else colour
    tint = 0.3 if key == step.pod else 0.12
    diagram.box(shapes, 0, 0, _POD_W, _POD_H, colour, dashed=not is_bound, tint=tint)
    name = ("✗ " if is_wrong else "") + pod["metadata"]["name"]
    shapes.text(8, 17, fit_name(name, 175, 13), size=13, classes="b")
    requests = pod_totals(pod["spec"], "requests")
    cpu, memory = (_amount(requests.get(kind, Fraction()), kind) for kind in _RESOURCES)
    shapes.text(_POD_W - 8, 17, f"{cpu} CPU, {memory}" if requests else "", size=11, anchor="end")
    shapes.text(8, 34, fit("; ".join(_pod_facts(pod)), _POD_W + 20, 11), size=11)
    return shapes


def _pod_facts(pod: JsonDict) -> list[str]:
    spec = pod["spec"]
    facts = [f"needs {key}={value}" for key, value in spec.get("nodeSelector", {}).items()]
    # Every Pod gets two tolerations with a time limit.
    lasting = [entry for entry in spec.get("tolerations", []) if "tolerationSeconds" not in entry]
    facts += [f"tolerates {_taint_text(toleration)}" for toleration in lasting]
    if spec.get("priority"):
        facts.append(f"priority {spec['priority']}")
    if "deletionTimestamp" in pod["metadata"]:
        facts.insert(0, "Terminating")
    elif _has_finished(pod):
        facts.insert(0, pod["status"]["phase"])
    return facts or [spec["schedulerName"]]


def _taint_text(taint: JsonDict) -> str:
    """Return a taint or a toleration as `kubectl taint` writes it."""
    text: str = taint.get("key", "everything").removeprefix("node.kubernetes.io/")
    for separator, field in (("=", "value"), (":", "effect")):
        if taint.get(field):
            text += separator + taint[field]
    return text


def _has_finished(pod: JsonDict) -> bool:
    return pod["status"].get("phase") in ("Succeeded", "Failed")


def _amount(amount: Fraction, resource: str) -> str:
    if resource == "memory" and amount >= 1 << 30:
        return f"{float(amount / (1 << 30)):.3g}Gi"
    return format_amount(amount, is_binary=resource == "memory")
