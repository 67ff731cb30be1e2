"""The four ways to change a part of an object."""

import pytest

from labkit.base.kubeapi import json_patch, strategic_merge
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.schema_types import type_of
from labkit.cluster.kube.apiserver.field_manager import apply
from labkit.cluster.kube.apiserver.field_manager.managed_fields import FieldManager, track_update

POD = type_of("core.v1.Pod")


def pod(*containers, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web"},
        "spec": {"containers": list(containers), **spec},
    }


def names(value):
    return [container["name"] for container in value["spec"]["containers"]]


A, B, C = ({"name": name, "image": name} for name in "abc")


def test_a_strategic_patch_joins_containers_by_name():
    changed = strategic_merge.patched(
        pod(A, B), {"spec": {"containers": [{"name": "b", "tty": True}]}}, POD
    )
    assert changed["spec"]["containers"] == [A, {**B, "tty": True}]


def test_a_strategic_patch_puts_added_items_first():
    changed = strategic_merge.patched(pod(A), {"spec": {"containers": [B]}}, POD)
    assert names(changed) == ["b", "a"]


def test_a_strategic_patch_orders_and_deletes():
    patch = {
        "spec": {
            "$setElementOrder/containers": [{"name": "c"}, {"name": "a"}],
            "containers": [C, {"name": "b", "$patch": "delete"}],
        }
    }
    assert names(strategic_merge.patched(pod(A, B), patch, POD)) == ["c", "a"]
    replacement = {"spec": {"containers": [{"$patch": "replace"}, C]}}
    assert names(strategic_merge.patched(pod(A, B), replacement, POD)) == ["c"]


def test_retained_keys_drop_the_others():
    deployment = type_of("apps.v1.Deployment")
    current = {"spec": {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}}}
    patch = {"spec": {"strategy": {"$retainKeys": ["type"], "type": "Recreate"}}}
    assert strategic_merge.patched(current, patch, deployment) == {
        "spec": {"strategy": {"type": "Recreate"}}
    }


def test_a_json_patch_happens_whole_or_not_at_all():
    current = {"a": [1, 2], "b": {"x/y": 1}}
    steps = [
        {"op": "test", "path": "/a/0", "value": 1},
        {"op": "add", "path": "/a/-", "value": 3},
        {"op": "move", "from": "/b/x~1y", "path": "/c"},
        {"op": "remove", "path": "/a/0"},
    ]
    assert json_patch.patched(current, steps) == {"a": [2, 3], "b": {}, "c": 1}
    with pytest.raises(StatusError, match="missing path"):
        json_patch.patched(current, [*steps, {"op": "remove", "path": "/nope"}])
    assert current == {"a": [1, 2], "b": {"x/y": 1}}


def test_apply_removes_fields_that_the_manager_no_longer_sets():
    def apply_as(manager, value, live, **options):
        return apply.server_side_apply(
            live, value, POD, FieldManager(manager, "Apply"), "now", **options
        )

    live = apply_as("al", pod(A, B, nodeName="n"), None)
    live = apply_as("bob", pod({"name": "b", "tty": True}), live)
    live = apply_as("al", pod(A), live)
    assert live["spec"] == {"containers": [A, {"name": "b", "tty": True}]}
    with pytest.raises(StatusError) as refused:
        apply_as("bob", pod({"name": "a", "image": "x"}), live)
    assert refused.value.message == (
        'Apply failed with 1 conflict: conflict with "al": .spec.containers[name="a"].image'
    )
    live = apply_as("bob", pod({"name": "a", "image": "x"}), live, force=True)
    assert live["spec"] == {"containers": [{"name": "a", "image": "x"}]}


def test_an_ordinary_write_takes_over_what_it_changes():
    live = apply.server_side_apply(None, pod(A), POD, FieldManager("al", "Apply"), "now")
    after = track_update(
        live, {**live, **pod({**A, "image": "x"})}, POD, FieldManager("edit"), "later"
    )
    first, second = after["metadata"]["managedFields"]
    key = 'k:{"name":"a"}'
    assert first["fieldsV1"]["f:spec"]["f:containers"][key] == {".": {}, "f:name": {}}
    assert second["fieldsV1"] == {"f:spec": {"f:containers": {key: {"f:image": {}}}}}


@pytest.mark.parametrize(
    ("subresource", "change", "manager"),
    [("", {}, "bob"), ("status", {}, "al"), ("", {"operation": "Steal"}, "al")],
)
def test_an_ordinary_write_may_rewrite_the_managers(subresource, change, manager):
    live = apply.server_side_apply(None, pod(A), POD, FieldManager("al", "Apply"), "now")
    entries = [entry | {"manager": "bob"} | change for entry in live["metadata"]["managedFields"]]
    written = {**live, "metadata": {**live["metadata"], "managedFields": entries}}
    after = track_update(live, written, POD, FieldManager("edit", "Update", subresource), "later")
    assert [entry["manager"] for entry in after["metadata"]["managedFields"]] == [manager]


def test_apply_owns_named_fields_but_not_their_parent_map():
    def apply_as(manager, labels, live, **options):
        value = {**pod({"name": "a", "ports": [{"containerPort": 80}]}, **options)}
        value["metadata"] = {"name": "web", "labels": labels} if labels else {"name": "web"}
        return apply.server_side_apply(live, value, POD, FieldManager(manager, "Apply"), "now")

    live = apply_as("al", {"x": "1"}, None)
    (entry,) = live["metadata"]["managedFields"]
    port = 'k:{"containerPort":80,"protocol":"TCP"}'
    ports = {port: {".": {}, "f:containerPort": {}}}
    assert entry["fieldsV1"] == {
        "f:metadata": {"f:labels": {"f:x": {}}},
        "f:spec": {"f:containers": {'k:{"name":"a"}': {".": {}, "f:name": {}, "f:ports": ports}}},
    }
    live["metadata"]["labels"]["nobody's"] = "2"
    live = apply_as("al", {}, live)
    assert live["metadata"]["labels"] == {"nobody's": "2"}
    live = apply_as("al", {"y": "1"}, {**live, "metadata": {**live["metadata"], "labels": {}}})
    assert "labels" not in apply_as("al", {}, live)["metadata"]
