"""Work in a terminal gets the same points from Hand in as from Check."""

import json
import shutil
import subprocess
import sys
from contextlib import closing

import pytest
import yaml

from labkit.client.shutdown import take_down
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.course.conftest import ROOT, need_images, temporary_lab
from tests.support.learners.messy_student import sitting
from tests.support.learners.terminal_student import STRAY, TerminalStudent
from tests.support.seed import with_copy_seed

pytestmark = pytest.mark.namespaces
NEEDS_CLIENTS = pytest.mark.skipif(
    not (shutil.which("docker") and shutil.which("kubectl")), reason="needs docker and kubectl"
)
SAMPLE = ("02-running-containers", "real")
# With the used home's `proxies`, labkit's client creates the containers, so only one case has them.
WITH_PROXIES = "08-networks"
CASES = [
    pytest.param(
        name,
        clients,
        marks=[NEEDS_CLIENTS] * (clients == "real")
        + [pytest.mark.slow] * ((name, clients) != SAMPLE),
    )
    for name in sorted(path.parent.name for path in ROOT.glob("exercises/*/solution.ipynb"))
    # The answers of a track are files, which no client reads.
    for clients in (["own"] if name.startswith("build-") else ["own", "real"])
]


@pytest.fixture(scope="module")
def own_lab():
    """One home for all cases, which share its images."""
    with temporary_lab() as paths:
        yield paths


@pytest.fixture(autouse=True)
def lesson_labs(monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("name", "clients"), CASES)
def test_a_typed_model_answer_gets_all_points_twice(name, clients, own_lab, tmp_path, monkeypatch):
    if name != WITH_PROXIES:
        monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    need_images(own_lab, ROOT / "exercises" / name)
    copy = copy_course(with_copy_seed(tmp_path / "course")).folder
    path = copy / "exercises" / name / f"{name}.ipynb"
    with closing(TerminalStudent(path, is_real=clients == "real")) as student:
        report = student.solve()
    receipt = student.hand_in()
    print(receipt)
    assert receipt["score"] == report["score"] == report["max"]


HABITS = {
    "piped": "echo piped | docker exec -i box tee -a /log",
    "twice\ntwice": "for n in 1 2; do docker exec box sh -c 'echo twice >> /log'; done",
    "blue": "COLOR=blue docker exec -e COLOR box sh -c 'echo $COLOR >> /log'",
    "first\nsecond": "mkdir sub; cd sub; for word in first second; do echo $word > note;"
    " docker run --rm -v $PWD/note:/note busybox cat /note > copy;"
    " docker exec -i box tee -a /log < copy; done",
    "outside": "echo outside > ../far; docker cp ../far box:/;"
    " docker exec box sh -c 'cat far >>log'",
    "flat": "docker export box | docker import - flat;"
    " docker run --rm flat echo flat | docker exec -i box tee -a /log",
    "left\nright": "SIDE=left docker exec -e SIDE box printenv SIDE | (cd sub; SIDE=right"
    " docker exec -i -e SIDE box sh -c 'cat >> /log; echo $SIDE >> /log')",
    "two lines": "docker exec box sh -c 'cd /\necho two lines >> log'",
}
HABIT_CHECKS = f"""
from labkit.checks import check, expect_equal

@check(title="log")
def log(world):
    words = {" ".join([*HABITS, "keys"]).split()}
    return expect_equal(world.exec("box", ["cat", "/log"]).stdout.split(), words)

@check(title="pruned")
def pruned(world):
    return bool(world.find("box")) and not world.find("stopped")

@check(title="cluster")
def cluster(world):
    return {{"soup": "pea"}} in [value.get("data") for value in world.objects("configmaps")]
"""


@pytest.mark.slow
@NEEDS_CLIENTS
@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
@pytest.mark.parametrize("clients", ["own", "real"])
def test_the_habits_of_a_shell_are_repeated_or_named(clients, own_lab, tmp_path):
    folder = tmp_path / "40-habits"
    (folder / "chart/templates").mkdir(parents=True)
    (folder / "chart/Chart.yaml").write_text("{apiVersion: v2, name: menu, version: 1.0.0}")
    (folder / "chart/templates/menu.yaml").write_text(STRAY + "data:\n  soup: {{ .Values.soup }}")
    (folder / "exercise.toml").write_text('images = ["busybox"]')
    (folder / "checks.py").write_text(HABIT_CHECKS)
    cells = {"begin": "%load_ext labkit\n%lab begin 40-habits", "check": "%check"}
    path = folder / "40-habits.ipynb"
    path.write_text(notebook_text([notebook_cell("code", *cell) for cell in cells.items()]))
    with closing(TerminalStudent(path, is_real=clients == "real")) as student:
        student.run(student.notebook.cells[0].id)
        student.type("docker run -d --init --name box -e PASSWORD=hunter2 busybox sleep 1d")
        for script in HABITS.values():
            student.type(script)
        student.type("docker exec -it box sh", b"echo keys >> /log\rexit\r")
        student.type("docker run --init --name stopped busybox sh -c 'echo up: 1; sleep 1d'", b"\3")
        student.type("docker container prune", b"y\r")
        student.type("head -c 2000000 /dev/zero | docker exec -i box wc -c")
        student.type("helm install menu ./chart --set soup=leek")
        student.type("KUBE_EDITOR='sed -i s/leek/pea/' kubectl edit configmap stray")
        assert student.check()["score"] == 3
        assert "hunter2" not in path.read_text()
        take_down(student.lab.paths)
        student.kernel.run("print('iptables -A')", "added")
        take_down(student.lab.paths)
        student.type("docker rm -f box")  # cleaning up after Check costs nothing
    receipt = student.hand_in()
    assert (receipt["score"], receipt["replayed"]) == (3, "transcript"), str(receipt)
    [gap] = [text for text in receipt["omissions"] if "cannot be repeated" in text]
    assert gap.startswith("`docker exec -i box wc -c`")


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_messy_student_gets_from_hand_in_what_check_gave(own_lab, tmp_path):
    marks = sitting(range(8), tmp_path)
    assert list(marks.values()) == [(1, 1)] * 8


@pytest.mark.slow
def test_plain_papermill_takes_exports_from_another_cluster(own_lab, tmp_path):
    folder = tmp_path / "40-exports"
    folder.mkdir()
    (folder / "exercise.toml").write_text("images = []")
    (folder / "checks.py").write_text(HABIT_CHECKS)
    metadata = {"name": "a", "resourceVersion": "9999", "uid": "0" * 36}
    export = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"v": "new"}}
    (folder / "export").write_text(json.dumps(export))
    cells = {
        "begin": "%load_ext labkit\n%lab begin 40-exports",
        "file": "%kubectl create configmap a\n%kubectl replace -f export",
        "cell": f"%%kubectl replace -f -\n{yaml.safe_dump(export).replace('new', 'newer')}",
    }
    path = folder / "40-exports.ipynb"
    path.write_text(notebook_text([notebook_cell("code", *cell) for cell in cells.items()]))
    argv = [sys.executable, "-m", "papermill", "-k", "python3", path.name, "-"]
    assert subprocess.check_output(argv, cwd=folder, text=True).count("configmap/a replaced") == 2
    assert json.loads((folder / "export").read_text()) == export
