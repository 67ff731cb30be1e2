"""Records of a store and its clients: the causes of lost writes, and of the requests that fail."""

from pathlib import Path

import pytest

from labkit.load.causes import attribute
from labkit.load.record import Loss
from labkit.load.wording import explain_losses
from labkit.load.write_causes import WriteKind
from labkit.load.write_report import WORDINGS, WriteReport
from labkit.load.writes import ReadBack, State, Write, WriteRecord
from tests.unit.load.records import A, B, down, record_of, refused, stopping, timed_out

DB = A._replace(name="db-0", address="10.0.0.9")
CLAIM, EMPTY_DIR, HOST_PATH = ((("/data", scope),) for scope in ("lasting", "replica", "node"))


def crashes(db):
    return {1: [db], 10: [db._replace(is_ready=False, crashes=1)], 12: [db._replace(crashes=1)]}


def is_replaced(db):
    return {1: [db], 9.8: [stopping(db)], 10: [], 12: [db._replace(name="db-0 #2")]}


def moves(db):
    return {1: [db], 10: [], 12: [db._replace(name="db-1", node="node-2")]}


def loses_power(db):
    return {1: [db], 10: [down(db)], 15: [db._replace(crashes=1)]}


def stays(db):
    return {1: [db]}


def application(event, mounts=(), files=None, front=None, orchestrator="kubernetes"):
    """Return the record of two web Pods, and of a store to which `event` happens at second 10."""
    record, store = record_of(front or {1: [A, B]}), record_of(event(DB._replace(mounts=mounts)))
    record.name, store.name, store.data_files, store.answers = "web", "db", files, {}
    record.orchestrator = store.orchestrator = orchestrator
    record.others["db"], record.sent_until = store, 80
    return record


def write_causes(record, missing, state=State.LOST):
    """Writes 1 to 9 are sent at those seconds. The first four are read at 4.5, and all at 20."""
    writes = [Write(str(second), second, "/") for second in range(1, 10)]
    absent = {str(second): state for second in missing}
    history = WriteRecord(writes, [], [ReadBack(4.5, 4.6, 4, {}), ReadBack(20, 21, 9, absent)])
    return WriteReport(record, history).totals(history)["causes"]


ALL, LAST = range(1, 10), (8, 9)


@pytest.mark.parametrize(
    ("event", "mounts", "files", "missing", "cause"),
    [
        pytest.param(crashes, (), {"/db/log": "4"}, ALL, "no-volume", id="in the container"),
        pytest.param(crashes, (), {}, ALL, "no-volume", id="in memory for good"),
        pytest.param(is_replaced, EMPTY_DIR, {"/data/a": "4"}, ALL, "no-volume", id="emptyDir"),
        pytest.param(crashes, CLAIM, {"/database/a": "4"}, ALL, "no-volume", id="wrong mount"),
        pytest.param(moves, HOST_PATH, {"/data/a": "4"}, ALL, "local-volume", id="hostPath"),
        pytest.param(moves, HOST_PATH, None, ALL, "local-volume", id="hostPath, not searched"),
        pytest.param(crashes, CLAIM, {}, ALL, "unflushed", id="no snapshot yet"),
        pytest.param(crashes, CLAIM, {"/data/a": "4"}, LAST, "unflushed", id="the last second"),
        pytest.param(crashes, EMPTY_DIR, {"/data/a": "4"}, LAST, "unflushed", id="emptyDir kept"),
        pytest.param(loses_power, CLAIM, {"/data/a": "4"}, LAST, "unflushed", id="power cut"),
        pytest.param(crashes, CLAIM, None, LAST, "unflushed", id="the last, not searched"),
        pytest.param(crashes, CLAIM, None, ALL, "unknown", id="all, not searched"),
        pytest.param(is_replaced, CLAIM, None, LAST, "unknown", id="orderly, not searched"),
        pytest.param(is_replaced, CLAIM, {"/data/a": "8"}, ALL, "discarded", id="reset at start"),
        pytest.param(crashes, (), {}, LAST, "in-memory", id="a buffer or a worker"),
        pytest.param(stays, CLAIM, {}, LAST, "never-stored", id="nothing happened"),
        pytest.param(stays, CLAIM, {}, (1, 2), "unknown", id="expired"),
    ],
)
def test_the_cause_follows_from_what_ended_and_what_it_kept(event, mounts, files, missing, cause):
    [entry] = write_causes(application(event, mounts, files), missing)
    assert (entry["cause"], entry["count"]) == (cause, len(missing))
    assert "{" not in entry["sentence"]


def test_a_loss_says_when_the_writes_were_sent_and_what_happened_then():
    [entry] = write_causes(application(is_replaced, (), {"/db/a/b": "4", "/db/c": "3"}), ALL)
    assert (entry["spans"], entry["event_at"]) == ([[1, 9]], 10)
    assert entry["event"] == "Pod db-0 was removed"
    assert "was in /db/c," in entry["sentence"]


def test_a_compose_container_keeps_its_files_when_it_restarts():
    record = application(crashes, (), {"/db/a": "4"}, orchestrator="compose")
    assert [entry["cause"] for entry in write_causes(record, LAST)] == ["unflushed"]


@pytest.mark.parametrize(("mounts", "cause"), [(CLAIM, "unknown"), ((), "no-volume")])
def test_if_two_workloads_ended_only_a_lost_file_decides(mounts, cause):
    record = application(loses_power, mounts, {"/data/a": "4"}, {1: [A, B], 10: [down(A), B]})
    assert [entry["cause"] for entry in write_causes(record, LAST)] == [cause]


@pytest.mark.parametrize(("front", "cause"), [([A, B], "separate-data"), ([A], "unknown")])
def test_only_several_replicas_can_have_separate_data(front, cause):
    [entry] = write_causes(application(stays, front={1: front}), LAST, State.INCONSISTENT)
    assert (entry["cause"], entry["state"]) == (cause, "inconsistent")


def test_every_cause_has_its_words_and_is_in_the_manual():
    manual = (Path(__file__).parents[3] / "docs/fault-injection.md").read_text()
    assert WORDINGS.keys() == set(WriteKind)
    assert [kind for kind in WriteKind if f"`{kind}`" not in manual] == []


# -- requests --------------------------------------------------------------------------------------


def errors(first, last, status=503):
    return [Loss(at, at, "status", "answered", B.address, "", status) for at in range(first, last)]


def request_causes(record, losses):
    record.losses = losses
    return {entry["cause"]: entry for entry in explain_losses(record, losses, ["db-0"])}


@pytest.mark.parametrize(
    ("event", "mounts", "files", "losses", "causes"),
    [
        (crashes, CLAIM, None, errors(10, 13), {"store-down"}),
        (loses_power, CLAIM, None, errors(10, 16), {"store-down"}),
        (is_replaced, CLAIM, None, errors(10, 50), {"store-down"}),
        (is_replaced, CLAIM, None, errors(10, 81), {"store-down", "no-reconnect"}),
        (is_replaced, (), {"/db/a": "1"}, errors(10, 81), {"dependency-down", "empty-store"}),
        (is_replaced, (), None, errors(10, 13), {"dependency-down"}),
        (crashes, CLAIM, None, errors(3, 5) + errors(30, 32), {"error"}),
        (crashes, CLAIM, None, [refused(11, A)], {"unknown"}),
        (lambda db: {1: [db._replace(is_ready=False)]}, CLAIM, None, errors(3, 5), {"error"}),
    ],
)
def test_an_outage_explains_only_the_failures_that_began_with_it(
    event, mounts, files, losses, causes
):
    assert request_causes(application(event, mounts, files), losses).keys() == causes


@pytest.mark.parametrize(
    ("name", "orchestrator", "cause"),
    [("compose/db", "compose", "restart"), ("statefulset/db", "kubernetes", "store-down")],
)
def test_a_store_that_was_replaced_between_two_slow_polls_was_down(name, orchestrator, cause):
    record = application(lambda db: {1: [db], 15: [db._replace(name="db-0 #2")]})
    record.orchestrator = record.others["db"].orchestrator = orchestrator
    record.others["db"].name, record.stalls = name, [(10, 15)]
    assert request_causes(record, errors(10, 17)).keys() == {cause}


UNREADY = {1: [A, B], 11: [A._replace(is_ready=False), B._replace(is_ready=False)], 14: [A, B]}


def test_a_probe_that_fails_with_the_database_is_not_the_busy_machines_fault():
    record = application(crashes, CLAIM, front=UNREADY)
    record.overloads, record.slow = [(0, 20)], [(9, 11)]
    [entry] = request_causes(record, [refused(12)]).values()
    assert (entry["cause"], entry["dependency"], entry["unavoidable"]) == ("unready", "db", False)
    assert entry["sentence"] == "Every Pod of web became unready when db was down."


@pytest.mark.parametrize(("slow", "cause"), [([], "unready"), ([(9, 11)], "machine")])
def test_the_machine_is_blamed_for_failed_probes_only_if_requests_were_slow(slow, cause):
    record = application(stays, front=UNREADY)
    record.overloads, record.slow = [(0, 20)], slow
    assert request_causes(record, [refused(12)]).keys() == {cause}


def test_a_store_that_is_down_explains_a_timeout_on_a_busy_machine_too():
    record = application(crashes, CLAIM)
    record.overloads = [(0, 40)]
    record.losses = [timed_out(10, A), timed_out(30, A)]
    assert [cause.kind for cause in attribute(record, record.losses)] == ["store-down", "machine"]


@pytest.mark.parametrize(("status", "cause"), [(502, "not-listening"), (500, "error")])
def test_behind_a_proxy_only_a_bad_gateway_is_a_replica_that_does_not_listen(status, cause):
    record = application(lambda api: {1: [api], 10: [api, api._replace(name="new")]})
    assert request_causes(record, errors(11, 13, status)).keys() == {cause}


def causes_after(record, *read_backs, phases=()):
    writes = [Write(str(second), second, "/") for second in range(1, 10)]
    history = WriteRecord(writes, [], [ReadBack(4.5, 4.6, 4, {}, phase="one"), *read_backs])
    history.phases = list(phases)
    totals = WriteReport(record, history).totals(history)
    return totals["verdict"], [(item["cause"], item["workload"]) for item in totals["causes"]]


GONE = {str(second): State.LOST for second in ALL}
REPLACED_AT_30 = {1: [A], 30: [B]}


def test_a_loss_that_a_cache_has_hidden_is_still_the_stores():
    record = application(crashes, (), {"/db/log": "4"}, REPLACED_AT_30)
    last = ReadBack(40, 41, 9, GONE, is_after_replacement=True)
    assert causes_after(record, ReadBack(20, 21, 9, {}), last) == ("failed", [("no-volume", "db")])


def test_writes_that_only_their_own_version_finds_stay_a_failure_after_the_rollback():
    record = application(stays, CLAIM, {"/data/a": "4"}, REPLACED_AT_30)
    phases = [(0, "one"), (30, "two"), (50, "one")]
    read_backs = [ReadBack(40, 41, 9, GONE, phase="two"), ReadBack(60, 61, 9, {}, phase="one")]
    for count in (1, 2):
        result = causes_after(record, *read_backs[:count], phases=phases)
        assert result == ("failed", [("other-version", "")])
