"""kubectl's connection flags, impersonation, `auth reconcile` and plugins."""

import json
import re
from dataclasses import replace

import pytest

from labkit.base.errors import CommandError
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.surface import BufferSurface
from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server

pytestmark = pytest.mark.long

RBAC = "rbac.authorization.k8s.io"
SECRET = "s3cretvalue"
OTHER = "https://other.invalid"


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    with api_server(tmp_path_factory.mktemp("api")) as path:
        yield path


@pytest.fixture
def sandbox(kubeconfig, tmp_path):
    with Sandbox(kubeconfig, tmp_path, re.sub("[^a-z0-9]", "", tmp_path.name)) as sandbox:
        yield sandbox


@pytest.fixture
def resolve(tmp_path, lab_paths):
    """Return a function that applies overrides to a kubeconfig with a CA and a certificate."""
    cluster = {"server": "https://main.invalid", "certificate-authority-data": "Y2E="}
    user = {"client-certificate-data": "Y2VydA==", "client-key-data": "a2V5", "token": "stored"}
    config = {
        "current-context": "main",
        "clusters": [
            {"name": "c", "cluster": cluster},
            {"name": "d", "cluster": {"server": OTHER}},
        ],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "main", "context": {"cluster": "c", "user": "u"}}],
    }
    path = tmp_path / "config"
    path.write_text(json.dumps(config))
    return lambda overrides: read_context(
        replace(Selection.from_environment(), paths=lab_paths),
        config=str(path),
        overrides=overrides,
    )


def test_overrides_replace_settings_of_the_kubeconfig(resolve, tmp_path):
    (pem := tmp_path / "file.pem").write_text("pem")
    context = resolve({"server": OTHER})
    assert (context.server, context.authority, context.certificate) == (OTHER, b"ca", b"cert")
    context = resolve({"cluster": "d"})
    assert (context.server, context.authority) == (OTHER, b"")
    context = resolve({"token": SECRET})
    assert (context.token, context.certificate, context.key) == (SECRET, b"", b"")
    context = resolve({"client-certificate": str(pem)})
    assert (context.token, context.certificate, context.key) == ("", b"pem", b"key")
    assert resolve({"certificate-authority": str(pem)}).authority == b"pem"
    assert not resolve({"insecure-skip-tls-verify": True}).verify
    with pytest.raises(CommandError, match='cluster "absent"'):
        resolve({"cluster": "absent"})


def test_no_credential_is_sent_to_a_server_without_tls(resolve):
    plain = {"server": "http://other.invalid"}
    assert resolve(plain).token == ""
    with pytest.raises(CommandError, match="--token is not sent to a server without TLS"):
        resolve({**plain, "token": SECRET})


def test_a_server_needs_no_kubeconfig(sandbox, lab_paths, monkeypatch):
    monkeypatch.delenv("KUBECONFIG", raising=False)
    surface = BufferSurface()
    argv = ["auth", "-s", sandbox.client.context.server, "can-i", "get", "pods"]
    assert (
        main(
            argv,
            surface=surface,
            cwd=sandbox.folder,
            selection=replace(Selection.from_environment(), paths=lab_paths),
        )
        == 0
    ), surface.stderr
    assert (
        read_context(
            replace(Selection.from_environment(), paths=lab_paths),
            overrides={"server": OTHER, "token": SECRET},
        ).token
        == SECRET
    )


@pytest.mark.parametrize("flag", [f"--token {SECRET}", f"--token={SECRET}"])
def test_record_masks_the_token(sandbox, flag):
    _, surface = sandbox.run(f"label --local -f new.json a=b --record {flag} -o yaml")
    assert "<masked>" in surface.stdout
    assert SECRET not in surface.stdout + surface.stderr


def test_groups_are_impersonated(sandbox):
    _, surface = sandbox.run("auth whoami --as ann --as-group dev --as-group ops -v=7")
    assert "[dev ops system:authenticated]" in surface.stdout
    assert "    Impersonate-Group: ops\n" in surface.stderr
    code, surface = sandbox.run("get pods --as-group dev")
    assert (code, "without impersonating a user" in surface.stderr) == (1, True)


def test_a_kubeconfig_that_impersonates_has_only_that_users_rights(sandbox):
    context = sandbox.client.context
    user = {"as": "viewer", "as-uid": "7", "as-user-extra": {"acme.com/project": ["shop"]}}
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": context.server}}],
        "users": [{"name": "u", "user": user}],
    }
    path = sandbox.folder / "viewer"
    path.write_text(json.dumps(config))
    sandbox.run("create configmap keep")
    code, surface = sandbox.run(f"--kubeconfig {path} delete configmap keep")
    assert (code, 'User "viewer" cannot' in surface.stderr) == (1, True)
    _, surface = sandbox.run(f"--kubeconfig {path} auth whoami")
    rows = [" ".join(line.split()) for line in surface.stdout.splitlines()]
    assert {"Username viewer", "UID 7", "Extra: acme.com/project [shop]"} <= set(rows)


def reconcile(sandbox, kind, name, fields, flags="", **metadata):
    """Reconcile one object, and return it with what was printed on stderr."""
    manifest = {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": {"name": name, **metadata}}
    (sandbox.folder / "rbac.json").write_text(json.dumps(manifest | fields))
    _, surface = sandbox.run(f"auth reconcile -f rbac.json {flags}")
    path = f"/apis/{RBAC}/v1/namespaces/{sandbox.name}/{kind.lower()}s/{name}"
    return sandbox.client.get(path), surface.stderr


def rule(resource, *verbs):
    return {"apiGroups": [""], "resources": [resource], "verbs": list(verbs)}


def test_reconcile_adds_only_the_permissions_that_are_not_covered(sandbox):
    def reconciled(*rules, flags="", **metadata):
        role, log = reconcile(sandbox, "Role", "r", {"rules": rules}, flags, **metadata)
        return role["rules"], log

    first = [rule("pods", "*"), rule("secrets", "get")]
    assert "required create" in reconciled(*first)[1]
    assert reconciled(rule("pods", "get", "list")) == (first, "")
    rules, log = reconciled(rule("secrets", "get", "list"))
    assert rules == [*first, rule("secrets", "list")]
    assert "\t\t{Verbs:[list] APIGroups:[] Resources:[secrets] ResourceNames:[] " in log
    least = [rule("pods", "get")]
    protected = {"rbac.authorization.kubernetes.io/autoupdate": "false"}
    assert reconciled(*least, flags="--remove-extra-permissions", annotations=protected)[0] == least
    rules, log = reconciled(*first)
    assert (rules, "opted out" in log) == (least, True)
    assert "rules[0].verbs must be a list" in reconciled({"verbs": "get"})[1]


def test_reconcile_merges_subjects_and_recreates_a_binding_to_another_role(sandbox):
    def reconciled(role, kind, name, flags=""):
        fields = {
            "roleRef": {"kind": "Role", "name": role},
            "subjects": [{"kind": kind, "name": name}],
        }
        binding, _ = reconcile(sandbox, "RoleBinding", "readers", fields, flags)
        return binding["roleRef"]["name"], [subject["name"] for subject in binding["subjects"]]

    for name in ("ann", "bob", "bob"):
        result = reconciled("reader", "User", name)
    assert result == ("reader", ["ann", "bob"])
    assert reconciled("reader", "User", "bob", "--remove-extra-subjects") == ("reader", ["bob"])
    assert reconciled("writer", "Robot", "invalid") == ("reader", ["bob"])
    assert reconciled("writer", "Group", "dev") == ("writer", ["dev"])


def test_plugins_are_listed_and_run_against_the_lab(sandbox, lab_paths, monkeypatch):
    for name in ("kubectl-say", "kubectl-say-hi_there", "kubectl-get"):
        (sandbox.folder / name).write_text(f'#!/bin/sh\necho {name} "$1" $KUBECONFIG; exit 3\n')
        (sandbox.folder / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(sandbox.folder))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    surface = BufferSurface()
    argv = ["say", "hi-there", "a; b"]
    assert (
        main(
            argv,
            surface=surface,
            cwd=sandbox.folder,
            selection=replace(Selection.from_environment(), paths=lab_paths),
        )
        == 3
    )
    assert surface.stdout == f"kubectl-say-hi_there a; b {lab_paths.kubeconfig}\n"
    _, surface = sandbox.run("plugin list --name-only")
    assert surface.stdout.endswith("\nkubectl-get\nkubectl-say\nkubectl-say-hi_there\n")
    assert 'overwrites existing command: "kubectl get"' in surface.stderr


def test_can_i_refuses_a_name_that_it_would_ignore(sandbox, lab_paths):
    surface = BufferSurface()
    argv = ["auth", "-s", sandbox.client.context.server, "can-i", "get", "secret", "bank"]
    assert (
        main(
            argv,
            surface=surface,
            cwd=sandbox.folder,
            selection=replace(Selection.from_environment(), paths=lab_paths),
        )
        == 1
    )
    assert "resource/resourceName" in surface.stderr
