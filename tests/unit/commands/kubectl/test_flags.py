"""Flags of kubectl that change what is requested or printed."""

import json
import socket

import pytest

from labkit.client.kube import KubeClient
from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def sandbox(tmp_path_factory):
    folder = tmp_path_factory.mktemp("flags")
    with api_server(folder) as kubeconfig, Sandbox(kubeconfig, folder, "flags") as sandbox:
        yield sandbox


@pytest.mark.parametrize(
    "line",
    [
        "scale deployment --replicas 2",
        "label configmaps tier=db",
        "annotate configmaps note=a",
        "set image deployment web=alpine",
        "wait configmaps --for create",
    ],
)
def test_a_type_alone_selects_nothing_without_all(sandbox, line):
    before = sandbox.snapshot()
    code, surface = sandbox.run(line)
    assert code == 1
    assert "no name was specified" in surface.stderr
    assert sandbox.snapshot() == before
    assert sandbox.run(line, "--all")[0] == 0


def test_events_and_version_support_output_formats(sandbox):
    event = {"involvedObject": {"kind": "Pod", "name": "web"}, "type": "Normal", "message": "hi"}
    event["involvedObject"]["namespace"] = "flags"
    sandbox.create("/api/v1/namespaces/flags/events", "greeting", **event)
    assert sandbox.run("events -o jsonpath={.items[0].message}")[1].stdout == "hi"
    assert json.loads(sandbox.run("version -o json")[1].stdout)["serverVersion"]["major"] == "1"


def test_show_events_false_omits_events_from_describe(sandbox):
    assert "Events:" in sandbox.run("describe pod web")[1].stdout
    text = sandbox.run("describe pod web --show-events=false")[1].stdout
    assert text.startswith("Name:")
    assert "Events:" not in text


def test_chunk_size_pages_a_list(sandbox, monkeypatch):
    get, limits = KubeClient.get, []

    def recording_get(self, path, **query):
        limits.append(query.get("limit"))
        return get(self, path, **query)

    expected = sandbox.run("get nodes --no-headers")[1].stdout.split()[0]
    monkeypatch.setattr(KubeClient, "get", recording_get)
    lines = sandbox.run("get nodes --no-headers --chunk-size 1")[1].stdout.splitlines()
    assert (len(lines), lines[0].split()[0], limits.count(1)) == (2, expected, 2)


def test_logs_refuses_to_follow_more_streams_than_max_log_requests(sandbox):
    containers = [{"name": name, "image": "busybox"} for name in ("a", "b")]
    sandbox.create("/api/v1/namespaces/flags/pods", "pair", spec={"containers": containers})
    surface = sandbox.run("logs -f pair --all-containers --max-log-requests 1")[1]
    assert "attempting to follow 2 log streams" in surface.stderr


def test_request_timeout_is_validated_and_applied(sandbox, tmp_path):
    assert "Invalid timeout value" in sandbox.run("get pods --request-timeout soon")[1].stderr
    config = json.loads(sandbox.kubeconfig.read_text())
    with socket.create_server(("127.0.0.1", 0)) as silent:
        config["clusters"][0]["cluster"]["server"] = f"http://127.0.0.1:{silent.getsockname()[1]}"
        (tmp_path / "config").write_text(json.dumps(config))
        line = f"version --kubeconfig {tmp_path / 'config'} --request-timeout 10ms"
        assert "timed out" in sandbox.run(line)[1].stderr


@pytest.mark.parametrize(
    ("line", "output"),
    [
        ("-f new.json apply --dry-run=client", "configmap/new created"),
        ("-o name get pod web", "pod/web\n"),
        ("-oname --dry-run=client create secret generic s", "secret/s\n"),
        ("replace --force --grace-period=0 -f changed.json", "configmap/settings replaced"),
    ],
)
def test_lines_from_other_courses_work(sandbox, line, output):
    code, surface = sandbox.run(line)
    assert code == 0
    assert surface.stdout.startswith(output)


def test_only_a_flag_that_the_real_kubectl_has_points_to_it(sandbox):
    for line in ("get pods --server-print=false", "events -w"):
        assert "labkit tools install kubectl" in sandbox.run(line)[1].hints[0]
    assert not sandbox.run("get pods --wacth")[1].hints


def test_undo_restores_annotations_of_the_template_and_the_change_cause(sandbox):
    sandbox.run("set image deployment/web web=old")
    sandbox.run("rollout restart deployment/web")
    sandbox.run("annotate deployment web kubernetes.io/change-cause=restart")
    undo = "rollout undo deployment/web --to-revision 7"
    assert "rolled back" in sandbox.run(undo)[1].stdout
    text = sandbox.run("get deployment web -o yaml")[1].stdout
    assert "restartedAt" not in text
    assert "change-cause" not in text
    assert "skipped rollback" in sandbox.run(undo)[1].stdout


@pytest.mark.parametrize("kind", ["pods", "nodes"])
def test_top_says_that_nothing_was_measured(sandbox, kind):
    code, surface = sandbox.run(f"top {kind}")
    assert (code, surface.stderr) == (1, "error: metrics not available yet\n")
