"""Whatever kind of lab a command is in, it never reaches the user's own engine or cluster.

KUBECONFIG, ~/.kube/config, DOCKER_HOST and the current Docker context all lead to the listener of
`used_home`, whose plugin fails each test after which the listener has had a request.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

import nbclient
import nbformat
import pytest

from labkit.client.selection import Selection
from labkit.grading.sandbox.factory import open_factory
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.learner_copy import copy_course
from tests.course.conftest import ROOT, temporary_lab
from tests.support.learners.kernel import Kernel
from tests.support.plugins.used_home import CONTEXT
from tests.support.seed import with_copy_seed

pytestmark = pytest.mark.namespaces

# labkit's magics, a shell's commands, and libraries that know nothing of labkit.
CELL = """\
%docker volume create notes
%kubectl create configmap menu
!docker volume inspect --format 'shell: {{{{.Name}}}}' notes
!kubectl get configmap menu -o 'jsonpath=shell: {{.metadata.name}}'
import os, docker, kubernetes
configs = kubernetes.client.CoreV1Api(kubernetes.config.new_client_from_config(os.environ["KUBECONFIG"]))
print("library:", configs.read_namespaced_config_map("menu", "default").metadata.name)
print("library:", docker.from_env().volumes.get("notes").name)
print("home:", os.environ["LABKIT_HOME"])
"""  # noqa: E501
SCRIPT = """
docker volume create notes
kubectl create configmap menu
docker volume inspect --format 'shell: {{.Name}}' notes
kubectl get configmap menu -o 'jsonpath=shell: {.metadata.name}'
"""


@pytest.fixture
def own(used_home, monkeypatch):
    """The user's lab, in a process whose settings all lead to the listener."""
    with temporary_lab() as paths, monkeypatch.context() as patch:
        patch.setenv("HOME", str(used_home.directory))
        patch.setenv("DOCKER_HOST", f"tcp://{used_home.address}")
        patch.setenv("DOCKER_CONTEXT", CONTEXT)
        patch.setenv("PATH", f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}")
        patch.setenv("LABKIT_LESSON_LABS", "on")
        patch.delenv("LABKIT_ANSWERS", raising=False)
        yield paths


@pytest.fixture
def course(own, tmp_path):
    return copy_course(with_copy_seed(tmp_path / "course")).folder


def shell(script, directory):
    process = subprocess.run(
        ["sh", "-ec", script], cwd=directory, input="", capture_output=True, text=True, check=False
    )
    assert process.returncode == 0, process.stdout + process.stderr
    return process.stdout


def assert_shell_worked(output):
    assert "shell: notes" in output
    assert "shell: menu" in output


def home_of(output):
    """Assert that all of CELL has worked, and return the home of its lab."""
    assert_shell_worked(output)
    assert "library: menu\nlibrary: notes\n" in output
    return Path(output.partition("home: ")[2].splitlines()[0])


def run_in_kernel(directory, *opening):
    """Run the `opening` cells, each a source and an ID, and then CELL. Return the lab's home."""
    with closing(Kernel(directory)) as kernel:
        for source, cell_id in opening:
            assert not (shown := kernel.run(source, cell_id)).errors, shown.text
        return home_of(kernel.run(CELL, "added").text)


def test_outside_any_lab_the_settings_lead_to_the_listener(own, used_home, tmp_path):
    for command in ("docker ps", "kubectl get pods"):
        shell(f"! labkit {command}", tmp_path)
        assert used_home.take_requests()


def test_a_trusted_notebook_under_papermill(own, tmp_path):
    cells = [nbformat.v4.new_code_cell(source) for source in ("%load_ext labkit", CELL)]
    nbformat.write(nbformat.v4.new_notebook(cells=cells), tmp_path / "mine.ipynb")
    shell("LABKIT_TRUST_NOTEBOOK=1 papermill --engine labkit mine.ipynb out.ipynb", tmp_path)
    outputs = nbformat.read(tmp_path / "out.ipynb", 4).cells[-1].outputs
    home = home_of("".join(output.get("text", "") for output in outputs))
    assert home.parent.name.startswith("labkit-nb-")
    assert not home.parent.exists()


@pytest.mark.release
@pytest.mark.parametrize(
    ("path", "name"),
    [("notebooks/02-*.ipynb", "chapter-02"), ("exercises/02-*/02-*.ipynb", "exercise-02")],
    ids=["chapter", "exercise"],
)
def test_a_lesson(own, course, path, name):
    notebook = next(course.glob(path))
    cells = [cell for cell in nbformat.read(notebook, 4).cells if cell.cell_type == "code"]
    opening = [(cell.source, cell.id) for cell in cells[:2]]  # the seed, and the lesson's start
    assert run_in_kernel(notebook.parent, *opening) == own.lesson(name).home


@pytest.mark.release
def test_a_lesson_that_a_program_runs_ignores_the_setting_to_inherit(own, course, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_ENGINE", "inherit")
    path = next(course.glob("notebooks/02-*.ipynb"))
    notebook = nbformat.read(path, 4)
    opening = [cell for cell in notebook.cells if cell.cell_type == "code"][:2]
    notebook.cells = [*opening, nbformat.v4.new_code_cell(CELL)]
    nbclient.execute(notebook, cwd=path.parent)
    output = "".join(item.get("text", "") for item in notebook.cells[-1].outputs)
    assert home_of(output).name.startswith("chapter-02.run-")


@pytest.mark.release
@pytest.mark.parametrize("line", ["env practice", "drill containers --seed 1", "exam start"])
def test_practice(own, course, line):
    opening = (f"%load_ext labkit\n%lab {line}", "added")
    assert run_in_kernel(course, opening) == own.lesson("practice").home


@pytest.mark.release
def test_a_separate_lab(own, tmp_path):
    opening = ("%load_ext labkit\n%lab separate", "added")
    assert run_in_kernel(tmp_path, opening) == own.separate.home


@pytest.mark.release
def test_a_supervised_exam(own, tmp_path):
    shell("labkit exam assign midterm volumes; labkit exercise release midterm", tmp_path)
    desk = tmp_path / "release/midterm"
    shell("labkit exam start --student ada; labkit exam task 1", desk)
    home = run_in_kernel(desk, ("%load_ext labkit", "added"))
    assert (home.parent, home.name[:11]) == (own.lessons, "exam-task-1")
    # A terminal is not switched, so each command must find the task's lab by itself.
    assert "notes" in shell("labkit docker volume ls", desk)
    assert "menu" in shell("labkit kubectl get configmaps", desk)


@pytest.mark.release
def test_the_project(own, course):
    script = f'eval "$(labkit project shell)"; labkit kube start --nodes 1; {SCRIPT}'
    assert_shell_worked(shell(script, course))
    assert (own.host_data() / "volumes/notes").is_dir()


@pytest.mark.release
@pytest.mark.user_namespaces
def test_the_graders_sandbox(own):
    exercise = Exercise.load(ROOT / "exercises/15-pods")
    # Not below pytest's directory, which is closed to the sandbox's user IDs.
    with tempfile.TemporaryDirectory() as images:
        os.chmod(images, 0o711)
        with (
            open_factory(Selection.from_environment(), images=Path(images)) as factory,
            closing(factory.open(exercise)) as lab,
        ):
            lab.wait_ready()
            lab.session.run("%load_ext labkit\n%lab kube start --nodes 1", 120)
            outputs = lab.session.run(CELL, 120).outputs
    assert home_of("".join(output.get("text", "") for output in outputs)) != own.home
