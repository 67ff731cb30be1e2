"""Ordinary mistakes end in a sentence, and objects cannot send escape codes to the terminal."""

import json
import re

import pytest

from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server

HEAD = "apiVersion: v1\nkind: ConfigMap\n"


@pytest.fixture(scope="module")
def sandbox(tmp_path_factory):
    folder = tmp_path_factory.mktemp("api")
    with api_server(folder) as kubeconfig, Sandbox(kubeconfig, folder, "mistakes") as sandbox:
        yield sandbox


@pytest.mark.parametrize(
    ("manifest", "message"),
    [
        (HEAD + "metadata:\n- name: m\n", "metadata must be a map, not a list"),
        (HEAD + "metadata: m\n", "metadata must be a map, not a string"),
        (HEAD + "metadata: {name: 7}\n", "metadata.name must be a string, not a number"),
        (HEAD + "metadata: {name: m, namespace: no}\n", "metadata.namespace must be a string"),
        (HEAD + "metadata: {name: m, annotations: [a: b]}\n", "annotations must be a map"),
        (HEAD + "metadata: {name: m, labels: a=b}\n", "metadata.labels must be a map"),
        (HEAD + "metadata:\n", "name"),
        (HEAD, "name"),
        (HEAD + "metadata: {name: my app}\n", "my app"),
        (HEAD + "metadata: {name: grüße}\n", "grüße"),
        (HEAD + "metadata: {name: 'settings?x'}\n", "settings?x"),
        (HEAD + "metadata: {name: a/b}\n", "a/b"),
        ("apiVersion: v1\nkind: List\nitems: [a]\n", "an item must be a map"),
        ("apiVersion: v1\nkind: List\nitems: {a: b}\n", "items must be a list"),
        ("apiVersion: [v1]\nkind: Pod\n", "apiVersion must be a string"),
    ],
)
@pytest.mark.parametrize("command", ["apply", "create", "get"])
def test_a_malformed_manifest_is_refused(sandbox, command, manifest, message):
    (sandbox.folder / "m.yaml").write_text(manifest, encoding="utf-8")
    code, surface = sandbox.run(f"{command} -f m.yaml")
    assert code != 0
    assert message in surface.stderr


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("create secret generic s --from-env-file nope.env", "nope.env: no such file"),
        ("create secret docker-registry s --from-file nope.json", "nope.json: no such file"),
        ("create job j --from deployment/web", "unknown object type Deployment"),
        ("patch pod web --patch-file nope.yaml", "nope.yaml: no such file"),
        ("patch pod web -p text --dry-run=client", "must be an object"),
        ("patch pod web --type json -p {} --dry-run=client", "must be a list"),
        ("run p --image i --port http", 'invalid port "http"'),
        ("run p --image i --labels app", "unexpected label spec"),
        ("run p --image i --overrides []", "must be a JSON object"),
        ("expose configmap settings --port 80", "cannot expose a ConfigMap"),
        ("autoscale configmap settings --max 2", "cannot autoscale"),
        ("set image configmap/settings a=b", "does not have a pod template"),
        ("rollout status pod/web", "not supported for pods"),
        ("rollout restart configmap/settings", "not supported for configmaps"),
        ("get pods -o jsonpath={.items[x]}", "invalid array index"),
        ("get pods -o jsonpath={.items[0:1:0]}", "invalid array index"),
        (r"""get pods -o 'jsonpath={"\d"}'""", "invalid string"),
        ("get pods -o jsonpath-file=nope.txt", "nope.txt: no such file"),
        ("get pods -o go-template={{.items", "template"),
        ("get pods -o 'go-template={{index .items 9}}'", "index"),
        ("get pods -o custom-columns=A:.spec.containers[x]", "invalid array index"),
    ],
)
def test_an_invalid_command_line_is_refused_with_a_message(sandbox, line, message):
    code, surface = sandbox.run(line)
    assert code == 1
    assert message in surface.stderr


def test_run_command_sets_the_command(sandbox):
    line = "run p --image i --command --dry-run=client -o jsonpath={.spec.containers[0]} -- a b"
    container = json.loads(sandbox.run(line)[1].stdout)
    assert (container["command"], "args" in container) == (["a", "b"], False)


@pytest.mark.parametrize("token", ["s3cret\nmore", "s3cret…"])
def test_a_token_that_is_invalid_in_a_header_is_refused_and_not_printed(sandbox, tmp_path, token):
    config = json.loads(sandbox.kubeconfig.read_text())
    config["users"][0]["user"]["token"] = token
    (tmp_path / "config").write_text(json.dumps(config))
    code, surface = sandbox.run("get pods", f"--kubeconfig={tmp_path}/config")
    assert (code, "token" in surface.stderr, "s3cret" in surface.stderr) == (1, True, False)


@pytest.fixture(scope="module")
def loud_event(sandbox):
    path = f"/api/v1/namespaces/{sandbox.name}/events"
    pod = sandbox.client.get(f"/api/v1/namespaces/{sandbox.name}/pods/web")["metadata"]
    involved = {"kind": "Pod", **{key: pod[key] for key in ("name", "namespace", "uid")}}
    sandbox.create(path, "loud", involvedObject=involved, message="one \x1b[2J\x07\x9b two")


@pytest.mark.usefixtures("loud_event")
@pytest.mark.parametrize(
    "line", ["get events", "events", "describe pod web", "get events -o custom-columns=M:.message"]
)
def test_control_characters_are_escaped(sandbox, line):
    assert re.search(r"one (\^\[|\\x1b)\[2J\\x07\\x9b two", sandbox.run(line)[1].stdout)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("patch configmap -p 'data: {a: c}'", "no name was specified"),
        ("create job new --image busybox date", "exactly one NAME is required, got 2"),
        ("create clusterrole new --verb GET --non-resource-url /healthz", "invalid verb: 'GET'"),
        ("get pod web -o jsonpath=", "no template given"),
    ],
)
def test_a_command_with_missing_or_extra_arguments_is_refused(sandbox, line, message):
    code, surface = sandbox.run(line)
    assert (code, message in surface.stderr) == (1, True), surface.stderr
