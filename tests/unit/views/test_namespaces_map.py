"""The namespaces view's nested regions, and one process's view beside the host's."""

from __future__ import annotations

import os
import re
from types import SimpleNamespace
from typing import Any

import pytest

from labkit.base.errors import Conflict, NotFound
from labkit.daemon.common import procfs
from labkit.views.common.base import Pane
from labkit.views.namespaces.comparison import aspects_of
from labkit.views.namespaces.picture import describe, draw, plans, scene
from labkit.views.namespaces.regions import Region, nest
from labkit.views.namespaces.selection import locate
from labkit.views.namespaces.state import KINDS, distinct_colours, namespaces_state
from tests.unit.views.view_examples import OWN, SIDE_OWN, namespaces_example

PRIVATE = ["mnt", "pid", "ipc", "uts", "cgroup"]


def outline(region: Region) -> list[Any]:
    members = [process["pid"] for process in region.processes]
    return [region.title, region.kinds, members, *map(outline, region.children)]


def aspects(data: dict[str, Any], pid: int) -> dict[str, Any]:
    state = namespaces_state(data)
    [process] = [p for group in state["groups"] for p in group["processes"] if p["pid"] == pid]
    return {aspect.kind: aspect for aspect in aspects_of(state, process)}


def test_a_shared_namespace_is_one_region_around_its_containers() -> None:
    assert outline(nest(namespaces_state(namespaces_example())))[2:] == [
        [840],
        ["Box mine", ["pid", "uts"], [841]],
        [
            "Shared by sidecar, web",
            ["net"],
            [],
            ["Container sidecar", PRIVATE, [933]],
            ["Container web", PRIVATE, [905, 911]],
        ],
    ]


def test_namespaces_that_overlap_without_nesting_are_marked_as_parts() -> None:
    data = namespaces_example()
    data["processes"][-1]["namespaces"]["ipc"] = SIDE_OWN["ipc"]
    box, shared = nest(namespaces_state(data)).children
    assert "ipc (part)" in box.kinds
    assert "ipc (part)" in shared.children[0].kinds


def test_a_process_has_one_pid_inside_and_another_on_the_host() -> None:
    _, inside, host = aspects(namespaces_example(), 911)["pid"]
    assert [(entry.name, entry.is_chosen) for entry in inside.entries] == [
        ("1", False),
        ("7", True),
    ]
    assert [entry.name for entry in host.entries] == [
        "1",
        "905",
        "911",
    ]
    assert (inside.total, host.total) == (2, 173)


def test_a_namespace_of_the_host_has_no_second_listing() -> None:
    box = aspects(namespaces_example(), 841)
    assert box["net"].inside is None
    assert box["net"].host.entries[0].name == "docker0"
    assert box["uts"].inside.entries == []  # its own, but the daemon could not read it


def test_the_view_opens_on_the_simplest_case_or_the_named_one() -> None:
    state = namespaces_state(namespaces_example())
    titles = {case["key"]: case["title"] for case in scene(state)["cases"]}
    assert titles[scene(state)["opening"]] == "Box mine"
    assert titles[scene(state, "web")["opening"]] == "Shared by sidecar, web"
    assert scene(state, "all")["opening"] == "all"


def test_several_names_open_one_map_of_just_their_cases() -> None:
    drawn = scene(namespaces_state(namespaces_example()), "mine web")
    (case,) = (case for case in drawn["cases"] if case["key"] == drawn["opening"])
    assert case["names"] == ["mine", "sidecar", "web"]


def test_different_namespaces_of_a_kind_differ_in_colour_on_one_map() -> None:
    state = namespaces_state(namespaces_example())
    state["colours"] = dict.fromkeys(state["colours"], "#0072B2")  # as on a crowded host
    colours = distinct_colours(state, [state["groups"]])
    for kind in KINDS:
        of_kind = [colour for key, colour in colours.items() if key.startswith(kind)]
        assert len(set(of_kind)) == len(of_kind)
    host = nest(state | {"colours": colours})
    shared = host.children[1]
    assert len({region.colour for region in (host, shared, *shared.children)}) == 4


def test_the_view_opens_on_what_was_started_last() -> None:
    def opening(**started_at_s: int) -> list[str]:
        state = namespaces_state(namespaces_example())
        for group in state["groups"]:
            group["started_at_s"] = started_at_s[group["name"]]
        drawn = scene(state)
        return next(case["names"] for case in drawn["cases"] if case["key"] == drawn["opening"])

    assert opening(web=1, mine=50, sidecar=100) == ["sidecar", "web"]
    assert opening(web=1, sidecar=50, mine=100) == ["mine"]
    assert opening(web=98, sidecar=99, mine=100) == ["sidecar", "web", "mine"]


def test_the_containers_of_a_pod_have_their_names_from_the_manifest() -> None:
    data = namespaces_example()
    ids = {process["owner"]["name"]: process["owner"]["id"] for process in data["processes"]}
    pod = {"kind": "pod", "name": "shop", "namespace": "default"}
    containers = {"web": "app", "sidecar": "POD"}
    data["workloads"] = {
        "default": [{**pod, "id": ids[a], "container": b} for a, b in containers.items()]
    }
    state = namespaces_state(data)
    region = nest(state).children[1]
    assert [each.title for each in (region, *region.children)] == [
        "Pod shop",
        "Container app",
        "Container pause",
    ]
    assert scene(state)["cases"][1]["first"] == "pid:905"
    assert state["hosts"] == [["default", "1 pod"]]
    assert ">own processes, mounts" in draw(state, "shop")  # the host name is the Pod's


def test_a_name_selects_the_host_that_runs_it() -> None:
    workloads = {
        "default": [],
        "node-1": [{"name": "coredns-1", "namespace": "kube-system"}],
        "node-2": [{"name": "web-5d4f-x7", "namespace": "default"}],
        "node-3": [{"name": "web"}, {"name": "db.1"}],
    }

    def respond(_method: str, _path: str, query: Any = None) -> dict[str, Any]:
        host = {"name": query["node"] if query else "default"}
        return {"host": host, "processes": [], "workloads": workloads}

    client = SimpleNamespace(json=respond)
    expected = {
        "": "node-2",
        "node-1": "node-1",
        "web": "node-3",
        "web-5d4f": "node-2",
        "db": "node-3",
    }
    assert {name: locate(client, name)["host"]["name"] for name in expected} == expected
    with pytest.raises(NotFound, match="named 'shop'"):
        locate(client, "shop")
    assert locate(client, "web db")["host"]["name"] == "node-3"
    with pytest.raises(Conflict, match="do not run on one host"):
        locate(client, "db web-5d4f")


def test_a_task_on_another_node_does_not_hide_a_box() -> None:
    def respond(_method: str, _path: str, query: Any = None) -> dict[str, Any]:
        return {
            "host": {"name": query["node"] if query else "default"},
            "processes": [{"owner": {"kind": "box", "name": "mine"}}],
            "workloads": {"node-1": [{"name": "web.1", "started_at_ns": 5}]},
        }

    assert locate(SimpleNamespace(json=respond), "")["host"]["name"] == "default"


def test_a_crowded_container_keeps_the_map_small() -> None:
    data = namespaces_example()
    child = data["processes"][6]
    data["processes"] += [
        {**child, "pid": pid, "pids": [pid, pid - 990]} for pid in range(999, 1500)
    ]
    assert child["namespaces"]["pid"] == OWN["pid"]
    drawn = scene(namespaces_state(data))
    assert drawn["first"] == "pid:933"
    assert len(drawn["comparisons"]) == 7
    assert drawn["height"] < 400


def test_a_name_selects_the_text_and_the_limits_as_it_does_the_map() -> None:
    state = namespaces_state(namespaces_example())
    assert "container web" not in describe(state, "mine")
    assert "not listed: 2 containers" in describe(state, "mine")
    assert "Limits and privileges of web" not in draw(state, "mine")
    for name in ("sidecar", "all"):
        assert "container web" in describe(state, name)
        assert "Limits and privileges of web" in draw(state, name)


def test_a_script_of_several_lines_stays_in_its_row() -> None:
    data = namespaces_example()
    data["processes"][-1]["args"] = ["sh", "-c", "date\nsleep 1"]
    assert "sh -c date sleep 1" in describe(namespaces_state(data))


@pytest.mark.parametrize(("kind", "user"), [("container", "101"), ("host", "postgres")])
def test_a_containers_user_is_not_named_after_an_account_of_the_host(monkeypatch, kind, user):
    monkeypatch.setattr(procfs, "read_proc", lambda *_: "PPid:\t1\nUid:\t101\t101\t101\t101\n")
    monkeypatch.setattr(procfs.pwd, "getpwuid", lambda _: SimpleNamespace(pw_name="postgres"))
    assert procfs.describe(os.getpid(), procfs.ProcessOwner(kind))["user"] == user


def node_with(*pods: tuple[str, str, list[str]]) -> dict[str, Any]:
    """Return the state of a node with these Pods: a namespace, a name and container names each."""
    data = namespaces_example()
    model = next(process for process in data["processes"] if process["pid"] == 905)
    data["processes"], data["workloads"] = [], {"default": [], "kube-1": []}
    data["host"] |= {"name": "kube-1", "is_node": True}
    for number, (namespace, pod, containers) in enumerate(pods):
        for container in ("POD", *containers):
            pid = 1000 + len(data["processes"])
            owner = {"kind": "container", "id": f"c{pid}", "name": f"k8s_{pid}"}
            own = model["namespaces"] | dict.fromkeys(PRIVATE, pid) | {"net": number, "ipc": number}
            data["processes"] += [model | {"pid": pid, "pids": [pid, 1], "owner": owner}]
            data["processes"][-1]["namespaces"] = own
            workload = {"kind": "pod", "name": pod, "namespace": namespace, "container": container}
            data["workloads"]["kube-1"].append({"id": owner["id"], **workload})
    data["workloads"]["default"] = [{"id": "mine", "kind": "container", "name": "mine"}]
    return namespaces_state(data | {"boxes": {"default": ["box"]}})


def test_the_map_of_a_node_says_what_runs_on_other_hosts() -> None:
    state = node_with(("default", "shop", ["web"]))
    for picture in (draw(state), describe(state)):
        assert "Not on this host: 1 container, 1 box on default" in picture


def test_a_pod_whose_containers_do_not_run_keeps_its_name() -> None:
    state = node_with(("default", "typo", []))
    assert [region.title for region in nest(state).children] == ["Pod typo: only pause runs"]


def test_a_map_of_many_pods_has_each_whole_name_and_container_in_three_colours() -> None:
    name = "storefront-checkout-5d78c9869d-x7k2p"
    state = node_with(
        ("default", name, ["web", "log"]), ("staging", name, ["web"]), ("default", "typo", [])
    )
    drawn = scene(state, "all")
    markup = "".join(drawn["parts"][placed.part] for placed in drawn["map"])
    for title in (f"Pod {name}", f"Pod {name} · staging", "Pod typo"):
        assert f">{title}<" in markup
    assert {placed.key for placed in drawn["map"]} >= {f"pid:{1000 + n}" for n in range(6)}
    assert len(set(re.findall(r'fill="(#\w+)"', markup))) == 3
    assert len({case["key"] for case in drawn["cases"]}) == 3


def test_the_walls_count_the_processes_that_have_no_tab() -> None:
    state = node_with(*[("default", f"shop-{n}", ["web"]) for n in range(5)])
    drawn = plans(state, scene(state, "all"), Pane(600, 390))
    parts = {key: drawn["parts"][part] for key, part, *_ in drawn["by_key"]["all"][0]["placements"]}
    tabs = [key for key in parts if key.startswith("show container:")]
    assert f"+ {10 - len(tabs)} more" in parts["show map"]
