"""The YAML loader reads what kubectl reads, within bounds."""

import json

import pytest
import yaml

from labkit.base.files.yaml_loader import load_document

ALIAS_BOMB = "a0: &a0 [a, a, a, a, a, a, a, a, a, a]\n" + "".join(
    f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 10)}]\n" for n in range(1, 12)
)
MERGE_BOMB = "a0: &a0 {a: b}\n" + "".join(
    f"a{n}: &a{n} {{<<: [*a{n - 1}, *a{n - 1}]}}\n" for n in range(1, 60)
)
ALIAS_CHAIN = "a0: &a0 []\n" + "".join(f"a{n}: &a{n} [*a{n - 1}]\n" for n in range(1, 200))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param(ALIAS_BOMB, "excessive aliasing", id="aliases"),
        pytest.param(MERGE_BOMB, "excessive aliasing", id="merges"),
        pytest.param(f"a: &a {'x' * 100_000}\nb: [{'*a,' * 200}]", "aliasing", id="long string"),
        pytest.param(ALIAS_CHAIN, "max depth", id="depth through aliases"),
        pytest.param("[" * 100_000, "exceeded max.* depth", id="deep YAML"),
        pytest.param('{"a":' * 200 + "1" + "}" * 200, "max depth", id="deep JSON"),
        pytest.param('{"a":' * 100_000, "max depth", id="very deep JSON"),
        ("a: &a [*a]", "inside its own anchor"),
        ("a: !!int abc", "cannot read this value as !!int"),
        ("a: !!set {b}", "cannot read this value as !!set"),
    ],
)
def test_unreasonable_documents_are_refused(text, message):
    with pytest.raises(yaml.YAMLError, match=message):
        load_document(text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a: &a {b: 1}\nc: {<<: *a, d: *a}", {"a": {"b": 1}, "c": {"b": 1, "d": {"b": 1}}}),
        (json.dumps({"a": "\U0001f600"}, indent="\t"), {"a": "\U0001f600"}),
        ("a: b\t\n", {"a": "b"}),
        ("404: gone\ntrue: here", {"404": "gone", "true": "here"}),
        ("[9:30, =, 2024-01-31, 0644, 1.5]", ["9:30", "=", "2024-01-31", 0o644, 1.5]),
        ("# nothing\n", None),
    ],
)
def test_values_are_those_of_kubectl(text, expected):
    assert load_document(text) == expected
