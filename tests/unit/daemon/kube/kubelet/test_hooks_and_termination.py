"""Probes and hooks in a container, and its termination message.

Follows "Container Lifecycle Hooks" and "Determine the Reason for Pod Failure" at kubernetes.io.
"""

from unittest.mock import AsyncMock

import pytest

from labkit.daemon.kube.kubelet import probes
from tests.unit.daemon.kube.kubelet.fake_node import pod

pytestmark = pytest.mark.long


def command(seconds=0, code=0, output=""):
    return {"exec": {"command": [str(seconds), str(code), output]}}


@pytest.mark.parametrize(
    ("probe", "failure"),
    [
        (command(output="fine"), None),
        (command(code=1, output="no such file"), "no such file"),
        (command(2, output="x"), 'command timed out: "2 0 x" timed out after 1s'),
        (command(2) | {"timeoutSeconds": 3}, None),
        ({"exec": {"command": ["missing"]}}, "executable file not found"),
        ({"tcpSocket": {"port": "http"}}, "couldn't find port: http"),
    ],
)
def test_a_probe_fails_on_an_error_or_after_its_timeout(node, probe, failure):
    node.apply(pod(container={"readinessProbe": probe})).run(3)
    assert node.container_status()["ready"] == (failure is None)
    assert [text.endswith(failure) for text in node.messages("Unhealthy")] == [True] * bool(failure)
    assert not node.engine.execs.open_sessions


@pytest.mark.parametrize(
    "probe", [{"exec": {"command": ["missing"]}}, {"tcpSocket": {"port": "a"}}]
)
def test_a_liveness_probe_that_cannot_run_restarts_nothing(node, probe):
    node.apply(pod(container={"livenessProbe": probe})).run(60)
    assert (node.container_status()["ready"], node.container_status()["restartCount"]) == (True, 0)
    assert node.messages("Unhealthy")[0].startswith("Liveness probe errored")


def test_a_probe_runs_in_the_current_attempt(node):
    node.apply(pod(container={"livenessProbe": command()})).run(11).exit(1).run(11)
    assert [reference for reference, _ in node.engine.execs.calls] == [
        container.id for container in node.containers()
    ]


def test_a_redirect_that_is_not_followed_is_a_success_with_a_warning(node, monkeypatch):
    get_http = AsyncMock(return_value=probes.ProbeResponse(302, "moved"))
    monkeypatch.setattr(probes, "get_http", get_http)
    node.apply(pod(container={"readinessProbe": {"httpGet": {"port": 80}}}))
    assert get_http.await_args.args[1:3] == ("10.244.1.2", 80)
    assert node.container_status()["ready"]
    assert node.messages("ProbeWarning") == [
        "Readiness probe warning: Probe terminated redirects, Response body: moved"
    ]


def test_a_container_is_not_ready_while_its_post_start_hook_runs(node):
    node.apply(pod(container={"lifecycle": {"postStart": {"sleep": {"seconds": 5}}}}))
    assert not node.run(3).container_status()["ready"]
    assert node.run(2).container_status()["ready"]


def test_a_failed_post_start_hook_stops_the_container(node):
    node.apply(pod(container={"lifecycle": {"postStart": command(code=1)}}, restartPolicy="Never"))
    assert node.container().stop_timeouts == [30]


@pytest.mark.parametrize(
    ("hook", "stop_timeout", "has_failed"),
    [(command(4), 6, False), (command(code=1), 10, True), (command(60), 2, True)],
)
def test_the_pre_stop_hook_uses_up_the_grace_period_except_for_two_seconds(
    node, hook, stop_timeout, has_failed
):
    container = node.apply(pod(container={"lifecycle": {"preStop": hook}})).container()
    node.delete(grace_s=10).run(10)
    assert container.stop_timeouts == [stop_timeout]
    assert bool(node.messages("FailedPreStopHook")) == has_failed


def test_the_pre_stop_hook_is_skipped_without_a_grace_period(node):
    node.apply(pod(container={"lifecycle": {"preStop": command()}})).delete(grace_s=0)
    assert not node.engine.execs.calls


def test_a_shorter_grace_period_does_not_repeat_the_pre_stop_hook(node):
    container = node.apply(pod(container={"lifecycle": {"preStop": command(20)}})).container()
    node.delete(grace_s=30).delete(grace_s=1).run(20)
    assert (len(node.engine.execs.calls), container.stop_timeouts) == (1, [1])


@pytest.mark.parametrize(
    ("policy", "written", "code", "message"),
    [
        ("File", "done", 0, "done"),
        ("File", "a" + "b" * 4096, 1, "b" * 4096),
        ("File", "", 1, None),
        ("FallbackToLogsOnError", "own", 1, "own"),
        ("FallbackToLogsOnError", "", 0, None),
        ("FallbackToLogsOnError", "", 1, "line\n" * 80),
    ],
    ids=["file", "long file", "empty file", "file before log", "success", "log"],
)
def test_the_termination_message_is_the_end_of_its_file_or_of_the_log(
    node, policy, written, code, message
):
    container = {"terminationMessagePolicy": policy, "terminationMessagePath": "/why"}
    node.apply(pod(container=container, restartPolicy="Never")).container().log = "line\n" * 100
    assert node.file("/why").stat().st_mode & 0o777 == 0o666
    node.file("/why").write_text(written)
    assert node.exit(code).container_status()["state"]["terminated"].get("message") == message


def test_a_link_in_a_volume_named_etc_does_not_redirect_the_termination_log(node, tmp_path):
    outside = tmp_path / "outside"
    outside.write_text("private")
    outside.chmod(0o600)
    container = {"volumeMounts": [{"name": "etc", "mountPath": "/v"}]}
    node.apply(pod(container=container, volumes=[{"name": "etc", "emptyDir": {}}]))
    (node.file("/v") / "c.1").symlink_to(outside)
    assert node.exit(1).container_status()["restartCount"] == 1
    assert (outside.read_text(), outside.stat().st_mode & 0o777) == ("private", 0o600)
    assert [path.name for path in node.file("/v").iterdir()] == ["c.1"]
