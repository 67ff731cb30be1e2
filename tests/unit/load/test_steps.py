"""Records of outages, hangs and releases: what each has shown, and nothing else."""

from itertools import pairwise

import pytest

from labkit.load.activities import note_jobs, rollouts_of
from labkit.load.record import LoadRecord, Loss, Replica, Step
from labkit.load.settling import broken_version, failing_requests
from labkit.load.verdict import LoadDisturbance, judge
from labkit.load.writes import ReadBack, Write, WriteRecord, outcomes, skippable
from tests.unit.load.records import CRASHED, NEW, A, B, record_of, refused, stopping

DB = Replica("db-0", "node-1", "10.0.0.9", "db", is_ready=True)
WORKER = DB._replace(name="worker-a", address="10.0.0.8")
UNREADY = [A._replace(is_ready=False), B._replace(is_ready=False)]
RESTARTED = [A._replace(crashes=1), B._replace(crashes=1)]
EXITED = [CRASHED, B._replace(is_ready=False, crashes=1)]


def errors(first, last, replica=A, status=503, wait_s=0.0):
    reason = f"answered with status {status}"
    return [
        Loss(at, at + wait_s, "status", reason, replica.address, status=status)
        for at in range(first, last)
    ]


def waits(first, last, seconds=10):
    return [Loss(at, at + seconds, "timeout", "no answer", A.address) for at in range(first, last)]


def other(name, samples):
    record = LoadRecord(name)
    for at, replicas in samples.items():
        record.add_sample(at, replicas)
    return record


def result_of(step, losses, web=None, others=(), earlier=()):
    record = record_of(web or {1: [A, B]})
    record.name, record.steps = "web", [*earlier, step]
    record.others = {item.name: item for item in others}
    record.losses, record.sent_until = losses, step.ended_at
    result = judge(
        record,
        LoadDisturbance(
            name=step.name,
            action="",
            started_at=step.started_at,
            ended_at=step.ended_at,
            workload=step.workload,
        ),
    )
    avoidable = {item["cause"]: item for item in result["causes"] if not item["unavoidable"]}
    return result["verdict"], avoidable


def outage(losses, web=None, worker=None, unhealthy=(), until=60):
    db = other("db", {1: [DB], 10.2: [stopping(DB)], 11: [], 47: [DB._replace(name="db-0 #2")]})
    step = Step("outage", "db", 10, until, returned_at=45, timeout_s=3, unhealthy=unhealthy)
    return result_of(step, losses, web, [db, other("worker", worker or {1: [WORKER]})])


def hang(losses, web=None, until=30):
    step = Step("hang", "db", 10, until, returned_at=22, timeout_s=10)
    return result_of(step, losses, web, [other("db", {1: [DB]})])


@pytest.mark.parametrize("losses", [errors(11, 49), waits(11, 47, 3), errors(11, 56)])
def test_requests_that_need_an_absent_dependency_are_excused(losses):
    assert outage(losses) == ("recovered", {})


def test_a_readiness_probe_that_needs_the_store():
    losses = [*errors(11, 40), *map(refused, range(41, 50))]
    verdict, causes = outage(losses, {1: [A, B], 40.5: UNREADY, 50: [A, B]})
    assert (verdict, list(causes), causes["unready"]["dependency"]) == ("failed", ["unready"], "db")


def test_a_liveness_probe_that_needs_the_store_is_not_called_an_exit():
    losses = [*errors(11, 40), *map(refused, range(41, 50))]
    web = {1: [A, B], 40.5: UNREADY, 46: EXITED, 50: RESTARTED}
    verdict, causes = outage(losses, web, unhealthy=["a", "b"])
    assert (verdict, list(causes)) == ("failed", ["restarted"])
    assert causes["restarted"]["sentence"].startswith("2 Pods failed the health check")


def test_a_server_that_exits_by_itself_is_not_blamed_on_a_probe():
    verdict, causes = outage(
        list(map(refused, range(12, 50))), {1: [A, B], 11.5: EXITED, 50: RESTARTED}
    )
    assert (verdict, list(causes), causes["exit"]["dependency"]) == ("failed", ["exit"], "db")


def test_a_worker_fails_the_test_if_its_probe_kills_it_but_not_if_it_starts_again_by_itself():
    worker = {
        1: [WORKER],
        42: [WORKER._replace(is_ready=False, crashes=1)],
        44: [WORKER._replace(crashes=1)],
    }
    assert outage(errors(11, 48), worker=worker) == ("recovered", {})
    verdict, causes = outage([], worker=worker, unhealthy=[WORKER.name])
    assert (verdict, causes["restarted"]["failed"]) == ("failed", 0)


@pytest.mark.parametrize(
    ("losses", "cause"), [(errors(11, 110), "no-reconnect"), (waits(11, 110, 3), "no-timeout")]
)
def test_a_client_that_never_recovers_either_fails_or_waits(losses, cause):
    assert list(outage(losses, until=110)[1]) == [cause]


def test_a_container_that_died_with_its_store_is_not_told_to_reconnect():
    db = other("compose/db", {1: [DB], 10.1: [], 12: [DB._replace(crashes=1)]})
    record = other("compose/web", {1: [A], 10.2: [CRASHED]})
    record.orchestrator = db.orchestrator = "compose"
    record.others = {db.name: db}
    # In Compose, the record does not say where a request went.
    record.losses = [refused(at)._replace(address="") for at in range(11, 70)]
    record.sent_until = 70
    result = judge(record, LoadDisturbance(name="crash", action="", started_at=10, ended_at=70))
    avoidable = [item for item in result["causes"] if not item["unavoidable"]]
    assert [(item["cause"], item["dependency"]) for item in avoidable] == [("exit", db.name)]


@pytest.mark.parametrize(("overloads", "verdict"), [([], "failed"), ([(20, 45)], "inconclusive")])
def test_a_container_that_stays_slow_fails_only_on_a_quiet_machine(overloads, verdict):
    record = other("compose/web", {1: [A], 10.1: [], 11: [B]})
    record.orchestrator, record.overloads = "compose", overloads
    record.losses = [loss._replace(address="") for loss in waits(11, 40, 3)]
    release = LoadDisturbance(
        name="release", action="", started_at=10, ended_at=42, problem="it did not recover"
    )
    assert judge(record, release)["verdict"] == verdict


def test_a_version_that_does_not_listen_yet_gets_longer_than_one_that_answers_with_errors():
    losses = [refused(1), *waits(1, 2), *errors(1, 2, status=502), *errors(1, 2, status=500)]
    *starting, broken = (failing_requests(loss, is_release=True).timeout_s for loss in losses)
    assert broken < 10 < min(starting)


def test_a_frozen_dependency_shows_a_missing_timeout_even_if_the_probes_then_starve():
    losses = [*waits(11, 15), *map(refused, range(16, 22))]
    verdict, causes = hang(losses, {1: [A, B], 15.5: UNREADY, 23: [A, B]})
    assert (verdict, list(causes)) == ("failed", ["no-timeout"])
    assert "waited 10 s" in causes["no-timeout"]["sentence"]


@pytest.mark.parametrize(
    "losses",
    [
        errors(11, 22, wait_s=5),
        [*errors(11, 12, wait_s=2), *waits(12, 13)],  # it queued behind the first
        [*waits(10, 11, 3), *errors(11, 22, wait_s=5)],  # it began with the usual timeout
    ],
)
def test_a_timeout_that_works_is_not_called_missing(losses):
    assert hang(losses) == ("recovered", {})


def test_a_client_that_stays_broken_after_a_hang():
    assert list(hang(errors(11, 90), until=90)[1]) == ["no-reconnect"]


def test_an_outage_excuses_nothing_in_the_next_step():
    db = other("db", {1: [DB], 10.2: [], 47: [DB._replace(name="db-0 #2")]})
    earlier = [Step("outage", "db", 10, 48.5, returned_at=45)]
    losses = errors(11, 48) + errors(49, 52)
    _, causes = result_of(Step("rollout", "web", 49, 60), losses, others=[db], earlier=earlier)
    assert list(causes) == ["error"]


V2 = NEW._replace(version="v2")
ROLLOUT = {1: [A], 20: [A, V2], 25: [stopping(A), V2], 28: [V2]}


@pytest.mark.parametrize(
    ("step", "losses", "cause"),
    [
        (Step("migrate", "web", 10, 18), errors(12, 18), "old-version"),
        (Step("release", "web", 19, 30), errors(21, 28), "old-version"),
        (Step("release", "web", 19, 30), errors(21, 30, V2), "new-version"),
        (Step("release", "web", 19, 30), errors(21, 24, A._replace(address="")), "error"),
        (Step("release", "web", 19, 30), errors(21, 24, status=429), "rate-limit"),
    ],
)
def test_an_error_during_a_release_names_its_version_only_if_that_is_known(step, losses, cause):
    assert list(result_of(step, losses, ROLLOUT)[1]) == [cause]


def test_the_replacement_of_the_servers_changes_no_verdict():
    web = {1: [A], 20: [], 22: [NEW]}
    assert result_of(Step("replace", "web", 19, 30), [refused(23, NEW)], web) == ("recovered", {})


@pytest.mark.parametrize(
    ("fields", "text"),
    [({"cannot_start": True}, "cannot start"), ({"crashes": 3, "exit_code": 2}, "with code 2")],
)
def test_a_release_does_not_wait_long_for_a_version_that_cannot_run(fields, text):
    starting = V2._replace(is_ready=False)
    assert broken_version(record_of({1: [A], 20: [A, starting]}), since=19) is None
    record = record_of({1: [A], 20: [A, starting._replace(**fields)]})
    reason, timeout_s = broken_version(record, since=19)
    assert (text in reason, timeout_s <= 10) == (True, True)
    assert broken_version(record, since=21) is None  # the rollback is not blamed for it


def periods(activities):
    return [(item["started_at"], item["ended_at"], item["has_failed"]) for item in activities]


def test_each_rollout_is_seen_but_not_a_replica_that_is_only_replaced():
    back, again = A._replace(name="back"), A._replace(name="again")
    samples = {**ROLLOUT, 40: [V2, back], 44: [back], 50: [again]}
    assert periods(rollouts_of(record_of(samples))) == [(20, 28, False), (40, 44, False)]
    stuck = {1: [A], 20: [A, V2._replace(is_ready=False)]}
    assert periods(rollouts_of(record_of(stuck))) == [(20, None, False)]
    assert periods(rollouts_of(record_of({**stuck, 60: [A]}))) == [(20, 60, True)]


def test_a_job_is_seen_from_its_start_to_its_end_or_deletion():
    activities = []
    polls = [
        {"old": "complete"},
        {"a": "running"},
        {"a": "failed", "b": "running"},
        {"a": "failed"},
    ]
    for at, jobs in enumerate(polls):
        note_jobs(activities, jobs, at)
    assert periods(activities) == [(1, 2, True), (2, 3, False)]


@pytest.mark.parametrize("count", [0, 59, 1500])
def test_a_sample_has_the_oldest_the_newest_and_no_long_gap(count):
    present = [f"{number:04}" for number in range(count)]
    skipped = skippable(present)
    read = [int(key) for key in present if key not in skipped]
    assert len(read) == count if count < 60 else len(read) < 90
    assert read[:1] + read[-30:] == [*range(count)][:1] + [*range(count)][-30:]
    assert all(later - earlier <= max(count / 30, 1) for earlier, later in pairwise(read))


def test_a_write_that_a_read_back_has_skipped_was_not_seen_then():
    read_backs = [ReadBack(2, 3, 1, {}), ReadBack(5, 6, 1, {}, skipped=frozenset("a"))]
    [outcome] = outcomes(WriteRecord([Write("a", 1, "")], read_backs=read_backs))
    assert (outcome.state, outcome.seen_at) == ("present", 2)
