"""The small clusters in which a scheduler is judged.

Each adds one difficulty to those before it, so the first that fails can name the mistake. Where a
filter is at stake, one Pod fits nowhere or on one node only, so that no choice is right by luck.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.types import JsonDict
from labkit.practice.scheduler.rules import SCHEDULER_NAME

EDITION = 2
"""The newest edition of the exercise. Stricter scenarios need a new one, so that marks stay."""
NAMESPACES = ("shop", "batch")
PRIORITIES = {"low": -10, "high": 1000}
_IMAGE = "busybox:1.38-musl"


@dataclass(frozen=True)
class SchedulerScenario:
    """Nodes, which get the names node-1 and up, and Pods. `hints` replace those of the rules."""

    title: str
    nodes: Sequence[JsonDict]
    pods: Sequence[JsonDict]
    hints: Mapping[str, str] = field(default_factory=dict)
    is_scored: bool = False
    races: tuple[str, ...] = ()
    """What happens just before the program's first writes: `bind`, `delete` or `scale`."""
    pod_sets: Sequence[JsonDict] = ()
    ends_pod: bool = False
    """Whether a PodSet's Pod succeeds once the controller has come to rest."""
    judges_only_pods: bool = False
    """Whether to leave out the scheduler and the PodSets' status."""


def _amounts(size: str) -> dict[str, str]:
    return dict(zip(("cpu", "memory"), size.split(), strict=False))


def _node(size: str = "4 4Gi", *taints: JsonDict, **labels: str) -> JsonDict:
    amounts = {**_amounts(size), "pods": "110"}
    ready = {"type": "Ready", "status": "True"}
    return {
        "metadata": {"labels": labels},
        "spec": {"taints": taints, "unschedulable": _CORDON in taints},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": [ready]},
    }


def _pod(name: str, *sizes: str, namespace: str = "shop", phase: str = "", **spec: Any) -> JsonDict:
    """Return a Pod with a container for each size, which is its CPU and memory request."""
    containers = [
        {"name": f"c{number}", "image": _IMAGE, "resources": {"requests": _amounts(size)}}
        for number, size in enumerate(sizes or ["250m 256Mi"], 1)
    ]
    return {
        "metadata": {"name": name, "namespace": namespace, "labels": {"app": "shop"}},
        "spec": {"schedulerName": SCHEDULER_NAME, "containers": containers, **spec},
        "status": {"phase": phase} if phase else {},
    }


def _on(node: int, name: str, size: str, phase: str = "Running") -> JsonDict:
    """Return a Pod that the default scheduler has placed."""
    spec = {"nodeName": f"node-{node}", "schedulerName": "default-scheduler"}
    return _pod(name, size, namespace="batch", phase=phase, **spec)


def _replicas(count: int, *sizes: str) -> list[JsonDict]:
    return [_pod(f"web-{number + 1}", *sizes) for number in range(count)]


def _pod_set(name: str, replicas: int, namespace: str = "shop") -> JsonDict:
    labels = {"app": "shop"}
    template = {"metadata": {"labels": labels}, "spec": _pod(name)["spec"]}
    return {
        "apiVersion": "labkit.example/v1",
        "kind": "PodSet",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template},
    }


def _lack_of_room(hint: str) -> dict[str, str]:
    return {"cpu": hint, "memory": hint}


_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_PAYROLL = {"key": "team", "value": "payroll", "effect": "NoSchedule"}
_REPAIR = {"key": "repair", "effect": "NoExecute"}
_UNITS = "Convert each quantity to a number: `1500m` is 1.5, and `1Gi` is `1024Mi`."
_BOTH = "The score is the mean of two free shares, that of CPU and that of memory."
_GO_ON = (
    "Another client was faster. Catch `KubeError` around the one Binding, and if its `code` is "
    "404 or 409, go on with the next Pod."
)

_BINDING = (
    SchedulerScenario("Two Pods wait", [_node(), _node()], _replicas(2)),
    SchedulerScenario(
        "Not every Pod is yours to bind",
        [_node(), _node()],
        [
            _pod("cache", nodeName="node-2"),
            _pod("model", schedulerName="gpu-scheduler"),
            _pod("report", namespace="batch"),
            *_replicas(2),
        ],
    ),
)

_LABELS_AND_TAINTS = (
    SchedulerScenario(
        "Pods select nodes by a label",
        [_node(disk="hdd"), _node(disk="ssd", zone="a"), _node()],
        [_pod("db", nodeSelector={"disk": "ssd"}), _pod("web")],
        {"waiting": "A node may have more labels than the selector, and no taints at all."},
    ),
    SchedulerScenario(
        "One Pod fits nowhere",
        [_node(disk="ssd", zone="a"), _node(disk="hdd", zone="b")],
        [_pod("db", nodeSelector={"disk": "ssd", "zone": "b"}), _pod("web")],
        {
            "selector": "Every pair of the selector must match. If no node is left, the Pod waits.",
            **dict.fromkeys(
                ("waiting", "IndexError", "ValueError", "TypeError", "StopIteration"),
                "If no node passes the filters, leave that Pod waiting, and go on with the next.",
            ),
        },
    ),
    SchedulerScenario(
        "Every node has a taint",
        [_node("4 4Gi", _PAYROLL), _node("4 4Gi", _CORDON), _node("4 4Gi", _REPAIR)],
        [_pod("web")],
        {
            "taint": "A taint with `NoSchedule` or `NoExecute` needs a toleration that matches "
            "it. Having tolerations is not enough: every Pod gets two by default."
        },
    ),
    SchedulerScenario(
        "Tolerations that match, and some that do not",
        [_node("4 4Gi", _PAYROLL)],
        [
            _pod("payroll", tolerations=[_PAYROLL]),
            _pod("backup", tolerations=[{"key": "team", "operator": "Exists"}]),
            _pod("agent", tolerations=[{"operator": "Exists"}]),
            _pod("guest", tolerations=[{"key": "team"}]),
            _pod("sales", tolerations=[{**_PAYROLL, "value": "sales"}]),
            _pod("audit", tolerations=[{**_PAYROLL, "effect": "NoExecute"}]),
        ],
        {
            "taint": "Compare a toleration's value and effect too, not only its key. Only "
            "`Exists` matches any value; an absent `operator` or `value` does not.",
            "waiting": "A toleration lets a Pod onto a tainted node. Without a `key` or an "
            "`effect` it matches any, and with `Exists` any value. `operator` may be absent.",
        },
    ),
    SchedulerScenario(
        "Two taints, and one that is only a preference",
        [
            _node("4 4Gi", _PAYROLL, _REPAIR, disk="ssd"),
            _node("4 4Gi", {"key": "slow", "effect": "PreferNoSchedule"}),
        ],
        [_pod("payroll", tolerations=[_PAYROLL], nodeSelector={"disk": "ssd"}), _pod("web")],
        {
            "taint": "Each of a node's taints needs a toleration.",
            "waiting": "A taint with the effect `PreferNoSchedule` excludes no Pod.",
        },
    ),
)

_RESOURCES = (
    SchedulerScenario(
        "Large Pods and small nodes",
        [_node("1 1Gi"), _node("2 2097152Ki")],
        [_pod("api", "1500m 512Mi"), _pod("cache", "250m 3Gi"), _pod("video", "3 256Mi")],
        {"waiting": _UNITS, "ValueError": _UNITS},
    ),
    SchedulerScenario(
        "The node has a Pod already",
        [_node("2 2Gi")],
        [_on(1, "report", "1500m 1Gi"), _pod("api", "1 512Mi")],
        _lack_of_room("Subtract the requests of the node's Pods, whichever scheduler bound them."),
    ),
    SchedulerScenario(
        "A Pod has been bound, but has not started",
        [_node("2 2Gi")],
        [_on(1, "report", "1500m 1Gi", phase=""), _pod("api", "1 512Mi")],
        _lack_of_room("A Pod takes its room once it has a `nodeName`, also in the phase Pending."),
    ),
    SchedulerScenario(
        "Several containers, and none or all of the room",
        [_node("2 2Gi")],
        [_pod("api", "1500m 1Gi", "1"), _pod("db", "2 2Gi"), _pod("tool", "")],
        {
            **_lack_of_room("A Pod requests the sum over all its containers."),
            "waiting": "A Pod that fills a node exactly still fits, and a missing request is 0.",
        },
    ),
    SchedulerScenario(
        "Two Pods have finished",
        [_node("2 2Gi")],
        [_on(1, "job-1", "2 1Gi", "Succeeded"), _on(1, "job-2", "2 1Gi", "Failed"), _pod("web")],
        {"waiting": "A Pod in the phase `Succeeded` or `Failed` takes no room."},
    ),
    SchedulerScenario(
        "Five Pods, and room for four",
        [_node("1 1Gi"), _node("2 2Gi"), _node("1 2Gi")],
        _replicas(5, "750m 512Mi"),
        {
            **_lack_of_room(
                "Your list of Pods is older than your own Bindings. After each, count that Pod "
                "on its node."
            ),
            "waiting": "Count each Pod once, and only on the node that it is bound to.",
        },
    ),
)

_SCORES = (
    SchedulerScenario(
        "One node is emptier than the others",
        [_node(), _node(), _node()],
        [
            _on(1, "db", "3 3Gi"),
            _on(2, "dns", "250m 256Mi"),
            _on(2, "mail", "250m 256Mi"),
            _on(3, "report", "2 2Gi"),
            _pod("web", "500m 512Mi"),
        ],
        is_scored=True,
    ),
    SchedulerScenario(
        "CPU and memory disagree",
        [_node(), _node(), _node()],
        [_on(1, "cache", "250m 3Gi"), _on(2, "db", "1 1Gi"), _on(3, "video", "3"), _pod("web")],
        {"score": f"{_BOTH} Divide each by the node's allocatable amount."},
        is_scored=True,
    ),
    SchedulerScenario(
        "Nodes of different sizes",
        [_node("1 1Gi"), _node(), _node("16 16Gi")],
        [_on(2, "db", "1 1Gi"), _on(3, "report", "10 10Gi"), _pod("web", "750m 768Mi")],
        {"score": "Score the share of the node that would be free after adding this Pod."},
        is_scored=True,
    ),
    SchedulerScenario(
        "Six replicas",
        [_node("2 2Gi"), _node(), _node("2 4Gi")],
        _replicas(6, "500m 512Mi"),
        {"score": f"Score again for each Pod, with the Pods that you have just bound. {_BOTH}"},
        is_scored=True,
    ),
)

_QUEUE = (
    SchedulerScenario(
        "Four Pods, and room for two",
        [_node("2 2Gi")],
        [
            _pod("archive", "1 1Gi", priorityClassName="low"),
            _pod("blog", "1 1Gi"),
            _pod("checkout", "1 1Gi", priorityClassName="high"),
            _pod("report", "1 1Gi", priorityClassName="low"),
        ],
    ),
    SchedulerScenario(
        "The cluster changes during the pass",
        [_node(), _node()],
        _replicas(4),
        dict.fromkeys(("KubeError", "waiting", "bound", "unknown pod"), _GO_ON),
        races=("bind", "delete"),
    ),
)

_TOGETHER = (
    SchedulerScenario(
        "Three PodSets, and a Pod that none of them owns",
        [_node(), _node(), _node()],
        [_pod("web-1", nodeName="node-1", phase="Running")],
        races=("scale",),
        pod_sets=[_pod_set("web", 2), _pod_set("api", 1), _pod_set("report", 1, "batch")],
    ),
)

SCENARIOS: dict[int, Sequence[SchedulerScenario]] = {
    1: _BINDING,
    2: _LABELS_AND_TAINTS,
    3: _RESOURCES,
    4: _SCORES,
    5: _QUEUE,
    8: _TOGETHER,
}
"""The first edition's scenarios of each stage. Stages 6 and 7 begin with the model checker."""

_SINCE_EDITION_2: dict[int, Sequence[SchedulerScenario]] = {
    2: (
        SchedulerScenario(
            "A taint without a value, after a preference",
            [_node("4 4Gi", {"key": "slow", "effect": "PreferNoSchedule"}, _REPAIR)],
            [
                _pod("mechanic", tolerations=[_PAYROLL, {"key": "repair"}]),
                _pod("painter", tolerations=[{"key": "repair", "value": "paint"}]),
                _pod("plumber", tolerations=[{"key": "leak"}]),
            ],
            {
                "taint": "Look at every taint. Without `Exists`, key and value must both be equal.",
                "waiting": "Any one of the tolerations may match. Two absent values are equal.",
            },
        ),
    ),
    3: (
        SchedulerScenario(
            "Memory in every unit, on a node that keeps some for itself",
            # Odd numbers, because an API server rewrites 1024Mi as 1Gi.
            [merge_patched(_node("4 2097153Ki"), {"status": {"capacity": _amounts("8 8Gi")}})],
            [
                _pod("cache", "1500m 1Gi", nodeName="node-1"),
                _pod("a-bit-more", "1 1025Mi"),
                _pod("also-more", "1 1048579Ki"),
                _pod("both-halves", "1 512Mi", "1 513Mi"),
                _pod("busy", "2501m 1Mi"),
                _pod("exact", "2500m 1048577Ki"),
            ],
            dict.fromkeys(
                ("memory", "waiting"),
                "Start from `allocatable`, not `capacity`, and count every container of every Pod. "
                "Each suffix of memory is a power of 1024.",
            ),
        ),
    ),
    4: (
        SchedulerScenario(
            "The emptiest node is the less balanced one",
            [_node(), _node()],
            [_on(1, "db", "2 2Gi"), _on(2, "video", "3400m"), _pod("web")],
            {"score": _BOTH},
            is_scored=True,
        ),
    ),
    6: (
        SchedulerScenario(
            "Three PodSets with the same labels, two of them with the same name",
            [_node()],
            [_pod("visitor", nodeName="node-1", phase="Running")],
            pod_sets=[_pod_set("web", 2), _pod_set("api", 1), _pod_set("web", 1, "batch")],
            judges_only_pods=True,
        ),
    ),
    7: (
        SchedulerScenario(
            "A Pod succeeds",
            [_node()],
            [],
            pod_sets=[_pod_set("web", 2)],
            ends_pod=True,
            judges_only_pods=True,
        ),
    ),
    8: (
        SchedulerScenario(
            "A Pod succeeds", [_node()], [], pod_sets=[_pod_set("job", 2)], ends_pod=True
        ),
    ),
}


def scenarios_of(stage: int, edition: int = EDITION) -> list[SchedulerScenario]:
    added = _SINCE_EDITION_2.get(stage, ()) if edition >= 2 else ()
    return [*SCENARIOS.get(stage, ()), *added]
