"""The scheduler's table of nodes is what one would count on them."""

from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.cluster.kube.scheduler.controller import Scheduler


def pod(name, node="", **status):
    resources = {"requests": {"cpu": "250m", "memory": "1Gi"}}
    containers = [{"name": "c", "resources": resources, "ports": [{"hostPort": len(name)}]}]
    metadata = {"name": name, "ownerReferences": [{"uid": name[0], "controller": True}]}
    spec = {"containers": containers, **({"nodeName": node} if node else {})}
    return {"metadata": metadata, "spec": spec, "status": status}


def test_incremental_node_info_equals_a_full_recount():
    view, scheduler = View(), Scheduler()
    for kind, index in Scheduler.indexes["pods"].items():
        view.index("pods", kind, index)

    def put(key, value):
        revision = view.revision + 1
        update = view.put(key, value, revision) if value else view.delete(key, revision)
        list(scheduler.keys(view, update))

    for number in range(2):
        put(f"nodes/n{number}", hollow_node(f"n{number}", number, "", "v1"))
    scheduler._refresh(view)
    for name in ("a", "aa", "b", "bbb"):
        put(f"pods/x/{name}", pod(name))
        put(f"pods/x/{name}", pod(name, f"n{len(name) % 2}"))
    put("pods/x/b", pod("b", "n1", phase="Succeeded"))
    put("pods/x/c", pod("c"))
    put("pods/x/c", pod("c", "n1"))
    put("pods/x/aa", None)
    put("pods/x/dd", pod("dd"))
    put("pods/x/dd", pod("dd", "n0"))
    scheduler._refresh(view)
    assert scheduler._node_infos["n1"].pods == 3

    counted = Scheduler()
    counted._stale = {"n0", "n1"}
    counted._refresh(view)
    assert counted._node_infos == scheduler._node_infos
