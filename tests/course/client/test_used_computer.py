"""Lessons ignore the engine and the cluster of the shell and the home, unless they are told to."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from labkit.client import ensure_daemon
from labkit.client.shutdown import take_down
from labkit.records.course.editions import read_handouts
from tests.course.conftest import ROOT
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.release, pytest.mark.namespaces, pytest.mark.usefixtures("lab")]
BEGIN = "%load_ext labkit\n%lab begin 98-test"
OTHER_CLIENTS = """
import docker, kubernetes
kubernetes.config.load_kube_config()
print(kubernetes.client.CoreV1Api().read_namespaced_config_map("menu", "default").kind)
print(docker.from_env().volumes.get("notes").name)
"""


@pytest.fixture
def open_exercise(used_home, tmp_path):
    folder = tmp_path / "98-test"
    folder.mkdir()
    (folder / "exercise.toml").touch()
    home = {"HOME": str(used_home.directory)}
    return lambda **variables: closing(Kernel(folder, os.environ | home | variables))


def test_every_client_reaches_the_lab_until_a_cell_chooses(open_exercise, used_home):
    host, config = f"tcp://{used_home.address}", used_home.directory / ".docker/config.json"
    before = config.read_text()
    with open_exercise(DOCKER_HOST=host, DOCKER_CONTEXT="office", DOCKER_TLS_VERIFY="1") as kernel:

        def run(source):
            return kernel.run(source, "added").text

        text = run(BEGIN) + run(BEGIN)
        for setting in ("DOCKER_HOST", "KUBECONFIG", "HELM_KUBEAPISERVER", "context office"):
            assert text.count(setting) == 1
        run("%kubectl create configmap menu\n!docker volume create notes")
        assert run(OTHER_CLIENTS).split() == ["ConfigMap", "notes"]
        assert "menu" in run("%env KUBECONFIG=\n!kubectl get configmaps")
        assert used_home.take_requests() == []
        kubeconfig = used_home.variables["KUBECONFIG"]
        for choice, command, undo in (
            (f"%env DOCKER_HOST={host}", "%docker ps", "%env DOCKER_HOST="),
            ("%docker context use office", "!docker ps", "%docker context use default"),
            (f"%env KUBECONFIG={kubeconfig}", "%kubectl get pods", "%env KUBECONFIG="),
        ):
            assert run(f"{choice}\n{command}").count("outside its lab") == 1
            assert used_home.take_requests()
            assert "notes" in run(f"{undo}\n%docker volume ls")
            used_home.take_requests()  # that cell began on the other engine
    assert config.read_text() == before


def test_the_setting_keeps_the_engine_but_not_the_cluster(open_exercise, used_home):
    with open_exercise(LABKIT_LESSON_ENGINE="inherit") as kernel:
        assert "(context office), outside its lab" in kernel.run(BEGIN, "added").text
        assert "kube-system" in kernel.run("%docker ps\n%kubectl get ns", "added").text
    assert used_home.take_requests()


def test_a_choice_above_the_first_cell_stays(open_exercise, used_home):
    with open_exercise() as kernel:
        kernel.run("%env DOCKER_CONTEXT=office", "added")
        assert "(context office), outside its lab" in kernel.run(BEGIN, "added").text


def test_papermill_keeps_a_released_exercise_off_the_cluster_in_any_directory(used_home, tmp_path):
    first_cells = set()
    for handout in read_handouts(ROOT / "exercises"):
        first_cells |= {c.source for c in handout.notebook.cells if c.grade_id == "parameters"}
    assert first_cells
    for source in first_cells:
        with closing(Kernel(tmp_path, os.environ | {"HOME": str(used_home.directory)})) as kernel:
            kernel.run(source, frontend=False)
            shown = kernel.run("%load_ext labkit\n%kubectl get ns", frontend=False)
            assert "kube-system" in shown.text
            assert "kube-system" in kernel.run("!kubectl get ns", frontend=False).text


def test_a_plain_notebook_follows_the_home_except_during_practice(used_home, tmp_path):
    with closing(Kernel(tmp_path)) as kernel:
        kernel.run("%load_ext labkit\n%lab env practice", "added")
        assert "CONTAINER ID" in kernel.run("%docker ps", "added").text
        assert used_home.take_requests() == []
        for command in ("%docker ps", "%kubectl get pods"):
            kernel.run(f"%lab env own\n{command}", "added")
            assert used_home.take_requests()


def test_a_machine_without_containers_keeps_its_engine(lab_paths):
    ensure_daemon(lab_paths, options=["--mode", "hollow"])
    variables = {"LABKIT_HOME": str(lab_paths.home), "LABKIT_RUN": str(lab_paths.run)}
    try:
        command = [sys.executable, "-m", "labkit.cli", "env", "--builtin", "practice"]
        shown = subprocess.check_output(
            command, env=os.environ | variables, stderr=subprocess.STDOUT, text=True
        )
    finally:
        take_down(lab_paths)
    assert "(context office), outside its lab" in shown
    assert "SET_ASIDE_KUBECONFIG" in shown


@pytest.mark.slow
@pytest.mark.id_range
def test_a_drill_and_a_milestone_ignore_their_shell(tmp_path):
    for line, expected in (
        ("drill kubernetes --seed 1", "This drill ignores KUBECONFIG"),
        ("drill check", "Not yet"),
        ("drill stop", "drill"),
        ("project catch-up --dir project 2", "Continue with milestone 2"),
        ("project check --dir project 1", "Milestone 1 is done"),
    ):
        command = [sys.executable, "-m", "labkit.cli", *line.split()]
        result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert expected in result.stdout + result.stderr


@pytest.mark.root
def test_only_the_personal_lab_follows_the_machines_network_settings(open_exercise, used_home):
    if "http_proxy" not in used_home.variables:
        pytest.skip("this machine has a proxy of its own")
    settings = "%docker run --rm busybox sh -c 'cat /etc/resolv.conf; env'"
    request = f"!curl -s http://{used_home.address}/page"
    with closing(Kernel(used_home.directory, os.environ | {"DOCKER_CONTEXT": "default"})) as kernel:
        text = kernel.run(f"%load_ext labkit\n{settings}\n{request}", "added").text
        assert "search " in text
        assert "http_proxy=" in text
        assert used_home.take_requests() == [f"GET http://{used_home.address}/page, at the proxy"]
    with open_exercise() as kernel:
        kernel.run(BEGIN, "added")
        text = kernel.run(f"{settings}\n{request}", "added").text
        assert "nameserver" in text
        assert "search " not in text
        assert "_proxy=" not in text
        assert used_home.take_requests() == ["GET /page HTTP/1.1"]
        assert "the proxy's page" in kernel.run("!curl -s http://far.example", "added").text
