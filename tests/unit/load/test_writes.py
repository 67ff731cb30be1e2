"""Whether a write is present, lost, inconsistent or unread, and what that means for a verdict."""

import pytest

from labkit.load.record import LoadRecord
from labkit.load.verdict import with_writes
from labkit.load.write_report import WriteReport
from labkit.load.writes import (
    Answer,
    ReadBack,
    State,
    Write,
    WriteRecord,
    outcomes,
    required_mentions,
    required_misses,
    result_of,
    state_of,
)


@pytest.mark.parametrize(
    ("never_written", "written", "is_asked_by_id", "mentions"),
    [
        pytest.param((404, 0), (200, 1), True, 1, id="the record has the ID"),
        pytest.param((404, 1), (200, 0), True, 0, id="only the status differs"),
        pytest.param((200, 1), (200, 2), True, 2, id="a search repeats its query"),
        pytest.param((200, 0), (200, 1), False, 1, id="a list"),
        pytest.param((200, 1), (200, 1), True, None, id="an echo is no proof"),
        pytest.param((200, 0), (200, 0), True, None, id="a page that is always there"),
        pytest.param((404, 0), (200, 0), False, None, id="a number that may be used again"),
        pytest.param((500, 0), (200, 1), True, None, id="a loss would look like an error"),
        pytest.param((0, 0), (200, 1), True, None, id="no answer to compare with"),
        pytest.param((404, 1), (404, 2), True, None, id="not found"),
    ],
)
def test_a_read_shows_a_write_only_if_it_differs_from_that_of_none(
    never_written, written, is_asked_by_id, mentions
):
    answers = Answer(*never_written), Answer(*written)
    assert required_mentions(*answers, is_asked_by_id=is_asked_by_id) == mentions


@pytest.mark.parametrize(
    ("status", "mentions", "result"),
    [
        *[(200, 1, "F"), (200, 0, "M"), (404, 1, "M"), (410, 0, "M"), (204, 0, "M")],
        *[(status, 0, "E") for status in (0, 302, 401, 429, 500, 503)],
    ],
)
def test_only_a_read_that_worked_can_miss_a_write(status, mentions, result):
    assert result_of(Answer(status, mentions), 1, Answer(200, 0)) == result


@pytest.mark.parametrize(
    ("reads", "state"),
    [
        *[("F", "present"), ("MMMF", "present"), ("FEE", "present")],
        *[("MMM", "lost"), ("MEMEM", "lost")],
        *[("", "unread"), ("EEEE", "unread"), ("MME", "unread")],
        *[("FM", "inconsistent"), ("MFEM", "inconsistent")],
    ],
)
def test_the_state_follows_from_the_reads(reads, state):
    assert state_of(reads, 3) == state


def test_more_replicas_need_more_misses():
    assert [required_misses(count) for count in (1, 2, 3)] == [3, 20, 35]


def record_of(states):
    """Return the record of one write, which each read-back has given a state, or "" if present."""
    read_backs = [
        ReadBack(index + 1, index + 1, 1, {"a": State(state)} if state else {}, "", index)
        for index, state in enumerate(states)
    ]
    return WriteRecord([Write("a", 0, "/a")], [], read_backs)


@pytest.mark.parametrize(
    ("states", "state", "verdicts"),
    [
        ([], "unread", []),
        (["", "lost", "unread"], "lost", ["passed", "failed", "passed"]),
        (["lost", "lost"], "lost", ["failed", "passed"]),
        (["lost", ""], "present", ["passed", "passed"]),
        (["unread", ""], "present", ["passed", "passed"]),
        (["", "unread"], "unread", ["passed", "inconclusive"]),
        (["inconsistent", ""], "inconsistent", ["failed", "passed"]),
    ],
)
def test_a_loss_counts_once_and_not_at_all_if_the_write_turns_up(states, state, verdicts):
    record = record_of(states)
    assert [outcome.state for outcome in outcomes(record)] == [state]
    results = WriteReport(LoadRecord(), record).by_disturbance.values()
    assert [result["verdict"] for result in results] == verdicts


def test_a_write_that_only_some_reads_found_still_existed_then():
    [outcome] = outcomes(record_of(["inconsistent", "inconsistent", "lost"]))
    assert (outcome.state, outcome.seen_at) == ("lost", 2)


def test_a_write_without_an_answer_or_a_read_back_is_never_lost():
    record = record_of([""])
    report = WriteReport(LoadRecord(), record)
    record.unknown.append(2)
    assert report.totals(record)["verdict"] == "passed"
    record.acknowledged.append(Write("b", 3, "/b"))
    totals = report.totals(record)
    assert [totals[key] for key in ("present", "lost", "unread", "unknown")] == [1, 0, 1, 1]
    assert totals["verdict"] == "inconclusive"


@pytest.mark.parametrize(
    ("requests", "writes", "verdict"),
    [
        ("survived", "failed", "failed"),
        ("inconclusive", "failed", "failed"),
        ("recovered", "inconclusive", "inconclusive"),
        ("failed", "inconclusive", "failed"),
        ("recovered", "passed", "recovered"),
    ],
)
def test_a_lost_write_fails_a_disturbance_on_any_machine(requests, writes, verdict):
    assert with_writes({"verdict": requests}, {"verdict": writes})["verdict"] == verdict
