"""`%check` in a real kernel names the work that the grader will not see, and nothing else."""

import json
import subprocess
import sys
from contextlib import closing

import pytest

from labkit.client.engine_api import EngineApi
from labkit.client.selection import Selection
from labkit.lessons.checks.report import MIME_TYPE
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


def warnings(kernel):
    outputs = kernel.run("%check", "check").outputs
    report = next(o["data"][MIME_TYPE] for o in outputs if MIME_TYPE in o.get("data", {}))
    return [entry["code"] or entry["reason"] for entry in report.get("unsaved", [])]


def test_commands_outside_the_notebook_are_offered_until_it_has_them(kernel, private_lab):
    kernel.run("%docker network create typo", "task")
    kernel.run("%docker network rm typo", "task")
    kernel.run("%docker network create right\nanswer('n', 1)", "task")
    kernel.run("%docker network create right\nanswer('n', 2)", "task")
    terminal("docker ps")
    assert warnings(kernel) == []

    kernel.run("answer('m', 3)", "task")
    terminal("docker network create --label password=only-in-a-terminal typed")
    offered = [
        "%docker network create right\nanswer('n', 2)",
        "%docker network create --label 'password=…' typed",
    ]
    assert "\n".join(warnings(kernel)) == "\n".join(offered)
    records = "".join(path.read_text() for path in private_lab.home.glob("*/*.json*"))
    assert "only-in-a-terminal" not in records
    shown = kernel.run("%check --add", "check")
    (payload,) = shown.payloads
    *restored, _, typed = payload["text"].splitlines()
    assert "\n".join(restored) == offered[0]
    assert "Your instructor can read all of it" in shown.text
    assert typed == "%docker network create --label password=only-in-a-terminal typed"
    kernel.run(payload["text"], "added")
    assert warnings(kernel) == []


def test_check_and_hint_know_the_exercise_after_cd(kernel):
    kernel.run("%mkdir k8s\n%cd k8s", "task")
    assert warnings(kernel) == []
    assert "no more hints" in kernel.run("%hint", "hint").text


def test_an_object_of_another_program_is_named(kernel, private_lab):
    with closing(EngineApi.of_lab(Selection(private_lab))) as other:
        other.json("POST", "/networks/create", {"Name": "foreign"})
    assert warnings(kernel) == ["network foreign was created between two cells, by no cell"]


@pytest.mark.slow
def test_the_sandbox_image_of_a_first_pod_is_not_reported_as_unsaved_work(kernel):
    kernel.run("%kubectl create deployment first --image busybox -- sleep 1d", "task")
    terminal("kubectl rollout status deployment/first --timeout=120s")
    assert warnings(kernel) == []


def test_kubectl_edit_is_offered_as_a_patch_and_a_corrected_manifest_is_not(kernel):
    kernel.run(MANIFEST.replace("KIND", "leak"), "task")
    kernel.run(MANIFEST.replace("KIND", "leek"), "task")
    assert warnings(kernel) == []
    terminal("kubectl edit configmap menu", KUBE_EDITOR="sed -i s/leek/pea/")
    assert warnings(kernel) == ["%kubectl edit configmap menu"]
    patch = kernel.run("%check --add", "check").payloads[0]["text"]
    kernel.run(MANIFEST.replace("KIND", "leek") + "\n", "task")
    kernel.run(patch, "added")
    assert "soup: pea" in kernel.run("%kubectl get configmap menu -o yaml", "look").text
    assert warnings(kernel) == []
