"""A view runs only what its state offers, as a terminal would."""

from __future__ import annotations

import queue
from collections.abc import Iterator
from typing import Any

import pytest

from labkit.client import LabClient
from labkit.client.actor import OWNER_VARIABLE, RUN_VARIABLE
from labkit.client.selection import Selection
from labkit.records.course.action_marks import action_lines, matches
from labkit.records.exam_journal import STEP_VARIABLE
from labkit.views.common.actions import action, terminal_environment
from labkit.views.common.base import LiveView, Pane

VERSION = action("Version", ["labkit", "version"])
MISTAKE = action("Mistake", ["labkit", "no such; command"])


@pytest.fixture
def view() -> Iterator[LiveView]:
    view = LiveView(lambda: {"actions": [VERSION, MISTAKE]})
    view.attach(LabClient(Selection.from_environment()))
    yield view
    view.close()


def choose(view: Any, **message: object) -> dict[str, Any]:
    replies: queue.Queue[dict[str, Any]] = queue.Queue()
    view.send = replies.put
    view._heard(view, {"type": "action", "view": "a", **message}, [])
    return replies.get(timeout=60)


def test_an_action_reports_its_command_and_output(view: LiveView) -> None:
    reply = choose(view, id=VERSION["id"])
    assert (reply["command"], reply["status"], reply["view"]) == ("labkit version", 0, "a")
    assert reply["output"].startswith("labkit 0.")


def test_no_shell_reads_the_arguments_of_an_action(view: LiveView) -> None:
    reply = choose(view, id=MISTAKE["id"])
    assert reply["status"] == 1
    assert "'no such; command' is not a labkit command" in reply["output"]


@pytest.mark.parametrize("action_id", ["labkit version", None, ["a"]])
def test_a_browser_cannot_send_a_command(view: LiveView, action_id: object) -> None:
    assert "no longer offered" in choose(view, id=action_id, command="labkit version")["objection"]


def test_a_frozen_view_offers_nothing(view: LiveView) -> None:
    view.end("as it was")
    assert view.state["actions"] == []
    assert "objection" in choose(view, id=VERSION["id"])


def test_an_action_is_no_part_of_the_running_cell(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in (RUN_VARIABLE, STEP_VARIABLE, OWNER_VARIABLE):
        monkeypatch.setenv(name, "chapter:11/cell")
    environment = terminal_environment(Selection.from_environment())
    assert environment.keys().isdisjoint({RUN_VARIABLE, STEP_VARIABLE})
    assert environment[OWNER_VARIABLE] == ""


@pytest.mark.parametrize(("sent", "width"), [(620, 620), (10**9, 940), (5, 360), ("wide", 940)])
def test_a_drawing_learns_the_width_of_its_pane(sent: object, width: int) -> None:
    pane = Pane()
    view = LiveView(lambda: {"width": pane.width}, pane=pane)
    view._heard(view, {"type": "beat", "view": "a", "width": sent}, [])
    view.refresh()
    assert view.state["width"] == width
    view.close()


def test_a_pattern_matches_a_command_in_a_cell_and_in_a_view() -> None:
    assert matches("chaos kill *", "labkit chaos kill manager-2")
    assert matches("docker exec a sh -c 'echo [x]'", '%docker exec a sh -c "echo [x]"  # why')
    assert not matches("chaos kill leader", "labkit chaos kill manager-2")
    assert matches("nodes start * | chaos restart *", "labkit chaos restart a")
    assert matches("docker exec a sh -c 'ls | wc'", "docker exec a sh -c 'ls | wc'")
    source = "%lab raft\n%lab chaos kill \\\n  a\n%lab chaos kill b"
    assert action_lines(["chaos kill *", "chaos kill *", "chaos heal"], source) == {0: 1, 1: 2}
