"""Records of typical events: the cause of each loss."""

import time
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.diagnosis.findings import Subject
from labkit.client.diagnosis.load_results import LoadKind, as_shown, load_notes
from labkit.load.causes import Cause, Kind, attribute
from labkit.load.pressure import Sample, add_period
from labkit.load.record import LoadRecord, Loss
from labkit.load.wording import WORDINGS, explain_losses
from labkit.records.help_policy import help_policy, pause_advice
from tests.unit.load.records import (
    CRASHED,
    NEW,
    TIMEOUT,
    A,
    B,
    broken,
    down,
    record_of,
    refused,
    stopping,
    timed_out,
)


def kinds(record, *losses, victims=()):
    return [cause.kind for cause in attribute(record, losses, victims)]


def test_the_address_tells_a_starting_pod_from_a_stopping_one():
    record = record_of({1: [A, B], 10: [stopping(A), B, NEW], 11: [B, NEW]}, {NEW.address: [13]})
    assert kinds(record, refused(10.1, A), refused(10.1, NEW)) == ["closed", "not-listening"]
    assert kinds(record, refused(10.1, B), refused(14, NEW)) == ["unknown", "unknown"]


@pytest.mark.parametrize(("first_at", "kind"), [(7, "error"), (10.1, "closed")])
def test_an_error_that_began_before_the_stop_is_not_put_down_to_it(first_at, kind):
    record = record_of({1: [A, B], 10: [stopping(A), B], 12: [B]})
    record.losses += [
        Loss(at, at, "status", "answered 500", A.address, status=500) for at in (first_at, 10.2)
    ]
    assert kinds(record, record.losses[-1]) == [kind]


def test_without_addresses_only_an_unambiguous_cause_is_named():
    record = record_of({1: [A, B], 10: [stopping(A), B, NEW], 11: [B, NEW]})
    record.answers.clear()
    losses = refused(5), refused(10.1), refused(15)
    assert kinds(record, *losses) == ["unknown", "handover", "not-listening"]


def test_an_address_that_is_used_again_belongs_to_its_new_pod():
    heir = NEW._replace(address=A.address)
    record = record_of({1: [A, B], 10: [B], 12: [B, heir]}, {A.address: [1, 9, 15]})
    causes = attribute(record, [refused(9.9, A), refused(12.5, A)])
    assert [cause[:2] for cause in causes] == [("closed", "a"), ("not-listening", "new")]


@pytest.mark.parametrize(
    ("ended_at", "exit_code", "kind"),
    [(13, None, "cut-off"), (40, None, "killed"), (40, 137, "killed"), (40, 0, "cut-off")],
)
def test_a_request_in_flight_ends_with_an_exit_or_with_the_grace_period(ended_at, exit_code, kind):
    gone = stopping(A, is_gone=True, exit_code=exit_code)
    record = record_of({1: [A, B], 10: [stopping(A), B], ended_at + 0.1: [gone, B]})
    assert kinds(record, broken(9, ended_at)) == [kind]


def test_a_crash_is_unavoidable_only_if_the_test_caused_it():
    restarted = CRASHED._replace(is_ready=True)
    record = record_of({1: [A, B], 10: [CRASHED, B], 11: [restarted, B]}, {A.address: [1, 14]})
    losses = broken(9.8, 9.9), refused(12, A)
    assert kinds(record, *losses, victims=["a"]) == ["crash", "not-listening"]
    assert kinds(record, *losses) == ["exit", "not-listening"]


@pytest.mark.parametrize(
    ("before", "during", "kind"),
    [
        ([A, B], [down(A), B], "node"),
        ([A], [down(A)], "one-replica"),
        ([A], [CRASHED], "one-replica"),
        ([A, NEW], [down(A), down(NEW)], "one-node"),
        ([A, NEW], [stopping(A), stopping(NEW), B._replace(is_ready=False)], "one-node"),
        ([A, B], [NEW._replace(version="v2", is_ready=False)], "all-replaced"),
        ([A, B], [A._replace(is_ready=False), B._replace(is_ready=False)], "unready"),
        ([A, B], [], "no-replica"),
        ([], [], "no-replica"),
    ],
)
def test_an_outage_is_explained_by_the_replicas_that_served_last(before, during, kind):
    assert kinds(record_of({1: before, 10: during}), refused(11, A), victims=["a"]) == [kind]


@pytest.mark.parametrize("failed", [CRASHED, down(A)])
def test_a_replica_that_was_replaced_just_before_a_failure_does_not_count(failed):
    record = record_of({1: [A, B], 8: [A, stopping(B)], 9: [A], 10: [failed]})
    assert kinds(record, refused(11, A), victims=["a"]) == ["one-replica"]


def test_a_node_that_has_returned_explains_no_loss():
    restarted = A._replace(crashes=1)
    record = record_of({1: [A, B], 10: [down(A), B], 20: [restarted, B]})
    assert kinds(record, refused(15, A), refused(21, A)) == ["node", "not-listening"]


def test_an_overloaded_machine_excuses_timeouts_and_nothing_else():
    record = record_of({1: [A, B], 10: [stopping(A), B]})
    error = Loss(10, 10, "status", "answered 503", B.address)
    losses = Loss(10, 13, "timeout", TIMEOUT, B.address), refused(10, A), error
    assert kinds(record, *losses) == ["unknown", "closed", "error"]
    record.overloads.append((11, 12))
    assert kinds(record, *losses) == ["machine", "closed", "error"]


@pytest.mark.parametrize("lost_at", [9.9, 10.1, 12])
def test_the_only_replica_is_the_cause_even_if_no_poll_saw_it_down(lost_at):
    record = record_of({1: [A], 10: [A._replace(crashes=1)]}, {A.address: [1, 10.2]})
    assert kinds(record, refused(lost_at), victims=["a"]) == ["one-replica"]


@pytest.mark.parametrize(("ready_at", "kind"), [(10.4, "one-replica"), (20, "back-off")])
def test_a_restart_that_the_kubelet_delays_is_a_back_off(ready_at, kind):
    waiting, restarted = CRASHED._replace(is_backing_off=True), CRASHED._replace(is_ready=True)
    record = record_of({1: [A], 10: [waiting], ready_at: [restarted]})
    assert kinds(record, refused(10.2), victims=["a"]) == [kind]


@pytest.mark.parametrize("overloads", [[], [(9, 14)]])
def test_a_replica_at_its_cpu_limit_is_the_cause_on_any_machine(overloads):
    record = record_of({1: [A, B]})
    record.throttled, record.overloads = {"a": [(10, 11), (11, 12)]}, overloads
    otherwise = "machine" if overloads else "unknown"
    losses = (
        Loss(10, 13, "timeout", TIMEOUT, A.address),
        Loss(10, 13, "connect-timeout", TIMEOUT, A.address),
        Loss(10, 13, "timeout", TIMEOUT, B.address),
        Loss(11.5, 14.5, "timeout", TIMEOUT, A.address),
    )
    assert kinds(record, *losses) == ["cpu-limit", "cpu-limit", otherwise, otherwise]


@pytest.mark.parametrize(
    ("periods", "idle_ticks", "is_throttled", "is_overloaded"),
    [(10, 150, True, False), (10, 0, True, True), (1, 150, False, True)],
)
def test_a_replicas_own_throttling_is_no_overload(periods, idle_ticks, is_throttled, is_overloaded):
    record, calm = LoadRecord(), {"cpu": 0, "memory": 0, "io": 0}
    after = Sample(1, calm | {"cpu": 0.9}, idle_ticks, 200, {"a": periods})
    add_period(record, Sample(0, calm, 0, 0, {"a": 0}), after)
    assert (bool(record.throttled), bool(record.overloads)) == (is_throttled, is_overloaded)


def test_a_workload_that_was_scaled_to_zero_needs_no_other_cause():
    record = record_of({1: [A, NEW], 10: [stopping(A), stopping(NEW)]})
    record.set_switched_off(10, is_off=True)
    assert kinds(record, refused(11)) == ["switched-off"]


def test_replicas_that_are_replaced_on_their_node_were_not_lost_with_it():
    heir = A._replace(name="heir", is_ready=False)
    record = record_of({1: [A, NEW], 10: [stopping(A), stopping(NEW), heir]})
    assert kinds(record, refused(11)) == ["no-replica"]


def error(at, replica=None):
    return Loss(at, at, "status", "answered 503", replica.address if replica else "")


UNREADY = A._replace(is_ready=False)
BACKING_OFF = CRASHED._replace(is_backing_off=True)
STOPS = {1: [A, B], 10: [stopping(A), B], 40.1: [B]}


@pytest.mark.parametrize(
    ("samples", "loss", "words"),
    [
        ({1: [A, B]}, error(5, B), "itself answered 503"),
        ({1: [A, B]}, error(5), "itself answered 503"),
        ({1: [A, B]}, refused(5, B), "unknown (connection refused)"),
        ({1: [A, B], 10: [CRASHED, B]}, refused(10, A), "In Pod a, |exit code 137"),
        ({1: [A, B], 10: [UNREADY._replace(crashes=1), B]}, refused(10, A), "exit code unknown"),
        ({1: [A, B], 10: [down(A), B]}, refused(11, A), "Pod a on node-1"),
        ({1: [A, NEW], 10: [down(A), down(NEW)]}, refused(11, A), "the node node-1"),
        ({1: [A], 10: [BACKING_OFF]}, refused(11), "In Pod a, |CrashLoopBackOff"),
        (STOPS, broken(9, 40), "Pod a |grace period of 30 s"),
        (STOPS, broken(9, 12), "Pod a exited"),
    ],
)
def test_the_learner_is_told_which_replica_it_was_and_what_it_did(samples, loss, words):
    [cause] = explain_losses(record_of(samples), [loss])
    assert [word for word in words.split("|") if word not in cause["sentence"]] == []


@pytest.mark.parametrize(
    ("samples", "loss", "kind"),
    [
        pytest.param(STOPS, broken(10, 10.1), "closed", id="broken at once, so not in flight"),
        pytest.param(STOPS, timed_out(11, A), "unknown", id="slow, and still running"),
        pytest.param(STOPS, timed_out(38, A), "killed", id="timed out as it was killed"),
        pytest.param(STOPS, timed_out(11, A)._replace(stage="connect-timeout"), "closed", id="SYN"),
        pytest.param(
            {1: [A], 10: [stopping(A)]}, refused(11)._replace(late_for="a"), "closed", id="late"
        ),
        pytest.param({1: [A, B], 10: [CRASHED, B]}, error(9, A), "error", id="before a crash"),
        pytest.param(
            {1: [A, B], 10: [down(A), B]}, refused(9.8, A), "node", id="seen a poll later"
        ),
        pytest.param(
            {1: [A, B], 10: [down(A), B], 15: [down(UNREADY), B]},
            refused(16, A),
            "node",
            id="just noticed",
        ),
        pytest.param(
            {1: [A, B], 10: [down(A), B], 15: [down(UNREADY), B]},
            refused(25, A),
            "unknown",
            id="noticed long ago",
        ),
        pytest.param(
            {1: [A, B], 10: [CRASHED, B], 12: [stopping(CRASHED), B]},
            refused(11.8, A),
            "closed",
            id="stopped after a crash",
        ),
        pytest.param(
            {1: [A], 10: [A, NEW], 20: [A, stopping(NEW)]},
            refused(20, NEW),
            "closed",
            id="stopped unused",
        ),
    ],
)
def test_a_loss_belongs_to_what_its_replica_was_doing_then(samples, loss, kind):
    assert kinds(record_of(samples), loss) == [kind]


@pytest.mark.parametrize(
    ("answers", "loss", "kind"),
    [
        pytest.param([13], error(11, NEW), "not-listening", id="errors until the first answer"),
        pytest.param([], error(11, NEW), "error", id="errors for ever"),
        pytest.param([13], timed_out(11, NEW), "unknown", id="it was listening, but slow"),
        pytest.param([9.8, 13], refused(11, NEW), "unknown", id="answered before the poll"),
    ],
)
def test_a_new_replica_was_ready_too_early_only_until_its_first_answer(answers, loss, kind):
    assert kinds(record_of({1: [A], 10: [A, NEW]}, {NEW.address: answers}), loss) == [kind]


def test_an_answer_just_before_a_restart_was_the_old_containers():
    record = record_of({1: [A, B], 10: [A._replace(crashes=1), B]}, {A.address: [1, 9.8, 15]})
    assert kinds(record, refused(14, A)) == ["not-listening"]


def test_a_replica_that_was_there_from_the_start_is_not_blamed_for_starting():
    samples = {1: [A, B], 5: [UNREADY, B], 6: [A, B]}
    assert kinds(record_of(samples, {A.address: [9]}), refused(7, A)) == ["unknown"]


def test_a_stop_that_labkit_saw_only_after_a_stall_still_explains_a_loss():
    record = record_of({1: [A, B], 13.2: [stopping(A), B]})
    assert kinds(record, refused(10, A)) == ["unknown"]
    record.stalls.append((10, 13))
    assert kinds(record, refused(10, A)) == ["closed"]


def test_a_probe_that_failed_at_the_cpu_limit_names_the_replica():
    record = record_of({1: [A], 10: [UNREADY]})
    record.throttled = {"a": [(7, 10)]}
    assert attribute(record, [refused(10.2)]) == [Cause("cpu-limit", "a")]


@pytest.mark.parametrize("period", [(2, 5), (9, 10.2)])
def test_an_old_or_a_brief_throttling_does_not_explain_a_failed_probe(period):
    record = record_of({1: [A], 10: [UNREADY]})
    record.throttled = {"a": [period]}
    assert kinds(record, refused(10.2)) == ["unready"]


def test_an_error_names_the_replica_that_sent_it_if_that_is_known():
    causes = attribute(record_of({1: [A, B]}), [error(5, B), error(5)])
    assert [cause.replica for cause in causes] == ["b", ""]


def test_a_reused_address_belongs_to_the_new_pod_just_before_a_poll_sees_it():
    heir = NEW._replace(address=A.address)
    record = record_of({1: [A, B], 10: [B], 12: [B, heir]}, {A.address: [1, 9, 15]})
    assert attribute(record, [refused(11.8, A)]) == [Cause(Kind.NOT_LISTENING, "new")]


def test_a_replica_that_has_long_been_backing_off_is_not_blamed_for_a_new_outage():
    record = record_of({1: [BACKING_OFF, B], 10: [BACKING_OFF, down(B)]})
    assert attribute(record, [refused(11)]) == [Cause(Kind.ONE_REPLICA, "b")]


def test_a_workload_that_was_switched_off_for_a_moment_needs_no_other_cause():
    record = record_of({1: [A, NEW], 10: [stopping(A), stopping(NEW)]})
    record.set_switched_off(9.8, is_off=True)
    record.set_switched_off(10.2, is_off=False)
    assert kinds(record, refused(11)) == ["switched-off"]


def test_a_busy_machine_does_not_excuse_a_refused_connection():
    record = record_of({1: [A, B]})
    record.overloads.append((0, 20))
    assert kinds(record, refused(10, A), timed_out(10, A)) == ["unknown", "machine"]


def test_only_a_node_without_an_endpoint_may_learn_late_that_an_outage_is_over():
    record = record_of({1: [A], 5: [UNREADY], 10: [A]})
    assert kinds(record, refused(12), refused(12, A)) == ["unready", "unknown"]


@pytest.mark.parametrize(
    ("samples", "loss", "cause"),
    [
        (STOPS, refused(11), ("closed", "a", "")),
        ({1: [A], 10: [A, NEW]}, refused(11), ("not-listening", "new", "")),
        ({1: [A], 10: [A, NEW]}, timed_out(11), ("unknown", "", TIMEOUT)),
    ],
)
def test_without_addresses_the_only_replica_that_fits_is_named(samples, loss, cause):
    record = record_of(samples)
    record.answers.clear()
    assert attribute(record, [loss]) == [Cause(*cause)]


def test_the_replica_that_was_left_alone_is_named():
    record = record_of({1: [A, B], 8: [A, stopping(B)], 10: [CRASHED, stopping(B)]})
    assert attribute(record, [refused(11)]) == [Cause("one-replica", "a")]


def test_each_cause_has_its_words_and_is_in_the_manual():
    manual = Path(__file__).parents[3].joinpath("docs/fault-injection.md").read_text("utf-8")
    assert WORDINGS.keys() == set(Kind)
    assert [kind for kind in Kind if f"`{kind}`" not in manual] == []


def test_each_orchestrator_gets_its_own_words():
    record = record_of({1: [A], 10: [A, NEW]})
    losses = [refused(10, NEW), refused(11, NEW), refused(20, NEW)]
    [cause] = explain_losses(record, losses)
    assert (cause["failed"], cause["spans"]) == (3, [[10, 11], [20, 20]])
    assert cause["sentence"].startswith("Pod new ")
    assert "readinessProbe" in cause["remedy"]
    record.orchestrator = "swarm"
    [cause] = explain_losses(record, losses)
    assert cause["sentence"].startswith("Task new ")
    assert "healthcheck" in cause["remedy"]


def test_explain_repeats_the_causes_and_says_if_they_are_outdated():
    causes = explain_losses(record_of({1: [A], 10: [A, NEW]}), [refused(10, NEW)])
    load = {"id": "1", "ended_at": 20, "generation": 3, "causes": causes}
    web = Subject("Deployment", "web", "default")
    [current], [outdated] = load_notes(web, load, 3), load_notes(web, load, 4)
    assert (current.kind, current.subject) == (LoadKind.REQUESTS_LOST, web)
    assert "readinessProbe" in current.text
    assert not current.is_fault
    assert "before the latest change" not in current.text
    assert "before the latest change" in outdated.text


def test_an_exam_gets_the_verdict_without_the_causes(tmp_path):
    paths = LabPaths(tmp_path / "home", tmp_path / "run")
    pause_advice(paths, int(time.time()) + 60)
    result = {"verdict": "failed", "causes": [{"cause": "closed"}]}
    shown = as_shown({**result, "disturbances": [result]}, help_policy(paths))
    assert "closed" not in str(shown)
    assert shown["disturbances"][0]["verdict"] == "failed"
