"""Files as programs write them and as people paste them: JSON, empty values, tabs and fences."""

from __future__ import annotations

import json

import pytest
import yaml

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import describe_yaml_error, read_settings
from labkit.base.files.yaml_loader import (
    json_as_yaml,
    load_document,
    load_documents,
    load_only_document,
)
from labkit.client.kubeconfig import read_config
from labkit.commands.compose_file import load
from labkit.commands.compose_file.model import ProjectOptions
from labkit.host.engine.core import settings
from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server, config_map

AWKWARD = "\U0001f600 \\ud83d \x7f \x85 \u2028 / \t"
MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n"
PASTED = [
    ('// generated\n{\n  "kind": "ConfigMap"\n}\n', "line 1 is a // comment"),
    (f"```yaml\n{MAP}```\n", "line 1 is a Markdown fence"),
    (f"Save this:\n\n~~~yaml\n{MAP}~~~\n", "line 3 is a Markdown fence"),
    (f"{MAP}```\n", "line 5 is a Markdown fence"),
    (MAP.replace("  ", "\t"), "no tab there"),
    (f"{MAP}\tnamespace: b\n".replace("\n", "\r\n"), "no tab there"),
]


@pytest.fixture(scope="module")
def box(tmp_path_factory):
    folder = tmp_path_factory.mktemp("kubectl")
    with api_server(folder) as kubeconfig, Sandbox(kubeconfig, folder, "files") as sandbox:
        yield sandbox


def compose(folder, text):
    return load(ProjectOptions(folder, {}, ["-"], project_name="shop", stdin=text))


@pytest.mark.parametrize("ensure_ascii", [True, False])
@pytest.mark.parametrize("indent", [None, "\t"])
def test_json_keeps_its_values(tmp_path, ensure_ascii, indent):
    document = {"services": {"web": {"image": "busybox", "environment": {"A": AWKWARD}}}}
    text = "\t" + json.dumps(document, ensure_ascii=ensure_ascii, indent=indent)
    assert load_document(text) == document
    assert load_document(f"[{text}]") == [document]
    assert yaml.safe_load(json_as_yaml(text)) == document
    assert compose(tmp_path, text).services["web"]["environment"] == {"A": AWKWARD}


def test_json_yields_nothing_that_cannot_be_sent():
    assert load_document(r'["\ud83d", "\ude00"]') == ["\ufffd", "\ufffd"]
    assert load_document('{"a": NaN}') == {"a": "NaN"}
    assert load_document(r"{path: C:\udaya}") == {"path": r"C:\udaya"}


def test_a_second_document_is_not_ignored():
    with pytest.raises(yaml.YAMLError, match="found 2"):
        load_only_document('{"a": 1} {"b": 2}')


@pytest.mark.parametrize(
    ("kind", "patch"),
    [
        ("merge", {"data": {"a": AWKWARD}}),
        ("json", [{"op": "add", "path": "/data/a", "value": AWKWARD + "!"}]),
    ],
)
def test_a_patch_may_have_escaped_emoji(box, kind, patch):
    assert box.run(f"patch configmap settings --type {kind}", "-p", json.dumps(patch))[0] == 0
    stored = box.client.get("/api/v1/namespaces/files/configmaps/settings")
    assert stored["data"]["a"] == AWKWARD + "!" * (kind == "json")


@pytest.mark.parametrize(("text", "cause"), PASTED)
def test_every_reader_names_a_fence_or_a_tab(box, tmp_path, text, cause):
    (box.folder / "pasted.yaml").write_text(text)
    for line in ("apply -f pasted.yaml", "patch configmap settings --patch-file pasted.yaml"):
        assert cause in box.run(line)[1].stderr
    (tmp_path / "kubeconfig").write_text(text)
    for read in (
        lambda: read_config(tmp_path / "kubeconfig"),
        lambda: compose(tmp_path, text),
    ):
        with pytest.raises(LabkitError, match=cause):
            read()


def test_a_fence_around_json_is_named():
    with pytest.raises(LabkitError, match="line 1 is a Markdown fence"):
        read_settings(b"```json\n{}\n```\n", "daemon.json")


@pytest.mark.parametrize("text", ["a: |\n  ```\n  ```\nb: [\n", '{\n\t"a": "1"\n\t"b": "2"\n}'])
def test_a_fence_or_a_tab_that_is_allowed_is_not_blamed(text):
    with pytest.raises(yaml.YAMLError) as caught:
        load_documents(text)
    assert ";" not in describe_yaml_error(caught.value, text)


@pytest.mark.parametrize("hosts", ["{db: }", "{db: [~]}", "[~]"])
def test_an_extra_host_without_an_address_is_refused(tmp_path, hosts):
    with pytest.raises(LabkitError, match=r"bad host name '(db=)?'"):
        compose(tmp_path, f"services: {{web: {{image: busybox, extra_hosts: {hosts}}}}}")


def test_kubectl_prints_and_compares_values_as_go_does(box):
    manifest = config_map("a") | {"metadata": {"name": "a", "labels": {"tier": None}}}
    (box.folder / "empty.json").write_text(json.dumps(manifest))
    assert box.run("label --local -f empty.json --list")[1].stdout == "tier=\n"
    assert (
        box.run("wait node/NAME-cordoned --for jsonpath={.spec.unschedulable}=true --timeout 0")[0]
        == 0
    )


def test_null_in_daemon_json_is_the_default(tmp_path):
    (tmp_path / "daemon.json").write_text('{"labels": null, "log-driver": null}')
    assert settings.read_settings(tmp_path / "daemon.json") == settings.Settings()
