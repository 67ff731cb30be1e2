"""The grader's handle on a lab, with a scripted sandbox (docs/grading.md and docs/security.md)."""

import json
import os
import socket
import sys
import sysconfig
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

import labkit
from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.grading.sandbox import cgroups
from labkit.grading.sandbox import lab as lab_module
from labkit.grading.sandbox.lab import LabFactory, refuse_without_namespaces
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Attachment
from tests.lab.grading import tiny
from tests.support.fake_lab import FakeLab, Response

STARTING = {"ready": False, "daemon": None}


class ScriptedSandbox:
    """A zygote that starts nothing. The replies of its sandbox are queued before the requests."""

    pid = None

    def __init__(self, stack):
        self.stack, self.child, self.session = stack, Mock(), Mock(cancelled=lambda: False)

    def sandbox(self, plan, *, log, cancelled):
        os.write(log, b"the daemon's last words\n")
        pair = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        control, self.socket = map(self.stack.enter_context, pair)
        self.socket.setblocking(False)
        self.plan = plan
        return self.child, control, self.session

    def reply(self, *replies, descriptors=()):
        for reply in replies:
            socket.send_fds(self.socket, [json.dumps(reply).encode()], descriptors)


@pytest.fixture
def sandbox():
    with ExitStack() as stack:
        yield ScriptedSandbox(stack)


@pytest.fixture
def exercise(tmp_path):
    return replace(Exercise.load(tiny.write_exercise(tmp_path)), lab=True)


@pytest.fixture
def factory(tmp_path, monkeypatch, sandbox):
    (tmp_path / "work").mkdir()
    monkeypatch.setattr(cgroups, "_ROOT", tmp_path / "no-cgroups")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "work"))
    with closing(
        LabFactory(sandbox, Selection.from_environment(), images=tmp_path / "images")
    ) as labs:
        yield labs
    assert list((tmp_path / "work").iterdir()) == []


@pytest.fixture
def lab(factory, exercise):
    with closing(factory.open(exercise)) as opened:
        yield opened


@pytest.fixture
def daemon(lab, sandbox, short_tmp):
    """Yield the daemon of a lab that has become ready. It serves both APIs."""
    engine = FakeLab()
    with engine.serving(short_tmp / "docker.sock"):
        pinned = os.open(short_tmp / "docker.sock", os.O_PATH)
        sandbox.reply(STARTING)
        sandbox.reply({"ready": True}, descriptors=[pinned, pinned])
        os.close(pinned)
        lab.wait_ready()
        yield engine


def bound(plan):
    """Return whether each of the host's paths in a sandbox is read-only."""
    return {Path(source): is_read_only for source, _, is_read_only in plan.binds}


def test_a_submission_sees_programs_and_images_read_only_and_no_exercise(lab, sandbox, tmp_path):
    binds, package = bound(sandbox.plan), Path(labkit.__file__).resolve().parent
    assert all(binds.values())
    for path in (package, Path(sysconfig.get_path("purelib")).resolve(), tmp_path / "images"):
        assert any(path.is_relative_to(source) for source in binds)
    for path in (package.parent / "exercises", tmp_path / tiny.NAME, Path("/var/lib/dpkg")):
        assert not any(path.is_relative_to(source) for source in binds)
    assert "/bin" in [*(name for _, name in sandbox.plan.links), *map(str, binds)]
    assert sandbox.plan.writable_images == ""


def test_only_package_directories_of_the_import_path_are_exposed(
    factory, exercise, sandbox, tmp_path, monkeypatch
):
    packages, project = tmp_path / "user/site-packages", tmp_path / "project"
    for directory in (packages, project):
        directory.mkdir(parents=True)
    monkeypatch.setattr(sys, "path", [*sys.path, str(packages), str(project)])
    factory.open(exercise)
    assert bound(sandbox.plan).keys() & {packages, project} == {packages}


def test_the_lab_that_prepares_images_can_write_the_store(factory, exercise, sandbox, tmp_path):
    factory.open(exercise, prepare_images=True)
    assert sandbox.plan.writable_images == str(tmp_path / "images")
    assert (Path("/var/lib/dpkg") in bound(sandbox.plan)) == os.path.isdir("/var/lib/dpkg")
    assert (tmp_path / "images").stat().st_uid == (factory.id_base or os.geteuid())


def test_upstream_programs_are_exposed_to_an_exercise_that_needs_them(
    factory, exercise, sandbox, monkeypatch
):
    monkeypatch.setattr(lab_module, "installed_programs", lambda: {"etcd": "/tools/etcd"})
    factory.open(replace(exercise, needs=("upstream-kubernetes",)))
    assert bound(sandbox.plan)[Path("/tools/etcd")]


def test_without_cgroups_processes_and_memory_have_rlimits(lab, sandbox):
    assert sandbox.plan.shell_limits["nproc"] == 64
    assert sandbox.plan.shell_limits["as"] >= 256 << 20


def test_the_graders_time_zone_is_passed_on(factory, exercise, sandbox, monkeypatch):
    monkeypatch.setenv("TZ", "Europe/Vienna")
    factory.open(exercise)
    assert sandbox.plan.shell_env["TZ"] == "Europe/Vienna"


def test_a_students_files_are_staged_and_nothing_remains_of_a_closed_lab(
    factory, exercise, sandbox, tmp_path
):
    lab = factory.open(exercise, attachments=[Attachment("app/run", b"id", is_executable=True)])
    script = Path(sandbox.plan.work, "app/run")
    assert script.read_bytes() == b"id"
    assert os.access(script, os.X_OK)
    assert lab.close() == []
    assert [path.name for path in tmp_path.glob("work/*/*")] == ["lock"]
    assert sandbox.socket.recv(1) == b""
    assert sandbox.child.kill.called
    assert sandbox.session.close.called


@pytest.mark.parametrize(("exit_code", "timeout_s"), [(1, 60), (None, -1)])
def test_a_daemon_that_does_not_start_is_reported_with_its_log(lab, sandbox, exit_code, timeout_s):
    sandbox.reply({"ready": False, "daemon": exit_code})
    with pytest.raises(Unavailable, match="did not start: the daemon's last words"):
        lab.wait_ready(timeout_s)
    with pytest.raises(Unavailable, match="not running"):
        lab.clients()


def test_a_sandbox_that_is_gone_counts_as_killed(lab, sandbox):
    sandbox.socket.shutdown(socket.SHUT_WR)
    assert (lab.state()["daemon"], lab.state()["shell"]) == (-9, -9)


def test_checks_read_the_pinned_daemon_and_the_recorded_answers(lab, sandbox, daemon, short_tmp):
    (short_tmp / "docker.sock").rename(short_tmp / "elsewhere")
    daemon.on("GET", "/images/json", ["busybox"])
    sandbox.reply({"text": '{"sum": 8}'})
    world = lab.world(seed=3)
    assert (world.images(), world.answers, world.seed) == (["busybox"], {"sum": 8}, 3)


@pytest.mark.parametrize(
    ("response", "error"),
    [
        (Response(lines=[{"status": "Pulling"}]), ""),
        (Response(lines=[{"status": "Pulling"}, {"error": "no space"}]), "no space"),
        (Response(404, {"message": "pull access denied"}), "pull access denied"),
    ],
)
def test_a_pull_returns_the_engines_error(lab, daemon, response, error):
    daemon.on("POST", "/images/create", response)
    assert lab.pull("busybox:1", deadline_s=60) == error
    assert daemon.requests[-1].params == {"fromImage": ["busybox"], "tag": ["1"]}


def test_an_archive_is_loaded(lab, daemon):
    daemon.on("POST", "/images/load", Response(lines=[{"stream": "Loaded image: app:1"}]))
    assert lab.load(iter([b"ta", b"r"]), LabPaths.from_environment())
    assert daemon.requests[-1].body == b"tar"
    daemon.on("POST", "/images/load", Response(lines=[{"error": "unexpected EOF"}]))
    assert not lab.load(iter([b"ta"]), LabPaths.from_environment())


def test_closing_a_lab_releases_its_pinned_sockets(lab, daemon, short_tmp):
    lab.close()
    opened = [os.path.realpath(f"/proc/self/fd/{name}") for name in os.listdir("/proc/self/fd")]
    assert str(short_tmp / "docker.sock") not in opened


def test_a_shutdown_waits_for_the_daemon_to_exit(lab, sandbox, daemon):
    daemon.on("POST", "/v1/shutdown", {})
    sandbox.reply({"daemon": None}, {"daemon": 0})
    lab.shut_down()
    assert daemon.requests[-1].json == {"stop_containers": True}
    requests = [json.loads(sandbox.socket.recv(100))["op"] for _ in range(4)]
    assert requests == ["pin", "pin", "state", "state"]
    sandbox.reply({"daemon": None})
    with pytest.raises(SystemFailure, match="did not exit"):
        lab.shut_down(timeout_s=-1)


@pytest.mark.parametrize(("ids", "expected"), [(1 << 32, True), (65536, False)])
def test_root_maps_a_range_of_ids_unless_it_is_in_a_user_namespace(
    factory, sandbox, tmp_path, monkeypatch, ids, expected
):
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: 0)
        patch.setattr(os, "chown", lambda *_: None)
        patch.setattr(Path, "read_text", lambda _: f"0 0 {ids}\n")
        with closing(
            LabFactory(sandbox, Selection.from_environment(), images=tmp_path / "images")
        ) as other:
            assert other.has_user_ids == expected


@pytest.mark.parametrize(
    ("maximum", "mode", "message"),
    [("0", "rootless", "allows no user namespaces"), ("100", "hollow", "the sandbox needs")],
)
@pytest.mark.parametrize("uid", [0, 1000])
def test_nothing_is_graded_without_user_namespaces(monkeypatch, maximum, mode, message, uid):
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: uid)
        patch.setattr(Path, "read_text", lambda _: maximum)
        patch.setattr(lab_module, "probe", lambda: Mock(mode=mode, reasons=[Mock()]))
        with pytest.raises(SystemFailure, match=message):
            refuse_without_namespaces()
