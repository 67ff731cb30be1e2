"""Chapters in a learner's copy and a real kernel, worked through by a simulated learner."""

import json
from pathlib import Path

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.exercise_source import read_exercise_notebook
from labkit.records.course.markup import source_of
from tests.course.conftest import need_images, with_tiers
from tests.support.learners.kernel import Kernel
from tests.support.learners.learner import Customer, Learner
from tests.support.seed import SEED

pytestmark = pytest.mark.namespaces
CHAPTERS = sorted((course_files() / "notebooks").glob("*.ipynb"))


@pytest.fixture(scope="module")
def folder(tmp_path_factory) -> Path:
    return copy_course(tmp_path_factory.mktemp("course")).folder / "notebooks"


def cells(folder: Path, chapter: str) -> list[str]:
    document = json.loads((folder / f"{chapter}.ipynb").read_text())
    return [source_of(cell) for cell in document["cells"] if cell["cell_type"] == "code"]


@pytest.fixture
def kernel(lab, folder):
    kernel = Kernel(folder)
    yield kernel
    kernel.close()


def walk(learner, part=None):
    if learner.walk(part):
        pytest.fail(learner.report(), pytrace=False)


@pytest.mark.quick
def test_a_learner_works_through_one_part(lab, folder):
    walk(Learner(lab, folder, "01", seed=1), part=3)


@pytest.mark.online
@pytest.mark.timeout(900)
@pytest.mark.parametrize("path", with_tiers(CHAPTERS), ids=lambda path: path.stem)
def test_a_learner_works_through_a_chapter(lab, folder, path):
    need_images(lab, path)
    walk(Learner(lab, folder, path.name[:2], thorough=False))


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("path", CHAPTERS, ids=lambda path: path.stem)
def test_a_learner_makes_every_listed_mistake(lab, folder, path):
    need_images(lab, path)
    walk(Customer(lab, folder, path.name[:2], SEED))


def test_a_part_starts_although_the_chapter_selected_a_node_that_is_gone(kernel, folder):
    sources = cells(folder, "13-overlays")
    [start] = [source for source in sources if '"13.1"' in source]
    [select] = [source for source in sources if "DOCKER_CONTEXT=worker-1" in source]
    kernel.run(start)
    assert "You skipped `%swarm up" in kernel.run(select).text
    assert "DOCKER_CONTEXT=worker-1" in kernel.run(select).text  # the second run goes ahead
    shown = kernel.run(start)
    assert not shown.errors, shown.text


@pytest.mark.clean_home
def test_the_setup_of_exercise_07_keeps_finished_work(lab, kernel):
    given = read_exercise_notebook(course_files() / "exercises/07-volumes").code
    [setup] = [cell.source for cell in given if "exercise=07" in cell.source]
    kernel.run("%load_ext labkit\nseed = 0")
    kernel.run("%docker create --name ledger -v ledger-data:/var/ledger busybox")
    assert kernel.run(setup).text.strip() == ""
    assert kernel.run("%docker volume ls -q --filter label=exercise=07").text.strip() == ""
    # Without that volume the accident happens again, but not to the student's container.
    kernel.run("%docker rm ledger\n%docker volume rm ledger-data")
    kernel.run("%docker create --name ledger busybox")
    kernel.run(setup)
    kernel.run("%docker rm ledger")
    volumes = kernel.run("%docker volume ls -q --filter label=exercise=07").text.split()
    assert len(volumes) == 2
    assert kernel.run(f"%docker volume rm {' '.join(volumes)}").text.split() == volumes


@pytest.mark.usefixtures("lab")
@pytest.mark.clean_home
def test_free_port_returns_the_same_port_while_the_lab_publishes_it(kernel):
    kernel.run('%load_ext labkit\nimport labkit\nport = labkit.free_port("shop")')
    kernel.run("%docker run -d --name shop -p {port}:80 busybox sleep 600")
    assert kernel.run('labkit.free_port("shop") == port').text.strip() == "True"
    assert kernel.run("%docker rm -f shop").text.strip() == "shop"


@pytest.mark.usefixtures("lab")
@pytest.mark.clean_home
def test_until_waits_for_output_and_sees_local_variables(kernel):
    kernel.run("%load_ext labkit\nname = 'global'")
    kernel.run("%docker run -d --name late busybox sh -c 'sleep 1; echo ready; sleep 600'")
    function = "def wait(name):\n    %lab until ^ready -- docker logs {name} | cat\nwait('late')"
    assert kernel.run(function).text.strip() == "ready"
    assert "0 lines match" in kernel.run("%lab until --timeout 0 never -- docker logs late").text
    assert (
        "No such" in kernel.run("%lab until --count 0 --timeout 0 x1 -- docker logs nothing").text
    )
    shown = kernel.run("%docker rm -f late\n%lab until --count 0 late -- docker ps -a")
    assert "exit code" not in shown.text
    assert kernel.run("%lab nodes | grep -c NAME").text.strip() == "1"


@pytest.mark.usefixtures("lab")
@pytest.mark.clean_home
def test_until_and_open_show_the_log_of_an_exited_container(kernel):
    kernel.run("%load_ext labkit\n%docker run --name gone busybox sh -c 'echo no flask; exit 3'")
    for wait in (
        "until up -- docker logs -n 5 gone",
        "until up -- docker exec gone ps",
        "open gone:80",
    ):
        text = kernel.run(f"%lab {wait}").text
        assert "exited with status 3" in text
        assert "no flask" in text
    assert kernel.run("%lab until flask -- docker logs gone").text.strip() == "no flask"
    kernel.run("%docker rm gone")
