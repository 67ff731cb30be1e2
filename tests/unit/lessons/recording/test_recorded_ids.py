"""Pasted IDs are recorded in one lab, and replaced by those of the same objects in another."""

from __future__ import annotations

import json

import pytest

from labkit.lessons.checks.state.inventory import LAB_HOST, UNUSED, Item
from labkit.lessons.recording.exported_manifests import portable_data, portable_text
from labkit.lessons.recording.recorded_ids import RecordedIds, describe_pasted, without_replaced

POD = "pod in default"


def lab(digit: str, suffixes: tuple[str, str], generated: str, machine: str) -> list[Item]:
    return [
        Item("container", f"{digit}600".ljust(64, digit), "elm"),
        Item("container", f"c{digit}".ljust(64, "c"), generated, "busybox sleep"),
        Item("node", f"n{digit}".ljust(25, "x"), "east"),
        Item("node", f"h{digit}".ljust(25, "y"), machine, LAB_HOST),
        *(Item(POD, f"{s}-uid", f"web-{s}", "web-", rank=n) for n, s in enumerate(suffixes)),
    ]


STUDENT = lab("3", ("x7k2p", "b9qzt"), "brave_curie", "ubuntu")
REPLAY = {item.id: item for item in lab("5", ("m4vwd", "h2rrc"), "calm_noether", "lab")}


@pytest.mark.parametrize(
    ("source", "replayed"),
    [
        ("%docker stop 3600", "%docker stop 560055555555"),
        ("%docker rm -f elm 360", "%docker rm -f elm 560055555555"),
        ("%docker stop -t 3 3", "%docker stop -t 3 560055555555"),
        ("%docker exec 36 sleep 36", "%docker exec 560055555555 sleep 36"),
        ('answer("id", "360033333333")', 'answer("id", "560055555555")'),
        ("%docker run busybox sleep 3600", "%docker run busybox sleep 3600"),
        ("time.sleep(3600)\n%docker stop 3600", "time.sleep(3600)\n%docker stop 560055555555"),
        ("%docker rm brave_curie elm", "%docker rm calm_noether elm"),
        ("%docker run --name brave_curie busybox", "%docker run --name brave_curie busybox"),
        (f"%docker node promote n3{'x' * 23}", f"%docker node promote n5{'x' * 23}"),
        ("%docker node inspect h3yy", "%docker node inspect h5yyyyyyyyyy"),
        ("%docker pull ubuntu\n%docker node ps ubuntu", "%docker pull ubuntu\n%docker node ps lab"),
        ("--constraint node.hostname==ubuntu", "--constraint node.hostname==lab"),
        ("%kubectl delete pod/web-b9qzt web-x7k2p", "%kubectl delete pod/web-h2rrc web-m4vwd"),
    ],
)
def test_an_id_names_the_same_object_in_the_replay(source, replayed):
    assert RecordedIds(describe_pasted(source, STUDENT), lambda: REPLAY).rewrite(source) == replayed


def test_a_forged_record_changes_no_given_cell_and_brings_no_text_of_its_own():
    given = "%docker rm treasure"
    forged = {
        "text": "treasure",
        "id": "a",
        "kind": "container",
        "name": "elm",
        "group": "",
        "rank": 0,
    }
    absent = {**forged, "text": "elsewhere", "id": "b", "name": "; import os"}
    ids = RecordedIds(
        [None, {"text": 1}, {**forged, "rank": "x"}, forged, absent], lambda: REPLAY, [given]
    )
    assert ids.rewrite(given) == given
    assert ids.rewrite("elsewhere") == "elsewhere"


def test_the_id_of_a_removed_object_is_replaced_in_every_cell():
    source, inventories = "%docker rm 3600", iter([REPLAY, {}])
    ids = RecordedIds(describe_pasted(source, STUDENT), lambda: next(inventories))
    ids.rewrite("%docker rm elm")
    assert [ids.rewrite(source), ids.rewrite(source)] == ["%docker rm 560055555555"] * 2


def test_an_exported_manifest_loses_what_the_students_cluster_assigned():
    assigned = '  resourceVersion: "412"\n  uid: 0a-1b\n'
    address = "  clusterIP: 10.96.0.7\n  clusterIPs:\n  - 10.96.0.7\n"
    manifest = "metadata:\n  name: web\n{}spec:\n{}  type: ClusterIP\n"
    assert portable_text(manifest.format(assigned, address)) == manifest.format("", "")
    assert portable_text(manifest.format("", address)) == manifest.format("", address)


@pytest.mark.parametrize("indent", [None, 4])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_an_export_in_json_is_portable_too(indent, encoding):
    metadata = {"name": "web", "resourceVersion": "412", "uid": "0a-1b"}
    spec = {"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"], "type": "ClusterIP"}
    data = json.dumps({"metadata": metadata, "spec": spec}, indent=indent).encode(encoding)
    portable = {"metadata": {"name": "web"}, "spec": {"type": "ClusterIP"}}
    assert json.loads(portable_data(data)) == portable
    chosen = json.dumps({"spec": spec}).encode(encoding)
    assert portable_data(chosen) == chosen


def volume(digit, group=UNUSED, rank=0):
    return Item("volume", digit * 64, "", group, rank=rank)


@pytest.mark.parametrize(
    ("student", "replay"),
    [
        pytest.param([volume("a", group="")], [volume("b")], id="a classmate's name"),
        pytest.param([volume("a"), volume("b")], [volume("c")], id="one of two unused volumes"),
        pytest.param([volume("a")], [volume("b"), volume("c")], id="two candidates"),
        pytest.param([volume("a", "db:/x")], [volume("b", "db:/x"), volume("a")], id="same name"),
        pytest.param(
            [Item("container", "a" * 64, "calm_curie", "busybox sh", rank=1)],
            [Item("container", "b" * 64, "brave_bose", "busybox sh")],
            id="a container that the replay lacks",
        ),
    ],
)
def test_an_id_is_never_replaced_by_a_guess(student, replay):
    source = f'answer("which", "{"a" * 64}")'
    ids = RecordedIds(describe_pasted(source, student), lambda: {i.id: i for i in replay})
    assert ids.rewrite(source) == source


def test_the_only_unused_volume_is_found():
    ids = RecordedIds(describe_pasted("a" * 64, [volume("a")]), lambda: {"b": volume("b")})
    assert ids.rewrite("a" * 64) == "b" * 64


def test_the_id_of_a_replaced_container_is_not_recorded():
    old, new, removed = (Item("container", c * 64, name) for c, name in ("aw", "bw", "cx"))
    assert without_replaced([old, new, removed], [new]) == [new, removed]


def test_an_id_is_looked_up_again_after_an_incident_has_started_again():
    source, inventory = "%docker stop 3600", dict(REPLAY)
    ids = RecordedIds(describe_pasted(source, STUDENT), lambda: inventory)
    assert ids.rewrite(source) == "%docker stop 560055555555"
    ids.rewrite("%lab drill incident volumes --again")
    inventory = {item.id: item for item in lab("7", ("a", "b"), "calm_bose", "lab")}
    assert ids.rewrite(source) == "%docker stop 760077777777"
