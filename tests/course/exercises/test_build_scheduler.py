"""The exercise build-scheduler: each planted mistake gets its hint, and other solutions pass."""

import subprocess
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

import pytest

from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.grading.handin.instant import local_world, run_checks
from labkit.practice.scheduler import program, trial_cluster
from labkit.practice.scheduler.scenarios import SCENARIOS
from labkit.practice.scheduler.stages import control_cluster, judge_stage
from labkit.records.course.notebook_file import read_notebook
from labkit.views.common.frames import still
from tests.course.conftest import ROOT, temporary_lab
from tests.support.learners.imperfect_learner import LABKIT

pytestmark = pytest.mark.namespaces

FOLDER = ROOT / "exercises/build-scheduler"
FILE = "myscheduler.py"
MODEL = read_notebook(FOLDER / "solution.ipynb").by_grade_id("file").source.partition("\n")[2]
ANSWERS = Path(__file__).with_name("build_scheduler")
MISTAKES = tomllib.loads((ANSWERS / "mistakes.toml").read_text())


@pytest.fixture(scope="module")
def cluster():
    with temporary_lab() as paths:
        subprocess.run([*LABKIT, "kube", "start"], check=True, capture_output=True)
        yield paths


@pytest.fixture
def world(cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{cluster.docker_socket}")
    monkeypatch.chdir(tmp_path)
    Path(FILE).write_text(MODEL)
    return local_world(FOLDER.name, selection=Selection.from_environment())


def plant(name):
    old, new = MISTAKES[name]["edit"]
    assert MODEL.count(old) == 1
    Path(FILE).write_text(MODEL.replace(old, new))


def leftovers(world):
    resources = ("nodes", "namespaces", "priorityclasses.scheduling.k8s.io")
    names = [obj["metadata"]["name"] for kind in resources for obj in world.objects(kind, "")]
    return [name for name in names if "-trial-" in name]


def test_the_picture_shows_the_overfull_node_and_its_last_pod(world):
    plant("does not assume")
    result = judge_stage(world, FILE, 3)
    assert result.summary == (
        "It bound web-3 to node-2, which had 500m of cpu free for a request of 750m."
    )
    texts = set(ElementTree.fromstring(still(result.picture)).itertext())
    assert {"✗ web-3", "CPU: too much", "2250m of 2 requested"} <= texts


def test_two_trials_at_once_pass_and_also_remove_what_a_killed_one_left(world, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(trial_cluster.time, "time", lambda: 1000)
        killed = trial_cluster.TrialCluster(world.kube_api())
    killed.open()
    killed.load(SCENARIOS[1][1])
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda stage: judge_stage(world, FILE, stage), (5, 8)))
    assert [result.summary for result in results if not result.passed] == []
    assert wait_until(lambda: not leftovers(world), 30), leftovers(world)


@pytest.mark.slow
def test_only_control_binds_the_learners_own_pod_which_then_runs(world):
    container = {"name": "main", "image": "busybox:1.38-musl", "command": ["sleep", "1d"]}
    spec = {"schedulerName": "my-scheduler", "containers": [container]}
    spec["terminationGracePeriodSeconds"] = 0
    pod = {"metadata": {"name": "own"}, "spec": spec}
    world.kube_api().request("POST", "/api/v1/namespaces/default/pods", body=pod)
    assert judge_stage(world, FILE, 1).passed
    assert "nodeName" not in world.pod("own")["spec"]
    assert control_cluster(world, FILE).passed
    assert wait_until(lambda: world.pod("own")["status"]["phase"] == "Running", 60)


@pytest.mark.slow
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_gets_the_hint_that_fits(world, name):
    plant(name)
    [result] = run_checks(FOLDER, world, stage=MISTAKES[name]["stage"]).results
    assert result.state == "failed", result.problem
    assert MISTAKES[name]["hint"] in result.hints[0], result.losses[0].found


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(ANSWERS.glob("*.py")), ids=lambda path: path.stem)
def test_another_solution_gets_all_points(world, path):
    Path(FILE).write_text(path.read_text(), "utf-8-sig", newline="\r\n")
    report = run_checks(FOLDER, world)
    assert report.score == 10, report.card.text


@pytest.mark.slow
def test_a_run_that_is_only_slow_gets_no_verdict(world, monkeypatch):
    monkeypatch.setattr(program, "_TOTAL_TIMEOUT_S", 0.01)
    assert run_checks(FOLDER, world, stage=7).undecided


@pytest.mark.slow
def test_each_stage_needs_its_own_idea_and_no_later_one(world):
    without_idea = {
        8: ('if podset.get("status") != status:', "if False:"),
        7: (" if is_active(pod.value)", ""),
        6: ("if podset is None:", "if True:"),
        5: ("queue.sort(", "sorted(queue, "),
        4: ("max(feasible,", "max(feasible[:1],"),
        3: (" and has_room", ""),
        2: ("matches_selector(pod, node) and tolerates_taints(pod, node)", "True"),
        1: ("for pod in queue:", "for pod in []:"),
    }
    for stage, edit in without_idea.items():
        assert judge_stage(world, FILE, stage).passed, stage
        Path(FILE).write_text(Path(FILE).read_text().replace(*edit))
        assert not judge_stage(world, FILE, stage).passed, stage
