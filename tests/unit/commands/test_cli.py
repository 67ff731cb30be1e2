"""`labkit …` without a daemon: help, refusals, and what can be said while nothing runs."""

from __future__ import annotations

import io
import json
import os
import re
import socket
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import pytest

from labkit import cli
from labkit.base.errors import CommandError, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.privileges import is_administrator
from labkit.client.shutdown import take_down
from labkit.commands.terminal import print_error
from labkit.lessons.copy.open_course import course_folder, open_lab
from tests.support.fake_lab import FakeLab

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def own_lab(short_tmp: Path, monkeypatch: pytest.MonkeyPatch) -> LabPaths:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    return LabPaths.from_environment()


def test_help_groups_the_commands_and_has_one_spelling_for_each_job(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert cli.main([]) == 0
    printed = capsys.readouterr().out
    described, more = printed.split("More:\n")
    names = re.findall(r"(?m)^  (\w+)", described) + re.findall(r"\w+", more.split("\n\n")[0])
    assert sorted(names) == sorted(cli.COMMANDS.keys() - {"rehearse"})
    assert re.search(r"Learn:\n  lab .*\n  handin ", printed)
    assert max(map(len, printed.splitlines())) <= 80


@pytest.mark.parametrize(
    ("topic", "command"),
    [
        ("grade", "grade"),
        ("course publish", "course publish"),
        ("docker run busybox", "docker run"),
        ("host ls", "host"),
        ("help", ""),
    ],
)
def test_help_on_a_command_prints_its_help_and_runs_nothing(
    topic: str, command: str, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("started"))
    assert cli.main([*command.split(), "--help"]) == 0
    expected = capfd.readouterr().out
    assert cli.main(["help", *topic.split()]) == 0
    assert capfd.readouterr().out == expected != ""


@pytest.mark.parametrize(
    ("name", "hint"),
    [
        ("dokcer", "labkit docker"),
        ("hand-in", "labkit handin"),
        ("Status", "labkit status"),
        ("route", "labkit course route"),
        ("leave", "%lab leave (in a notebook)"),
        ("check", "%check (in a notebook)"),
        ("xyzzy", "labkit --help"),
    ],
)
def test_an_unknown_command_gets_a_suggestion(
    name: str, hint: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main([name]) == 1
    assert capsys.readouterr().err == f"labkit: '{name}' is not a labkit command\n  next: {hint}\n"


def test_env_points_docker_at_the_lab(
    capsys: pytest.CaptureFixture[str], own_lab: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("labkit.commands.lab.shell_variables.ensure_daemon", lambda paths: paths)
    assert cli.main(["env"]) == 0
    output = capsys.readouterr().out
    assert f"export DOCKER_HOST=unix://{own_lab.docker_socket}" in output
    assert "DOCKER_BUILDKIT" not in output
    assert "KUBECONFIG" not in output  # or kubectl would miss the user's own cluster
    own_lab.kubeconfig.parent.mkdir(parents=True, exist_ok=True)
    own_lab.kubeconfig.touch()  # as while a cluster runs
    assert cli.main(["env", "--shell", "fish"]) == 0
    assert "set -gx KUBECONFIG" in capsys.readouterr().out


def test_status_says_that_nothing_runs(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["status"]) == 1
    assert "not running" in capsys.readouterr().out
    assert cli.main(["status", "--json"]) == 1
    assert json.loads(capsys.readouterr().out)["running"] is False


def test_down_succeeds_when_nothing_runs(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["down"]) == 0
    assert "was not running" in capsys.readouterr().out


def test_reset_asks_before_it_removes(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    assert cli.main(["reset"]) == 1
    assert "reset --force" in capsys.readouterr().err


def test_reset_never_follows_a_link_out(own_lab: LabPaths, short_tmp: Path) -> None:
    outside = short_tmp / "outside"
    outside.mkdir()
    (outside / "precious").write_text("kept")
    own_lab.prepare()
    (outside / "blobs").mkdir()
    (own_lab.home / "catalog").symlink_to(outside)
    stubborn = own_lab.home / "hosts/default"
    stubborn.mkdir(parents=True)
    (stubborn / "link").symlink_to(outside)
    (stubborn / "inner").mkdir(mode=0o000)
    assert cli.main(["reset", "--force"]) == 0
    assert not own_lab.home.exists()
    assert (outside / "precious").read_text() == "kept"
    assert (outside / "blobs").is_dir()


def test_the_course_folder_is_read_from_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "notebooks").mkdir()
    monkeypatch.setenv("LABKIT_COURSE", str(tmp_path))
    assert course_folder() == tmp_path


def test_a_missing_course_is_an_error_with_a_hint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "notebooks").mkdir()  # somebody else's
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(
        "labkit.records.course.course_directory.__file__", str(tmp_path / "a" / "b" / "c.py")
    )
    with pytest.raises(CommandError) as caught:
        course_folder()
    assert caught.value.hint


def test_the_command_line_starts_without_heavy_imports() -> None:
    """A Python command line pays for its imports before its first line."""
    heavy = ["IPython", "aiohttp", "anywidget", "docker", "matplotlib", "nbformat", "papermill"]
    heavy += ["pyroute2", "requests", "rich", "yaml", "asyncio"]
    code = (
        "import sys; from labkit import cli; cli.main(['--help']); "
        "import labkit.client, labkit.commands.docker; "
        f"print([m for m in {heavy!r} if m in sys.modules], file=sys.stderr)"
    )
    result = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    )
    assert result.stderr.strip() == "[]"


@pytest.mark.parametrize("line", ["docker ru", "docker run --na", "labkit ku", "kubectl ge"])
def test_commands_and_flags_complete_without_http(line: str) -> None:
    code = (
        f"import sys; from labkit import cli; cli.main(['completion', 'next', {line!r}]); "
        "print({'http.client', 'ssl', 'html'} & set(sys.modules), file=sys.stderr)"
    )
    result = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    )
    assert result.stdout.startswith(line.split()[-1])
    assert result.stderr.strip() == "set()"


_EXAMINERS = {
    *("labkit.client.diagnosis.docker_facts", "labkit.client.diagnosis.findings"),
    *("labkit.commands.advice.state", "labkit.commands.compose_file", "yaml"),
}


def modules_after(statements: str, directory: Path) -> set[str]:
    """Run Python in a terminal, where commands give advice, and return what it has imported."""
    listing = directory / "modules"
    code = f"import sys; {statements}; print(*sys.modules, file=open({str(listing)!r}, 'w'))"
    screen, terminal = os.openpty()
    with open(screen, "rb"), open(terminal, "wb"):
        subprocess.run([sys.executable, "-c", code], stdout=terminal, stderr=terminal, check=True)
    return set(listing.read_text().split())


@pytest.mark.parametrize("line", ["ps", "volume ls"])
def test_a_docker_line_that_needs_no_remark_imports_no_examination(
    line: str, short_tmp: Path
) -> None:
    web = {"Id": "1", "Names": ["/web"], "Image": "web", "Created": 0, "State": "running"}
    engine = FakeLab({"/containers/json": [web], "/volumes": {"Volumes": []}})
    with engine.serving(short_tmp / "engine.sock") as address:
        argv = ["docker", "-H", address, *line.split()]
        modules = modules_after(f"from labkit import cli; assert not cli.main({argv})", short_tmp)
    assert "labkit.commands.advice.docker" in modules
    assert not modules & _EXAMINERS


def test_a_kubectl_line_that_needs_no_remark_imports_no_other_command(tmp_path: Path) -> None:
    modules = modules_after(
        "from labkit.client.selection import Selection; "
        "from labkit.commands.kubectl.suggestions import advise_on_kubectl; "
        "advise_on_kubectl('', ('-n', 'shop', 'get', 'pods'), '', str, "
        "Selection.from_environment(), has_failed=False)",
        tmp_path,
    )
    commands = [name for name in modules if name.startswith("labkit.commands.kubectl.cmd.")]
    assert commands == ["labkit.commands.kubectl.cmd.get"]
    assert not modules & _EXAMINERS


def test_recording_a_line_loads_no_notebook_and_no_course(tmp_path: Path) -> None:
    modules = modules_after("import labkit.lessons.recording.lesson_transcript", tmp_path)
    assert not modules & {"labkit.records.course.notebook_file", "labkit.client.trash", "tomllib"}


def test_examining_a_container_does_not_load_compose_files(tmp_path: Path) -> None:
    modules = modules_after("import labkit.commands.advice.state", tmp_path)
    assert not modules & {"labkit.commands.compose_file", "yaml"}


def test_modules_in_the_working_directory_are_not_imported(
    tmp_path: Path, own_lab: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A checkout without its built core, or a trap, in the working folder is no daemon."""
    trap = tmp_path / "labkit"
    trap.mkdir()
    (trap / "__init__.py").write_text("raise SystemExit('imported from the working folder')")
    monkeypatch.chdir(tmp_path)
    from labkit.client import ensure_daemon, is_daemon_running

    try:
        ensure_daemon(own_lab, wait_s=60.0, options=["--mode", "hollow"])
        assert is_daemon_running(own_lab)
    finally:
        take_down(own_lab)


def test_docker_works_where_the_working_folder_is_gone(own_lab: LabPaths, tmp_path: Path) -> None:
    (tmp_path / "gone").mkdir()
    labkit = Path(sys.executable).with_name("labkit")
    line = f"cd {tmp_path}/gone && rmdir ../gone && exec {labkit} docker --version"
    try:
        result = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=False)
        assert (result.returncode, result.stderr) == (0, "")
    finally:
        take_down(own_lab)


def test_a_registry_for_other_machines_keeps_its_images_in_the_labs_home(
    own_lab: LabPaths,
) -> None:
    labkit = Path(sys.executable).with_name("labkit")
    args = [labkit, "images", "serve", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(args, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            address = server.stdout.readline().removeprefix("listening on ").strip()
            with urllib.request.urlopen(f"http://{address}/v2/_catalog", timeout=60) as answer:
                assert json.load(answer) == {"repositories": []}
        finally:
            server.terminate()
        assert server.wait(10) == 0
    assert (own_lab.home / "registry").is_dir()


def test_a_daemon_that_cannot_serve_says_why(own_lab: LabPaths) -> None:
    from labkit.client.daemon_log import last_error

    own_lab.prepare()
    own_lab.daemon_log.write_text(
        "2026-11-21 02:51:10,534 INFO labkit.daemon: serving\n"
        "2026-11-21 02:51:10,534 ERROR labkit.daemon: cannot serve: no core\n    detail\n"
    )
    assert last_error(own_lab) == "cannot serve: no core"


def test_a_lab_that_ends_after_it_has_listened_says_why(
    own_lab: LabPaths, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    own_lab.prepare()
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_, **__: own_lab)
    own_lab.daemon_log.write_text(
        "2026-11-21 02:51:10,534 ERROR labkit.daemon: cannot serve: cannot run in mode rootful\n"
    )
    with socket.create_server(str(own_lab.lab_socket), family=socket.AF_UNIX) as listening:
        listening.listen()
        hangs_up = threading.Thread(target=lambda: listening.accept()[0].close())
        hangs_up.start()
        assert cli.main(["up"]) == 1
        hangs_up.join(60)
    stderr = capsys.readouterr().err
    assert "the lab did not start: cannot run in mode rootful" in stderr
    assert "labkit doctor" in stderr


@pytest.mark.skipif(not is_administrator(), reason="needs root with CAP_SYS_ADMIN")
def test_root_asking_for_rootless_mode_gets_an_explanation(
    own_lab: LabPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main(["up", "--mode", "rootless"]) == 1
    assert "it is for ordinary users, and you are root" in capsys.readouterr().err


def test_jupyterlab_binds_to_127_0_0_1_unless_an_ip_is_given(
    tmp_path: Path, own_lab: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Browsers send it to every port of the host name that it was set for."""
    (tmp_path / "notebooks").mkdir()
    monkeypatch.setenv("LABKIT_COURSE", str(tmp_path))
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda paths: paths)
    became = []
    monkeypatch.setattr("os.execve", lambda program, args, env: became.append(args))
    open_lab(own_lab, [])
    assert "--ServerApp.ip=127.0.0.1" in became[0]
    assert any("shell_command" in arg for arg in became[0])  # a login shell would reset PATH
    for args in (["--ip=10.0.0.7"], ["--ServerApp.ip=10.0.0.7"], ["--ip", "10.0.0.7"]):
        open_lab(own_lab, args)  # Jupyter takes the address but once
        assert "--ServerApp.ip=127.0.0.1" not in became.pop()
    open_lab(own_lab, ["--LabApp.default_url=/lab"])
    assert [arg for arg in became.pop() if "default_url" in arg] == ["--LabApp.default_url=/lab"]


@pytest.mark.parametrize(
    "line",
    [
        *("docker ps --help", "docker context ls", "compose up --help", "swarm --help"),
        *(f"{name} --help" for name in cli.COMMANDS),
    ],
)
def test_commands_that_need_no_engine_start_none(
    line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("started"))
    assert cli.main(line.split()) == 0


@pytest.mark.parametrize(
    "line",
    [
        *("up extra", "up --mode no", "up --publish-on here", "down now", "status --nosuch"),
        *("env --shell zsh", "env --node", "view", "course copy", "course other", "grade"),
        *("grade x", "grade x --submissions y", "grade x --submissions y --out z --jobs many"),
    ],
)
def test_a_usage_error_exits_2_and_starts_nothing(
    line: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("started"))
    assert cli.main(line.split()) == 2
    assert "labkit" in capsys.readouterr().err.splitlines()[-1]  # what to type next


def test_advice_for_a_magic_is_shown_as_a_command_in_a_terminal(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert (
        print_error(Unavailable("no leader", hint="%lab raft shows who is up"), "labkit chaos") == 1
    )
    assert print_error(Unavailable("no page", hint="%lab open web"), "labkit") == 1  # a magic only
    stderr = capsys.readouterr().err
    assert stderr == (
        "labkit chaos: no leader\n  next: labkit raft shows who is up\n"
        "labkit: no page\n  next: %lab open web\n"
    )
