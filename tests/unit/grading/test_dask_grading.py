"""Grading "On several machines" (docs/grading.md), with a scheduler that is this process.

tests/lab/grading/test_dask_cluster.py runs Dask itself.
"""

import sys
from concurrent.futures import Future
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from labkit.base.errors import Unavailable
from labkit.base.polling import wait_until
from labkit.grading import dask_cluster, self_check
from labkit.grading.dask_cluster import DaskCluster
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.runner import Cancelled
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import SOLVED, FakeLabs, submission, tiny_grader

pytestmark = pytest.mark.long


class Scheduler:
    """The part of `distributed.Client` that grading uses, and the labs of its one worker."""

    def __init__(self):
        self.status, self.workers, self.labs = "running", {"worker": 4}, FakeLabs()

    def nthreads(self):
        return self.workers

    def submit(self, task, key):
        future = Future()
        if self.workers and self.status == "running":
            try:
                future.set_result(task())
            except Unavailable as error:
                future.set_exception(error)
        return future

    def run(self, function, *args, on_error):
        function(*args)

    def close(self):
        self.status = "closed"


@pytest.fixture
def scheduler(monkeypatch):
    client = Scheduler()
    monkeypatch.setitem(sys.modules, "distributed", SimpleNamespace(Client=lambda *_, **__: client))
    monkeypatch.setattr(dask_cluster, "open_grader", client.labs.open_grader)
    return client


@pytest.fixture
def cluster(scheduler):
    with closing(DaskCluster("tcp://scheduler.invalid:8786")) as connected:
        yield connected
        scheduler.status = "running"
    assert scheduler.status == "closed"
    assert wait_until(lambda: not scheduler.labs.graders, 5)


@pytest.fixture
def grader(tmp_path):
    out = tmp_path / "out"
    return tiny_grader(tmp_path, executed=out, products=OutputFiles(out))


def test_a_worker_checks_itself_once_and_returns_results_and_notebooks(cluster, scheduler, grader):
    script = grader.exercise.folder / "start.sh"
    script.touch(0o700)
    grade, work = cluster.start(grader), submission(SOLVED)
    results = [grade(work), grade(work)]
    assert [(r.score, r.review, r.fingerprint) for r in results] == [
        (5, [], grader.fingerprint(work))
    ] * 2
    assert (cluster.threads, len(scheduler.labs.opened), grader.factory.opened) == (4, 4, [])
    assert "record" in (grader.executed / "ada.ipynb").read_text()
    copy = scheduler.labs.graders[0].exercise.folder
    assert (copy / "start.sh").stat().st_mode == script.stat().st_mode
    assert list(copy.parents[1].rglob("ada.ipynb")) == []


def test_a_blank_notebook_needs_no_worker(cluster, scheduler, grader):
    assert cluster.start(grader)(submission("")).status == "blank"
    assert scheduler.labs.opened == []


def test_another_image_on_the_worker_is_listed_for_review(cluster, scheduler, grader, monkeypatch):
    monkeypatch.setattr(self_check, "prepare_images", lambda *_: [])
    (grader.exercise.folder / "exercise.toml").write_text('lab = false\nimages = ["app"]')
    scheduler.labs.docker.routes["/images/app/json"] = {"Id": "sha256:theirs"}
    result = cluster.start(replace(grader, images={"app": "sha256:ours"}))(submission(SOLVED))
    assert result.review == ["the worker had another app than this machine: sha256:theirs"]


def test_a_worker_that_fails_its_self_check_gives_no_mark(cluster, grader):
    grader.exercise.solution_path.write_bytes(tiny.as_bytes("pass"))
    result = cluster.start(grader)(submission(SOLVED))
    assert (result.status, result.score) == ("not-gradable-here", None)
    assert "the reference solution reaches only 0 of 5" in result.reason


def test_a_worker_with_another_labkit_gives_no_mark(cluster, grader, monkeypatch):
    grade = cluster.start(grader)
    monkeypatch.setattr(dask_cluster, "__version__", "0.0.1")
    assert "it has labkit 0.0.1" in grade(submission(SOLVED)).reason


def test_the_run_stops_twenty_seconds_after_the_last_worker(
    cluster, scheduler, grader, monkeypatch
):
    waits = []
    clock = SimpleNamespace(monotonic=lambda: sum(waits), sleep=waits.append)
    monkeypatch.setattr(dask_cluster, "time", clock)
    scheduler.workers = {}
    with pytest.raises(Unavailable, match="the last worker"):
        cluster.start(grader)(submission(SOLVED))
    assert 20 < sum(waits) < 25


def test_the_run_stops_when_the_scheduler_is_lost_or_the_user_interrupts(
    cluster, scheduler, grader
):
    scheduler.status = "connecting"
    with pytest.raises(Unavailable, match="was lost"):
        cluster.start(grader)(submission(SOLVED))
    with pytest.raises(Cancelled):
        cluster.start(replace(grader, cancelled=lambda: True))(submission(SOLVED))


def test_a_worker_starts_no_notebook_of_a_finished_run(cluster, scheduler, grader):
    grade = cluster.start(grader)
    cluster.close()
    scheduler.status = "running"
    with pytest.raises(Cancelled):
        grade(submission(SOLVED))


def test_a_scheduler_without_workers_is_refused(scheduler):
    scheduler.workers = {}
    with pytest.raises(Unavailable, match="has no workers"):
        DaskCluster("tcp://scheduler.invalid:8786")
    assert scheduler.status == "closed"
