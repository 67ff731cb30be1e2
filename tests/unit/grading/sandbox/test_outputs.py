"""One cell's outputs: merged, updated, cleared and bounded as a front end would show them."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.grading.sandbox.outputs import CellOutputs
from labkit.records.course.answers import parse_answers


def test_neighbouring_text_of_one_stream_is_one_output() -> None:
    outputs = CellOutputs(100)
    outputs.stream("stdout", "a")
    outputs.stream("stdout", "b")
    outputs.stream("stderr", "c")
    assert [(output["name"], output["text"]) for output in outputs.finished()] == [
        ("stdout", "ab"),
        ("stderr", "c"),
    ]


def test_output_over_the_limit_is_counted_and_dropped() -> None:
    outputs = CellOutputs(10)
    for _ in range(1000):
        outputs.stream("stdout", "x" * 1000)
    outputs.display({"data": {"text/html": "y" * 100}})
    assert outputs.dropped_bytes > 999_990
    displayed = outputs.finished()
    assert displayed[0]["text"] == "x" * 10
    assert "more bytes of output were not kept" in displayed[-1]["text"]


def test_an_update_replaces_the_display_of_the_same_id() -> None:
    outputs = CellOutputs(1000)
    first: dict[str, Any] = {"data": {"text/plain": "0 %"}, "transient": {"display_id": "p"}}
    outputs.display(first)
    outputs.display({**first, "data": {"text/plain": "100 %"}, "update": True})
    [output] = outputs.finished()
    assert output["data"] == {"text/plain": "100 %"}
    assert "_id" not in output


def test_clear_waits_for_the_next_output_when_asked() -> None:
    outputs = CellOutputs(1000)
    outputs.stream("stdout", "old")
    outputs.clear(wait=True)
    assert len(outputs.items) == 1
    outputs.stream("stdout", "new")
    assert [output["text"] for output in outputs.finished()] == ["new"]


def test_malformed_display_data_becomes_an_empty_display() -> None:
    outputs = CellOutputs(1000)
    outputs.display({"data": "text", "metadata": [1], "transient": None})
    assert outputs.finished()[0]["data"] == {}


@pytest.mark.parametrize("data", [b"", b"[1]", b"{", b"\xff", b"[" * 90_000, b"1" * (2 << 20)])
def test_a_malformed_answers_file_gives_no_answers(data: bytes) -> None:
    assert parse_answers(data) == {}


def test_a_cell_keeps_a_limited_number_of_outputs() -> None:
    outputs = CellOutputs(1 << 20)
    for _ in range(2000):
        outputs.display({"data": {}})
    *displays, notice = outputs.finished()
    assert 0 < len(displays) < 2000
    assert "not kept" in notice["text"]
