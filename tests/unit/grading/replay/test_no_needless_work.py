"""The grader neither waits nor runs again where that cannot change a mark."""

import threading
from types import SimpleNamespace

import pytest

from labkit.grading.replay import capacity
from labkit.grading.replay.exclusive import RunLock
from labkit.grading.replay.session import ReplaySession
from labkit.grading.replay.upgrade_pasted_ids import PastedIds
from labkit.grading.sandbox.session import CellOutcome
from labkit.lessons.checks.checks import Verdict, eventually
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state import waiting
from labkit.lessons.checks.state.world import World
from tests.unit.grading.fake_labs import submission, tiny_grader
from tests.unit.grading.replay.test_settling import VirtualLab


@pytest.fixture
def lab(monkeypatch):
    lab = VirtualLab()
    monkeypatch.setattr(
        waiting, "time", SimpleNamespace(monotonic=lambda: lab.now, sleep=lab.sleep)
    )
    return lab


def holds_at(lab, moment):
    return lambda: eventually(lambda: Verdict(lab.now >= moment, "", ""), 30).passed


@pytest.mark.parametrize(
    ("cells", "count"),
    [(["work", "%check", "%check", "%handin"], 1), (["%check", "work"], 2), (["%check\nwork"], 2)],
)
def test_an_unchanged_lab_is_judged_once(lab, cells, count):
    def run(source, _timeout_s, on_check):
        if "%check" in source:
            on_check()
        return CellOutcome([], ok=True, count=1)

    calls = []
    judge = lab.judge(lambda: calls.append(1))
    session = ReplaySession(SimpleNamespace(run=run), judge, PastedIds({}), 9)
    for source in cells:
        session.run(source, 9)
    judge.finish()
    assert len(calls) == count


@pytest.mark.parametrize(("moments", "score", "end"), [((999,) * 3, 0, 36), ((25, 50), 2, 50)])
def test_only_waits_in_vain_shorten_later_ones(lab, moments, score, end):
    assert lab.judge(*(holds_at(lab, moment) for moment in moments)).finish().score == score
    assert lab.now == pytest.approx(end, abs=1)


def test_a_disturbed_lab_gets_its_whole_time(lab):
    judge = lab.judge(holds_at(lab, 999), lambda: World(None).disturber and holds_at(lab, 55)())
    assert judge.finish().score == 1


@pytest.mark.parametrize(("moment", "has_waited"), [(0, False), (20, True)])
def test_a_loss_that_the_receipt_shows_is_not_waited_for(lab, moment, has_waited):
    judge = lab.judge(holds_at(lab, moment), holds_at(lab, 999))
    judge.receipt_score = 1
    assert (judge.finish().score, lab.now > 0) == (1, has_waited)


def test_a_run_that_waits_to_be_alone_holds_up_no_other():
    lock = RunLock()

    def run_alone():
        with lock.exclusive():
            pass

    thread = threading.Thread(target=run_alone)
    with lock.shared():
        thread.start()
        thread.join(0.02)
        with lock.shared():
            assert thread.is_alive()
    thread.join()


@pytest.mark.parametrize(("idle", "has_room"), [(90, True), (10, False)])
def test_more_runs_than_cpus_start_one_by_one_while_those_idle(
    lab, tmp_path, monkeypatch, idle, has_room
):
    monkeypatch.setattr(capacity, "_PROC", tmp_path)
    monkeypatch.setattr("os.sched_getaffinity", lambda _: {0})
    (tmp_path / "meminfo").write_text(f"MemAvailable:   {3 << 20} kB")
    (tmp_path / "stat").write_text("cpu0 0 0 0 0")
    machine = capacity.Capacity(512 << 20, lambda: lab.now)
    (tmp_path / "stat").write_text(f"cpu0 {100 - idle} 0 0 {idle}\ncpu1 0 0 0 900")
    lab.sleep(5)
    assert (machine.max_jobs, machine.has_room(1), machine.has_room(2)) == (3, has_room, False)


def test_a_cpu_quota_limits_the_runs(monkeypatch):
    monkeypatch.setattr("os.sched_getaffinity", lambda _: set(range(64)))
    monkeypatch.setattr(capacity, "total_cores", lambda _: 1.5)
    assert capacity.Capacity(1).max_jobs == 2


CHECKS = """from labkit.checks import check, expect
@check(title="port", hint="teh first")
def port(world):
    hint = "teh second"
    return expect(world.answer("port") == 80, expected="a port", found="", hint=hint)
"""


def test_a_corrected_hint_reaches_the_reports_without_a_replay(tmp_path):
    grader = tiny_grader(tmp_path)

    def load(source):
        (grader.exercise.folder / "checks.py").write_text(source)
        exercise = Exercise.load(grader.exercise.folder)
        return exercise, exercise.digest, exercise.hint_texts

    grader.exercise, digest, hints = load(CHECKS)
    result = grader.grade(submission("record('port', 1)")).with_hints(hints)
    _, corrected_digest, hints = load(CHECKS.replace("teh", "the") + "# a comment")
    assert corrected_digest == digest != load(CHECKS.replace("80", "81"))[1]
    assert result.with_hints(hints).report["checks"][0]["hints"] == ["the second"]
