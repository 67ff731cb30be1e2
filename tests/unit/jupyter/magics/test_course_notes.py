"""Lines from course notes, typed as written: `!docker`, `docker-compose` and `minikube`."""

import os
from pathlib import Path

import pytest

from labkit.base.errors import CommandError
from labkit.commands.lab.machine_tools import translate
from labkit.jupyter.magics import other_tools

REPORT = 'lines = !command -v docker && command -v kubectl; echo "$DOCKER_HOST"'


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """A machine with its own clients, but no engine and no cluster."""
    directory = tmp_path / "bin"
    directory.mkdir()
    for name in ("docker", "kubectl"):
        (directory / name).touch(0o755)
    monkeypatch.setenv("PATH", f"{directory}:{os.defpath}")
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "KUBECONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("labkit.client.inherited.DEFAULT_SOCKET", tmp_path / "docker.sock")
    return directory


def test_shell_commands_reach_the_lab_during_their_cell(shell, installed, folders):
    before = os.environ["PATH"]
    shell.run_cell(REPORT).raise_error()
    docker, kubectl, host = shell.user_ns["lines"]
    assert Path(docker).is_relative_to(folders)
    assert Path(kubectl).is_relative_to(folders)
    assert host == f"unix://{folders}/run/docker.sock"
    assert (os.environ["PATH"], os.environ.get("DOCKER_HOST")) == (before, None)


@pytest.mark.parametrize(
    "call", ["system('{}')", "getoutput('{}')", "run_cell_magic('sh', '', '{}')"]
)
def test_a_shell_command_reaches_the_lab_outside_any_cell(
    shell, installed, folders, tmp_path, call
):
    eval("shell." + call.format(f"command -v docker > {tmp_path}/client"))
    assert Path((tmp_path / "client").read_text().strip()).is_relative_to(folders)


def test_an_endless_docker_line_is_bounded_and_may_clean_up_after_an_interrupt(
    shell, installed, tmp_path, capsys
):
    (tmp_path / "docker.sock").touch()
    (installed / "docker").write_text(
        "#!/bin/sh\ntrap 'sleep 0.5; echo stopped; exit' INT\n"
        f"seq 200000; kill -INT {os.getpid()}; while :; do sleep 0.1; done\n"
    )
    result = shell.run_cell("!docker logs -f web\nwent_on = True")
    output = capsys.readouterr().out
    assert isinstance(result.error_in_exec, KeyboardInterrupt)
    assert "stopped" in output
    assert len(output) < 100_000
    assert "went_on" not in shell.user_ns


def test_the_labs_own_socket_in_docker_host_gets_the_labs_client(
    shell, installed, folders, monkeypatch
):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{folders}/run/docker.sock")
    assert Path(shell.getoutput("command -v docker")[0]).is_relative_to(folders / "run")


def test_an_own_engine_is_kept_and_named_once(shell, installed, tmp_path, capsys):
    (tmp_path / "docker.sock").touch()
    for _ in range(2):
        shell.run_cell(REPORT).raise_error()
    assert shell.user_ns["lines"][0] == str(installed / "docker")
    assert shell.user_ns["lines"][2] == ""
    assert capsys.readouterr().err.count("!docker reaches your own engine") == 1


@pytest.mark.parametrize(("owner", "is_own"), [("chapter:10/step", False), ("", True)])
def test_only_a_chapters_script_avoids_an_own_engine(
    shell, installed, tmp_path, monkeypatch, owner, is_own
):
    (tmp_path / "docker.sock").touch()
    monkeypatch.setenv("LABKIT_OWNER", owner)
    shell.run_cell(f"!sh -c 'command -v docker' > {tmp_path}/client").raise_error()
    client = Path((tmp_path / "client").read_text().strip())
    assert client.name == "docker"
    assert (client.parent == installed) == is_own


@pytest.mark.parametrize("line", ["docker-compose up -d", "%docker-compose up -d"])
def test_docker_compose_with_a_hyphen_runs_the_compose_magic(shell, monkeypatch, line):
    lines = []
    monkeypatch.setattr(other_tools, "run_compose", lambda _, text, *a, **k: lines.append(text))
    shell.run_cell(line).raise_error()
    assert lines == ["up -d"]


@pytest.mark.parametrize(
    ("line", "equivalent", "ignored"),
    [
        ("minikube start --driver=docker -n 2", "kube start --nodes 2", ["driver"]),
        ("minikube service web --url", "kube service web --url", []),
        ("minikube image load web:1", "kube load web:1", []),
        ("minikube kubectl -- get pods", "kubectl get pods", []),
        ("docker-machine create -d virtualbox vm1", "nodes add vm1", ["driver"]),
        ("docker-machine env vm1", "env --node vm1", []),
    ],
)
def test_commands_of_other_tools_translate_to_labkit_equivalents(line, equivalent, ignored):
    program, *args = line.split()
    assert translate(program, args) == (equivalent.split(), ignored)


def test_a_line_without_an_equivalent_names_what_to_use():
    with pytest.raises(CommandError, match="no equivalent") as raised:
        translate("minikube", ["tunnel"])
    assert "labkit kube service" in raised.value.hint


def test_an_interrupt_before_a_shell_command_has_started_is_an_interrupt(shell, monkeypatch):
    def interrupted(*_, **__):
        raise KeyboardInterrupt

    monkeypatch.setattr("pexpect.spawn", interrupted)
    with pytest.raises(KeyboardInterrupt):
        shell.system("true")


def test_commands_without_a_percent_sign_run_on_any_line(shell, docker):
    source = "%docker logs it\\'s\ndocker --version\nfor name in 'ab':\n    docker stop {name}"
    shell.run_cell(source).raise_error()
    assert docker.calls == [["logs", "it's"], ["--version"], ["stop", "a"], ["stop", "b"]]


@pytest.mark.parametrize(
    "source",
    [
        'text = """\n%host ls\ndocker ps\n"""',
        "docker = x = 1\ndocker -x\ndocker if x else (\n0)",
        "%%writefile start.sh\ndocker ps",
        "%host echo \\\n  docker ps",
    ],
)
def test_python_and_text_that_look_like_commands_stay(shell, source):
    transformed = shell.transform_cell(source)
    assert "%docker" not in transformed
    assert "'docker'" not in transformed
