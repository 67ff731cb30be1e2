"""A recorded trace may be anybody's: what it says is a number is one before anything is drawn."""

from __future__ import annotations

import copy
import json

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft_simulation.scenarios import play
from labkit.views.raft.picture import describe, draw, still
from labkit.views.raft.saved import load_piece
from labkit.views.raft.trace import RaftTrace

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture(scope="module")
def lines(tmp_path_factory):
    """A run's first line, and one event of each kind after the servers have started."""
    path = tmp_path_factory.mktemp("trace") / "run.jsonl"
    play("minority-leader").save(path)
    records = [json.loads(line) for line in path.read_text().splitlines()]
    boots, kinds = [], {}
    for event in records[1:]:
        if event[1] == "boot":
            boots.append(event)
        else:
            kinds.setdefault((event[1], str(event[3].get("message", " "))[:14]), event)
    return [records[0], *boots, *kinds.values()]


def places(value, path=()):
    """The way to every number and truth value."""
    if isinstance(value, dict):
        for key, child in value.items():
            yield from places(child, (*path, key))
    elif isinstance(value, list):
        for number, child in enumerate(value):
            yield from places(child, (*path, number))
    elif isinstance(value, int):
        yield path


def save(path, lines):
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    return path


def test_markup_in_the_place_of_any_number_is_refused(tmp_path, lines):
    load_piece(save(tmp_path / "run.jsonl", lines))
    tried = 0
    for way in places(lines[1:]):
        changed = copy.deepcopy(lines)
        at = changed[1:][way[0]]
        for step in way[1:-1]:
            at = at[step]
        at[way[-1]] = MARKUP
        with pytest.raises(InvalidParameter, match=f"line {way[0] + 2}: "):
            load_piece(save(tmp_path / "run.jsonl", [lines[0], *changed[1:]]))
        tried += 1
    assert tried > 100


def test_markup_in_texts_stays_text(tmp_path, lines):
    named = {**lines[0], "title": MARKUP, "names": {"1": MARKUP}}
    events = [
        event for event in copy.deepcopy(lines[1:]) if event[1] in ("boot", "note", "propose")
    ]
    for event in events:
        event[3] = dict.fromkeys(event[3], MARKUP)
    trace = RaftTrace.of(load_piece(save(tmp_path / "run.jsonl", [named, *events])))
    for at in range(len(trace.events)):
        assert "<img" not in draw(trace, at)
    assert MARKUP in describe(trace, 0)


def test_a_saved_trace_cannot_pose_as_the_tour(tmp_path, lines):
    path = save(tmp_path / "run.jsonl", [{**lines[0], "interventions": [MARKUP]}, *lines[1:]])
    assert "guided tour" not in still(RaftTrace.of(load_piece(path)), 4)[1]


@pytest.mark.parametrize(
    "line",
    [
        "[]", "{}", "3", "null", '[0,"boot",1,{}]', '[0,"boot",9,{},{"term":1}]', "[" * 5000,
        '[0,"send",1,{"id":1},{}]', '[0,"send",1,{"id":1,"to":2,"message":["Vote"]},{}]',
        '[0,"send",1,{"id":1,"to":2,"message":["Append",1,2]},{}]', '[true,"tick",0,{},{}]',
        '[0,"tick",1,{},{"role":"<b>"}]', '[0,"tick",1,{},{"peers":{"<b>":[1,2]}}]',
    ],
)  # fmt: skip
def test_a_line_that_is_no_event_is_named(tmp_path, lines, line):
    path = save(tmp_path / "run.jsonl", lines)
    path.write_text(path.read_text() + line + "\n")
    with pytest.raises(InvalidParameter, match=f"line {len(lines) + 1}: "):
        load_piece(path)
