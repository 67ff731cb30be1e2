"""What a real kernel and a terminal record, and what `%check --add` makes of it."""

import json
import subprocess
import sys
from contextlib import closing

import pytest

from labkit.lessons.recording.lesson_transcript import LessonTranscript
from tests.course.conftest import remove_everything
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]

CHECKS = """
from labkit.lessons.checks.checks import check

@check(title="anything")
def anything(world):
    return True
"""
MANIFEST = """%%kubectl apply -f -
apiVersion: v1
kind: ConfigMap
metadata: {name: menu}
data: {soup: KIND}"""


@pytest.fixture
def kernel(private_lab, tmp_path):
    folder = tmp_path / tmp_path.name
    folder.mkdir()
    (folder / "checks.py").write_text(CHECKS)
    (folder / f"{folder.name}.ipynb").write_text(json.dumps({"cells": []}))
    with closing(Kernel(folder)) as running:
        running.run("%load_ext labkit\nfrom labkit import answer", "setup")
        yield running
    remove_everything(private_lab)


def terminal(line, **environment):
    command = ["env", *(f"{name}={value}" for name, value in environment.items())]
    subprocess.run([*command, sys.executable, "-m", "labkit.cli", *line.split()], check=True)


def added(kernel):
    payloads = kernel.run("%check --add", "check").payloads
    return payloads[0]["text"] if payloads else ""


def test_every_step_is_recorded_in_order_and_encrypted(kernel, private_lab, tmp_path):
    kernel.run("%docker network create first\n!labkit docker network rm first", "task")
    terminal("docker network create --label password=only-in-a-terminal typed")
    terminal("docker ps")
    kernel.run("import os, signal; os.kill(os.getpid(), signal.SIGINT)  # in-a-cell", "task")
    entries = LessonTranscript(tmp_path.name, tmp_path, private_lab).entries()
    assert [entry["kind"] for entry in entries[-8:]] == (
        ["cell", "end", "command", "end", "command", "cell", "interrupt", "end"]
    )
    assert [entry["kind"] for entry in entries].count("kernel") == 1
    records = "".join(path.read_text() for path in private_lab.home.glob("*/*.json*"))
    assert "only-in-a-terminal" not in records
    assert "in-a-cell" not in records
    code = added(kernel)
    assert code.splitlines()[1:] == [
        "%docker network create --label password=only-in-a-terminal typed"
    ]
    path = tmp_path / tmp_path.name / f"{tmp_path.name}.ipynb"
    path.write_text(json.dumps({"cells": [{"cell_type": "code", "source": code}]}))
    assert added(kernel) == ""


def test_check_and_hint_know_the_exercise_after_cd(kernel):
    kernel.run("%mkdir k8s\n%cd k8s", "task")
    assert "1 of 1" in kernel.run("%check", "check").text
    assert "no more hints" in kernel.run("%hint", "hint").text


def test_kubectl_edit_is_added_as_a_patch(kernel):
    kernel.run(MANIFEST.replace("KIND", "leek"), "task")
    terminal("kubectl edit configmap menu", KUBE_EDITOR="sed -i s/leek/pea/")
    patch = added(kernel)
    kernel.run(MANIFEST.replace("KIND", "leek") + "\n", "task")
    kernel.run(patch, "added")
    assert "soup: pea" in kernel.run("%kubectl get configmap menu -o yaml", "look").text
