"""The views of a cluster: a recorded Deployment that was created, then given a new template."""

from __future__ import annotations

import copy
import json
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from labkit.base.errors import InvalidParameter
from labkit.views.apply.picture import apply_state
from labkit.views.apply.state import lanes_of, steps_of
from labkit.views.common.frames import describe, still
from labkit.views.objects.picture import objects_state, parse_workload_args
from labkit.views.objects.records import kind_of, pod_status_label
from labkit.views.objects.related import links_of
from labkit.views.objects.state import moments
from labkit.views.objects.view import WorkloadHistory
from tests.support.fake_lab import FakeLab

RECORDED = json.loads(Path(__file__).with_name("kube_recorded.json").read_text(encoding="utf-8"))


def pods_of(moment):
    return sorted(pod_status_label(obj) for obj in moment.objects.values() if kind_of(obj) == "Pod")


def test_the_last_request_is_followed_to_its_first_ready_pod():
    steps = steps_of(RECORDED)
    assert steps[0].say.startswith("kubectl set sends a request to update Deployment one")
    assert steps[-1].lane == "store"
    assert "is ready" in steps[-2].say
    assert lanes_of(steps)[:5] == [
        "API server", "store", "Deployment controller", "ReplicaSet controller", "scheduler",
    ]  # fmt: skip
    runtime = [step.say for step in steps if step.lane.startswith("runtime on ")]
    assert [word for word in ("sandbox", "container", "process") if word in " ".join(runtime)]
    assert all(step.took_s >= 0 for step in steps)
    begins = [step.began for step in steps]
    assert begins == sorted(begins)


def test_a_pod_that_was_asked_for_itself_is_followed_too():
    past = copy.deepcopy(RECORDED)
    pod = next(change for change in past["changes"] if change["key"].startswith("pods/"))
    past["changes"] = [change for change in past["changes"] if change["uid"] == pod["uid"]]
    past["changes"][0] |= {"is_request": True, "by": "kubectl-run"}
    past["key"] = pod["key"]
    captions = [step.say for step in steps_of(past)]
    assert captions[0].startswith("kubectl run sends a request to create Pod")
    assert any("selects node" in say for say in captions)
    assert any("starts the container" in say for say in captions)
    assert "is ready" in captions[-2]


def test_steps_are_labelled_with_their_actions():
    root = ElementTree.fromstring(still(apply_state(RECORDED)))
    labels = {node.text for node in root.iter() if node.tag.endswith("}text")}
    assert labels >= {"update Deployment", "create ReplicaSet", "bind to node", "start container"}


def test_the_wait_for_a_node_is_not_the_schedulers_time():
    past = copy.deepcopy(RECORDED)
    created, bound = [change for change in past["changes"] if change["key"].startswith("pods/")][:2]
    at = created["stored_at"]
    refused = {**bound, "facts": created["facts"], "decided_at": at + 1, "stored_at": at + 2}
    bound |= {"decided_at": at + 62, "stored_at": at + 63}
    past |= {"key": created["key"], "changes": [{**created, "is_request": True}, refused, bound]}
    steps = [step for step in steps_of(past) if step.lane == "scheduler"]
    assert [(step.action, round(step.took_s), step.is_wait) for step in steps] == [
        ("no node fits", 1, False),
        ("pod waits", 60, True),
        ("bind to node", 0, False),
    ]
    assert "60000 ms of it waiting for a node" in describe(apply_state(past))


def test_without_a_request_the_trace_says_so():
    past = copy.deepcopy(RECORDED)
    for change in past["changes"]:
        change["is_request"] = False
    state = apply_state(past)
    assert "No change to it has been requested" in describe(state)
    ElementTree.fromstring(still(state))


def test_the_timeline_shows_a_rollout_in_order():
    timeline = list(moments(RECORDED))
    assert timeline[0].say.startswith("kubectl create created Deployment one")
    rollout = next(n for n, moment in enumerate(timeline) if "kubectl set" in moment.say)
    assert pods_of(timeline[rollout]) == ["Running"]
    # The old pod is only asked to end once the new one is ready.
    ending = next(moment for moment in timeline[rollout:] if "as Terminating" in moment.say)
    assert pods_of(ending) == ["Running", "Terminating"]
    assert pods_of(timeline[-1]) == ["Running"]


def test_each_moment_is_a_drawing_of_all_its_pods():
    state = objects_state(RECORDED)
    for number, (frame, moment) in enumerate(zip(state["frames"], moments(RECORDED), strict=True)):
        assert {placed.key for placed in frame.things} >= moment.objects.keys()
        ElementTree.fromstring(still({**state, "start": number}))
    assert "Deployment one" in describe(state)


def test_the_pods_of_a_node_leave_no_gap():
    past, before, after = json.loads(json.dumps(RECORDED).replace("kube-2", "kube-1")), [], []
    for frame, moment in zip(objects_state(past)["frames"], moments(past), strict=True):
        pods = [uid for uid, obj in moment.objects.items() if obj["facts"].get("node")]
        before, after = before or after, [each.x for each in frame.things if each.key in pods]
    assert before == after  # the new Pod has taken the place of the old one


def test_every_node_has_a_card_or_is_counted():
    nodes = [near(f"nodes/n{n}", 1, {"ready": True, "taints": []}) for n in range(9)]
    past = RECORDED | {"around": {"keys": [], "first": nodes, "changes": []}, "node_count": 9}
    drawn = {placed.key for placed in objects_state(past, 600, 385)["frames"][-1].things}
    assert drawn >= {node["uid"] for node in nodes}
    assert "On any of 40 nodes" in still(objects_state(RECORDED | {"node_count": 40}))


@pytest.mark.parametrize("draw", [objects_state, apply_state])
def test_a_drawing_fits_the_pane_and_has_no_small_text(draw):
    state = draw(RECORDED, 600)
    assert state["width"] == 600
    assert min(map(float, re.findall(r'font-size="([\d.]+)"', "".join(state["parts"])))) >= 12


def test_a_deleted_workload_is_described():
    past = copy.deepcopy(RECORDED)
    last = max(past["changes"], key=lambda replica_set: int(replica_set["revision"]))
    newest = {change["uid"]: change for change in past["changes"]}
    past["changes"] += [
        replica_set | {"verb": "deleted", "revision": str(int(last["revision"]) + number)}
        for number, replica_set in enumerate(newest.values(), 1)
    ]
    assert "Deployment one was deleted" in still(objects_state(past))


def test_markup_in_cluster_names_is_escaped():
    past = copy.deepcopy(RECORDED)
    for change in past["changes"]:
        change["facts"]["images"] = ['<script>"&']
        for container in change["facts"].get("containers", ()):
            container["name"] = "</text><script>"
    assert not [part for part in objects_state(past)["parts"] if "<script" in part]


def test_workload_view_arguments_are_parsed_or_refused():
    assert parse_workload_args(["web", "-n", "shop"]) == ("web", "shop")
    assert parse_workload_args([]) == ("", "")
    with pytest.raises(InvalidParameter, match="cannot read"):
        parse_workload_args(["web", "--all"])


def near(key, revision, facts, verb="created"):
    return {"key": key, "uid": key, "revision": revision, "verb": verb, "by": "", "owner": "",
            "is_ending": False, "stored_at": 1.0, "facts": facts}  # fmt: skip


def test_links_lead_to_endpoints_and_volumes_and_missing_ones_are_marked():
    past = copy.deepcopy(RECORDED)
    for change in past["changes"]:
        change["facts"]["labels"] = {"app": "one"}
        change["facts"]["uses"] = {
            "configmaps/default/gone": True, "configmaps/default/perhaps": False,
            "persistentvolumeclaims/default/data": True,
            "persistentvolumeclaims/default/more": True,
        }  # fmt: skip
    last = past["changes"][-1]["revision"]
    bound = {"phase": "Bound", "volume": "pv-1", "size": "1Gi", "class": "standard"}
    pods = {"ready": ["one-abcde"], "waiting": []}
    past["around"] = {"keys": [], "first": [], "changes": [
        near("persistentvolumeclaims/default/data", 1, bound),
        near("persistentvolumeclaims/default/more", 1, {**bound, "phase": "Pending", "class": ""}),
        near("services/default/one", last + 1, {"selector": {"app": "one"}, "type": ""}),
        near("endpoints/default/one", last + 2, pods),
        near("services/default/slip", last + 3, {"selector": {"app": "noe"}, "type": ""}),
        near("services/default/other", last + 4, {"selector": {"app": "on"}, "type": ""}),
        near("endpoints/default/other", last + 5, {"ready": ["on-12345"], "waiting": []}),
    ]}  # fmt: skip
    timeline = list(moments(past))
    links = {link.key.partition("/")[0] + "/" + link.key.rpartition("/")[2]: link
             for link in links_of(timeline[-1])}  # fmt: skip
    assert {key: link.said for key, link in links.items() if link.is_missing} == {
        "services/slip": "no pod has app=noe",
        "configmaps/gone": "does not exist: the pods wait for it",
        "persistentvolumeclaims/more": "waits for a volume",
    }
    assert links["services/one"].pods == [("one-abcde", "ready")]
    assert links["persistentvolumeclaims/data"].said == "volume pv-1 · 1Gi · standard"
    assert "services/other" not in links
    assert not [link for link in links_of(timeline[0]) if link.kind == "Service"]
    state = objects_state(past)
    assert "added it. Service one has 1 ready endpoint." in describe(state)
    assert "no pod has app=noe" in describe(state)
    ElementTree.fromstring(still(state))


def test_history_is_refetched_when_a_template_references_new_objects():
    def history(_request):
        keys = ["configmaps/default/old"] if len(lab.requests) > 1 else []
        return {**RECORDED, "changes": [], "around": {"keys": keys, "first": keys, "changes": []}}

    lab = FakeLab({"/v1/kube/past": history})
    past = WorkloadHistory(lab.lab_client(), ["one"])
    assert past()["around"]["first"] == []
    assert past()["around"]["first"] == ["configmaps/default/old"]
    revisions = [request.query.get("after") for request in lab.requests]
    assert revisions == [None, str(RECORDED["revision"]), "0"]
    past()
    assert len(lab.requests) == 4


def test_references_of_an_earlier_revision_are_not_shown_as_missing():
    past = copy.deepcopy(RECORDED)
    sets = [change for change in past["changes"] if kind_of(change) == "ReplicaSet"]
    for change in sets:
        change["facts"]["uses"] = {f"configmaps/default/{change['uid']}": True}
    [new] = {replica_set["uid"] for replica_set in sets} - {
        sets[-1]["uid"]
    }  # the old one is scaled down last
    assert [link.key for link in links_of(list(moments(past))[-1])] == [f"configmaps/default/{new}"]


def test_a_service_shows_and_counts_every_endpoint():
    past = copy.deepcopy(RECORDED)
    for change in past["changes"]:
        change["facts"]["labels"] = {"app": "one"}
    last = past["changes"][-1]["revision"]
    pods = {"ready": [f"one-aaaa{n}" for n in range(4)], "waiting": ["one-b", "one-c", "one-d"]}
    changes = [
        near("services/default/one", last + 1, {"selector": {"app": "one"}, "type": ""}),
        near("endpoints/default/one", last + 2, pods),
    ]
    past["around"] = {"keys": [], "first": [], "changes": changes}
    picture = still(objects_state(past, 500))
    assert "4 ready, 3 not ready" in picture
    assert (picture.count("✓ aaaa"), picture.count("✕ one-")) == (4, 3)
