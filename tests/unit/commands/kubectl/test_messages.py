"""Patches, JSONPath and YAML of our own kubectl, without a cluster."""

from types import SimpleNamespace

import pytest

from labkit.base.errors import CommandError
from labkit.base.kubeapi.three_way_merge import three_way_patch
from labkit.client.selection import Selection
from labkit.commands.kubectl import suggestions
from labkit.commands.kubectl.discovery import Kind, RestMapper
from labkit.commands.kubectl.printers.jsonpath import evaluate
from labkit.commands.kubectl.serialization import as_yaml
from tests.support.fake_lab import FakeLab

A, B = {"name": "a", "image": "a"}, {"name": "b", "image": "b"}
PODS = {"items": [{"n": "x", "ports": [1, 2]}, {"n": "y", "ok": True, "a.b": {"c": 3}}]}


def test_a_patch_removes_fields_that_only_the_last_manifest_set():
    live = {"spec": {"a": 1, "b": 2, "default": 3}}
    assert three_way_patch({"spec": {"a": 1, "b": 2}}, {"spec": {"a": 5}}, live) == {
        "spec": {"a": 5, "b": None}
    }
    assert three_way_patch({"spec": {"a": 1}}, {"spec": {"a": 1}}, live) == {}


def test_a_patch_merges_containers_by_name():
    def pod(*containers):
        return {"containers": list(containers)}

    live = pod({**A, "tty": False}, {**B, "tty": False}, {"name": "injected"})
    assert three_way_patch(pod(A, B), pod(A, B), live) == {}
    assert three_way_patch(pod(A, B), pod({**A, "image": "new"}), live) == {
        "$setElementOrder/containers": [{"name": "a"}],
        "containers": [{"image": "new", "name": "a"}, {"$patch": "delete", "name": "b"}],
    }


def test_a_patch_to_another_strategy_drops_the_defaults_of_the_old_one():
    live = {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%"}}}
    assert three_way_patch({}, {"strategy": {"type": "Recreate"}}, live) == {
        "strategy": {"type": "Recreate", "$retainKeys": ["type"]}
    }
    assert three_way_patch({}, {"strategy": {"type": "RollingUpdate"}}, live) == {}


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{.items[*].n}", "x y"),
        ("{.items[0].ports}", "[1,2]"),
        ("{.items[-1:].n}", "y"),
        ("{range .items[*]}{.n}{'\\n'}{end}done", "x\ny\ndone"),
        ("{.items[?(@.ok==true)].n}", "y"),
        ("{.items[1].a\\.b.c}", "3"),
        ("{..c}", "3"),
        ("{.nope}", ""),
    ],
)
def test_jsonpath_templates_give_the_expected_text(template, text):
    assert evaluate(template, PODS) == text


def test_jsonpath_reports_an_unquoted_identifier():
    with pytest.raises(CommandError, match="unrecognized identifier x"):
        evaluate("{.items[?(@.n==x)].n}", PODS)


def test_jsonpath_names_what_is_out_of_bounds():
    with pytest.raises(CommandError, match="array index out of bounds: index 5, length 2"):
        evaluate("{.items[5].n}", PODS)


def test_yaml_output_quotes_ambiguous_strings():
    value = {"a": "yes", "b": "1", "c": "x: y", "d": "plain", "e": "one\ntwo\n", "f": [{"g": "n"}]}
    assert as_yaml(value) == (
        'a: "yes"\nb: "1"\nc: \'x: y\'\nd: plain\ne: |\n  one\n  two\nf:\n- g: "n"\n'
    )


FIELDS = {
    "pod.spec.containers.env.valueFrom": ["configMapKeyRef", "secretKeyRef"],
    "pod.spec.volumeMounts": ["mountPath", "name"],
    "pod.spec": ["containers", "volumes"],
}


@pytest.mark.parametrize(
    ("unknown", "hint"),
    [
        (["spec.volumeMounts[1].mounthPath"],
         "did you mean mountPath? (kubectl explain pod.spec.volumeMounts lists the fields)"),
        (["spec.containers[0].env[0].valueFrom.ConfigMapKeyRef", "spec.Volumes"],
         "did you mean configMapKeyRef and volumes?"),
        (["spec.Volumes", "spec.volumeMounts[0].mounthPath", "spec.volumeMounts[0].Name"],
         "did you mean volumes, mountPath and name?"),
        (["spec.Volumes", "spec.template"],
         "did you mean volumes? (kubectl explain pod.spec lists the fields)"),
        (["spec.template"], "kubectl explain pod.spec lists the fields"),
    ],
)  # fmt: skip
def test_every_unknown_field_gets_its_right_name(monkeypatch, unknown, hint):
    monkeypatch.setattr(
        suggestions,
        "fields_at",
        lambda _client, _kinds, location: [(field, "") for field in FIELDS.get(location, ())],
    )
    expected_message = ", ".join(f'unknown field "{field}"' for field in unknown)
    message = (
        f'Pod in version "v1" cannot be handled as a Pod: strict decoding error: {expected_message}'
    )
    assert (
        suggestions.hint_for_error(
            SimpleNamespace(client=None, kinds=None), message, Selection.from_environment()
        )
        == hint
    )


def test_a_kind_in_the_wrong_case_gets_a_suggestion():
    kinds = RestMapper(SimpleNamespace())
    kinds._core_kinds, kinds._group_kinds = [Kind("pods", "Pod", "", "v1", True)], []
    with pytest.raises(CommandError, match='no matches for kind "POD"') as refused:
        kinds.of({"apiVersion": "v1", "kind": "POD"})
    assert refused.value.hint == "did you mean kind: Pod with apiVersion: v1?"


def test_an_unavailable_aggregated_api_does_not_break_discovery():
    stale = {"version": "v1beta1", "freshness": "Stale"}
    groups = [{"metadata": {"name": "metrics.k8s.io"}, "versions": [stale]}]
    document = {"kind": "APIGroupDiscoveryList", "items": groups}
    kinds = RestMapper(FakeLab({"/apis?": document}).kube_client())
    assert kinds._group_kinds == []
