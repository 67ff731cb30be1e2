"""Who leaves a node that runs short."""

from labkit.cluster.control.executor import Assigned, RuntimeEvent
from labkit.cluster.kube.kubelet.actions import Evicted, RecordEvent
from labkit.cluster.kube.kubelet.eviction import (
    Shortage,
    empty_dir_eviction_message,
    select_victim,
    shortages,
    storage_eviction_message,
)
from labkit.cluster.kube.kubelet.pod_worker import PodLifecycle

GIB = 1 << 30


def pod(name, priority=0, **requests):
    container = {"name": "c", "image": "i", "resources": {"requests": requests}}
    metadata = {"name": name, "namespace": "default", "uid": name}
    return {"metadata": metadata, "spec": {"containers": [container], "priority": priority}}


def test_thresholds_are_those_of_the_kubelet():
    room = {"memory": (1 * GIB, 8 * GIB), "nodefs": (5 * GIB, 100 * GIB)}
    assert list(shortages(None, room)) == []
    assert list(shortages("memory.available<2Gi,nodefs.available<10%", room)) == [
        Shortage("memory", "2Gi", GIB),
        Shortage("ephemeral-storage", "10%", 5 * GIB),
    ]
    assert list(shortages("nonsense, memory.available<much", room)) == []


def test_layers_and_empty_dirs_on_disk_count_towards_ephemeral_storage():
    limited = pod("a")
    limited["spec"]["containers"][0]["resources"] = {"limits": {"ephemeral-storage": "1Gi"}}
    limited["spec"]["volumes"] = [
        {"name": "disk", "emptyDir": {}},
        {"name": "ram", "emptyDir": {"medium": "Memory"}},
    ]
    assert not storage_eviction_message(limited, {"c": GIB}, {"ram": GIB})
    assert "exceeds the total limit" in storage_eviction_message(limited, {"c": GIB}, {"disk": 1})
    assert not storage_eviction_message(pod("b"), {"c": GIB}, {})


def test_eviction_ranks_by_usage_over_request_then_by_priority():
    short = Shortage("memory", "100Mi", 50 << 20)
    used = {name: {"c": (0, 40 << 20)} for name in ("modest", "greedy", "important")}
    pods = [pod("modest", memory="64Mi"), pod("important", 10), pod("greedy", memory="8Mi")]
    uid, reason = select_victim(short, pods, used)
    assert uid == "greedy"
    assert reason == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 51200Ki. "
        "Container c was using 40960Ki, request is 8Mi, has larger consumption of memory. "
    )
    assert select_victim(short, pods[:2], used)[0] == "important"
    assert select_victim(short, [pod("critical", 2_000_000_000)], used) is None


def test_an_emptydir_over_its_size_limit_evicts_the_pod():
    full = pod("full")
    full["spec"]["volumes"] = [{"name": "v", "emptyDir": {"sizeLimit": "1Mi"}}]
    assert empty_dir_eviction_message(full, {"v": 1 << 20}) == ""
    assert empty_dir_eviction_message(full, {"v": 2 << 20}) == (
        'Usage of EmptyDir volume "v" exceeds the limit "1Mi". '
    )


def test_an_evicted_pod_has_failed_and_says_why():
    life = PodLifecycle()
    run, _ = life.step(None, Assigned(pod("web"), None), 0.0)
    run, actions = life.step(run, RuntimeEvent(Evicted("no room")), 1.0)
    assert RecordEvent("Evicted", "no room", is_warning=True) in actions
    status = life.report(run)
    assert (status["phase"], status["reason"], status["message"]) == (
        "Failed",
        "Evicted",
        "no room",
    )


def test_a_lower_priority_is_evicted_before_a_larger_excess():
    used = {"small": {"c": (0, 1 << 20)}, "large": {"c": (0, GIB)}}
    pods = [pod("large", priority=10), pod("small")]
    assert select_victim(Shortage("memory", "100Mi", 0), pods, used)[0] == "small"
