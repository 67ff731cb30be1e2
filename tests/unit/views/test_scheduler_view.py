"""What the scheduler thinks of each node, as a picture and in words."""

import re
from xml.etree import ElementTree

from labkit.cluster.control import View
from labkit.cluster.kube.scheduler.controller import Scheduler, explain_scheduling
from labkit.views.common.frames import describe, still
from labkit.views.scheduler.picture import picture, scheduler_state
from tests.support.fake_lab import FakeLab


def cluster(*taints):
    view = View()
    for name, index in Scheduler.indexes["pods"].items():
        view.index("pods", name, index)
    for number, name in enumerate(("one", "two")):
        room = {"cpu": "4", "memory": "8Gi", "pods": "10"}
        node = {"metadata": {"name": name}, "status": {"allocatable": room},
                "spec": {"taints": list(taints)} if number else {}}  # fmt: skip
        view.put(f"nodes/{name}", node, view.revision + 1)
    return view


def pod(memory, **spec):
    resources = {"resources": {"requests": {"memory": memory}}}
    metadata = {"name": "web", "namespace": "default", "uid": "web"}
    return {"metadata": metadata, "spec": {"containers": [{"name": "c", **resources}], **spec}}


def view_state(view, value, node=""):
    metadata = {"name": "web", "namespace": "default", "node": node}
    state = scheduler_state({**metadata, **explain_scheduling(view, value)})
    ElementTree.fromstring(still(state))
    return describe(state)


def test_a_pending_pod_shows_the_schedulers_filter_messages():
    taint = {"key": "<disk>", "effect": "NoSchedule"}
    explanation = view_state(cluster(taint), pod("16Gi"))
    assert "Pending: no node passes the filters" in explanation
    assert "one: Insufficient memory" in explanation
    assert "two: node(s) had untolerated taint {<disk>: }" in explanation


def test_a_scheduled_pod_is_explained_as_if_it_were_unscheduled():
    view = cluster()
    value = pod("6Gi", nodeName="one")
    view.put("pods/default/web", value, view.revision + 1)
    explanation = explain_scheduling(view, value)
    assert [node["filter"] for node in explanation["nodes"]] == ["", ""]
    first, second = (node["total"] for node in explanation["nodes"])
    assert first == second
    assert "The pod is bound to one" in view_state(view, value, "one")


def test_the_drawn_terms_add_up_to_the_total_and_name_their_plugins():
    response = explain_scheduling(cluster(), pod("1Gi"))
    response |= {"name": "web", "namespace": "default", "node": ""}
    svg, text = picture(FakeLab({"/v1/kube/considered": response}).lab_client(), [])
    terms = re.findall(r">([\d.]+) × (\d+)<", svg)[: len(response["weights"])]
    total = sum(float(score) * int(weight) for score, weight in terms)
    assert abs(total - response["nodes"][0]["total"]) < 0.5
    drawn = "".join(ElementTree.fromstring(svg).itertext())
    for plugin in response["weights"]:
        assert plugin in drawn
        assert plugin in text


def test_a_pod_of_another_scheduler_is_not_about_to_be_bound():
    explanation = view_state(cluster(), pod("1Gi", schedulerName="mine"))
    assert "Pending: it waits for the scheduler mine" in explanation
