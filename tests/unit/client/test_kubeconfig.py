"""Several kubeconfig files are merged, and a mistake in one is named without its secrets."""

import json
from dataclasses import replace

import pytest

from labkit.base.errors import CommandError
from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_config, read_context
from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.surface import BufferSurface

SECRET = "s3cretvalue"
SERVER = "https://cluster.invalid:6443"


def kubeconfig(cluster=None, user=None, context=None):
    context = {"cluster": "c", "user": "u", **(context or {})}
    return {
        "current-context": "main",
        "clusters": [{"name": "c", "cluster": {"server": SERVER, **(cluster or {})}}],
        "users": [{"name": "u", "user": {"token": SECRET, **(user or {})}}],
        "contexts": [{"name": "main", "context": context}],
    }


@pytest.fixture
def files(tmp_path, monkeypatch):
    first, second = tmp_path / "first", tmp_path / "team" / "second"
    context = {"cluster": "c", "user": "u", "namespace": "shop"}
    contexts = [{"name": "mine", "context": context}]
    first.write_text(json.dumps({"current-context": "mine", "contexts": contexts}))
    second.parent.mkdir()
    config = kubeconfig(user={"tokenFile": "token"})
    config["contexts"].append({"name": "mine", "context": {"namespace": "shadowed"}})
    second.write_text(json.dumps(config))
    (second.parent / "token").write_text("from-file\n")
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/missing:{first}::{second}")
    return first, second


def test_the_first_file_to_define_a_name_wins(files, lab_paths):
    context = read_context(replace(Selection.from_environment(), paths=lab_paths))
    assert (context.server, context.namespace, context.token) == (SERVER, "shop", "from-file")
    assert (
        read_context(
            replace(Selection.from_environment(), paths=lab_paths), context="main"
        ).namespace
        == "default"
    )
    assert (
        read_context(
            replace(Selection.from_environment(), paths=lab_paths), config=str(files[1])
        ).name
        == "main"
    )


def test_config_commands_change_the_file_that_defines_the_entry(files, lab_paths, tmp_path):
    def config(line):
        surface = BufferSurface()
        argv = ["config", *line.split()]
        assert (
            main(
                argv,
                surface=surface,
                cwd=tmp_path,
                selection=replace(Selection.from_environment(), paths=lab_paths),
            )
            == 0
        ), surface.stderr
        return surface.stdout

    first, second = files
    assert sorted(config("get-contexts -o name").split()) == ["main", "mine"]
    config("use-context main")
    config("set-context --current --namespace web")
    config("rename-context main renamed")
    config("set-cluster new --server https://new.invalid")
    context = read_context(replace(Selection.from_environment(), paths=lab_paths))
    assert (context.name, context.namespace) == ("renamed", "web")
    assert [entry["name"] for entry in read_config(first)["contexts"]] == ["mine"]
    assert [entry["name"] for entry in read_config(first)["clusters"]] == ["new"]
    assert SECRET not in first.read_text()
    config("delete-user u")
    assert read_config(second)["users"] == []


@pytest.mark.parametrize(
    ("config", "message"),
    [
        (kubeconfig(user={"token": f"{SECRET}\nmore"}), "line break"),
        (kubeconfig(user={"token": f"{SECRET}\u2026"}), "not ASCII"),
        (kubeconfig(user={"token": [SECRET]}), r"users\[0\].user.token must be a string"),
        (kubeconfig(user={"tokenFile": "missing.txt"}), "tokenFile .*missing.txt"),
        (kubeconfig(user={"client-certificate": "ann.crt"}), "ann.crt"),
        (kubeconfig(user={"client-key": f"-----BEGIN\n{SECRET}"}), "unable to read client-key"),
        (kubeconfig(user={"client-key-data": f"{SECRET}!"}), "is not base64"),
        (kubeconfig(user={"client-certificate-data": "YWJj"}), "PEM pair"),
        (kubeconfig(cluster={"certificate-authority-data": "YWJj"}), "not a PEM certificate"),
        (kubeconfig(cluster={"certificate-authority-data": "/w=="}), "not a PEM certificate"),
        (kubeconfig(cluster={"insecure-skip-tls-verify": "false"}), "must be true or false"),
        (kubeconfig(cluster={"server": None}), "has no server"),
        (kubeconfig(cluster={"server": "cluster.invalid:6443"}), "has no server"),
        (kubeconfig(cluster={"server": "https://cluster.invalid:port"}), "has no server"),
        (kubeconfig(cluster={"server": "https://a..invalid"}), "has no server"),
        (kubeconfig(context={"cluster": "other"}), 'cluster "other" of context "main"'),
        ({**kubeconfig(), "current-context": "other"}, 'context "other" does not exist'),
        ({**kubeconfig(), "current-context": ""}, "current-context is not set"),
        ({**kubeconfig(), "users": {"name": "u"}}, "users must be a list"),
        ({**kubeconfig(), "contexts": [{}]}, r"contexts\[0\].name is missing"),
        (SECRET, "must be a mapping"),
        (f"token: *{SECRET}", "line 1: found undefined alias"),
        (f"token: !{SECRET}", "line 1: could not determine"),
    ],
)
def test_a_mistake_is_named_without_the_secret(config, message, lab_paths, tmp_path):
    path = tmp_path / "config"
    path.write_text(config if isinstance(config, str) else json.dumps(config))
    with pytest.raises(CommandError, match=message) as raised:
        KubeClient(
            read_context(replace(Selection.from_environment(), paths=lab_paths), config=str(path)),
            selection=Selection.from_environment(),
        )
    assert SECRET not in f"{raised.value} {raised.value.hint}"


def test_a_kubeconfig_that_is_no_file_is_named(lab_paths, tmp_path):
    for path, message in ((tmp_path, "Is a directory"), (tmp_path / "typo", "no such file")):
        with pytest.raises(CommandError, match=message):
            read_context(replace(Selection.from_environment(), paths=lab_paths), config=str(path))


def test_the_default_files_are_not_merged(lab_paths, tmp_path, monkeypatch):
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    lab_paths.kubeconfig.parent.mkdir(parents=True, exist_ok=True)
    lab_paths.kubeconfig.write_text(json.dumps(kubeconfig()))
    personal = kubeconfig(cluster={"server": "https://work.invalid"})
    personal["contexts"][0]["name"] = "work"
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").write_text(json.dumps(personal))
    assert read_context(replace(Selection.from_environment(), paths=lab_paths)).server == SERVER
    assert (
        read_context(replace(Selection.from_environment(), paths=lab_paths), context="work").server
        == "https://work.invalid"
    )
