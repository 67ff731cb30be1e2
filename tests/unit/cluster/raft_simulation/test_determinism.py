"""A seed and a commit are a run: the same events in the same order, whatever the interpreter."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft_simulation.explore import PROFILES, explore, record
from labkit.views.raft.saved import load_piece
from tests.support.simulation import state_at

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[4]
SCRIPT = """
from hashlib import sha256
from labkit.cluster.raft_simulation.explore import PROFILES, record
for profile in sorted(PROFILES):
    print(sha256(record(7, 2.0, profile)[1].text().encode()).hexdigest())
"""


def digests(hash_seed: str) -> list[str]:
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)}
    result = subprocess.run(
        [sys.executable, "-c", SCRIPT],
        env=environment,
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    return result.stdout.split()


@pytest.mark.long
def test_a_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    first = digests("1")
    assert len(first) == len(PROFILES)
    assert first == digests("4711")


def test_tracing_does_not_change_the_run() -> None:
    plain = explore(3, 4.0)
    traced, trace = record(3, 4.0)
    assert plain == traced
    assert len(trace) > plain.events


def test_another_seed_is_another_run() -> None:
    _, ours = record(1, 1.0, "everything")
    _, repeated = record(1, 1.0, "everything")
    _, theirs = record(2, 1.0, "everything")
    assert ours.events == repeated.events
    assert ours.events != theirs.events


def test_the_raft_view_reads_a_saved_trace(tmp_path: Path) -> None:
    _, trace = record(5, 3.0, "membership")
    path = tmp_path / "run.jsonl"
    trace.save(path)
    assert len(load_piece(path)["events"]) == len(trace)
    last = state_at(trace, len(trace) - 1)
    assert last[1].keys() >= {"role", "term", "vote", "log", "commit", "peers", "timeout"}


def test_every_message_that_arrives_was_sent_before() -> None:
    _, trace = record(5, 3.0, "disorder")
    flying: set[int] = set()
    for event in trace.events:
        if event.kind == "send":
            flying.add(event.detail["id"])
        elif event.kind == "deliver":
            assert event.detail["id"] in flying
            flying.remove(event.detail["id"])
    assert any(event.kind == "deliver" for event in trace.events)


def test_a_file_that_is_no_trace_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "x"
    for text in ("", "{}\n", '{"trace":1}\n[1]\n', "hello"):
        path.write_text(text)
        with pytest.raises(InvalidParameter, match="cannot read a trace"):
            load_piece(path)
