"""A view's thread and its actions stay with the lab that it shows."""

from __future__ import annotations

import os
import queue
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import selecting
from labkit.views import make_view
from labkit.views.common.actions import action
from tests.support.fake_lab import FakeLab, Response

LIST = action("List", ["docker", "volume", "ls", "-q"])


@contextmanager
def listening_lab(name: str) -> Iterator[tuple[Selection, FakeLab]]:
    """Serve both APIs of a lab whose only volume is called `name`."""
    lab = FakeLab(
        {
            "/events": Response(lines=[]),
            "/v1/views/changes": 0,
            "/volumes": {"Volumes": [{"Name": name, "Driver": "local"}]},
        }
    )
    with tempfile.TemporaryDirectory(prefix="lk-") as directory:
        paths = LabPaths(Path(directory, "home"), Path(directory, "run"))
        paths.prepare()
        with lab.serving(paths.docker_socket), lab.serving(paths.lab_socket):
            yield Selection.isolated(paths), lab


@pytest.fixture
def labs() -> Iterator[tuple[Any, FakeLab, FakeLab]]:
    """A view, the lab that it shows, and the lab that the kernel has selected since."""
    with listening_lab("first") as (first, shown), listening_lab("second") as (second, selected):
        with selecting(first):
            view = make_view("events", LabClient(first))
        with selecting(second):
            assert os.environ["DOCKER_HOST"] == f"unix://{second.paths.docker_socket}"
            yield view, shown, selected
        view.close()
        assert wait_until(lambda: not view.is_polling and view._listener is None, 10)


def test_a_view_polls_the_lab_that_it_was_opened_on(labs: tuple[Any, FakeLab, FakeLab]) -> None:
    view, shown, selected = labs
    shown.requests.clear()
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert wait_until(lambda: bool(shown.received("/events") and shown.received("/v1/.+")), 10)
    assert selected.requests == []


def test_an_action_runs_in_the_lab_that_the_view_shows(labs: tuple[Any, FakeLab, FakeLab]) -> None:
    view, _, selected = labs
    replies: queue.Queue[dict[str, Any]] = queue.Queue()
    view.send, view.state = replies.put, {**view.state, "actions": [LIST]}
    view._heard(view, {"type": "action", "view": "a", "id": LIST["id"]}, [])
    reply = replies.get(timeout=60)
    assert (reply["status"], reply["output"]) == (0, "first")
    assert selected.requests == []


def test_a_view_that_follows_no_lab_opens_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labkit.views.request.view.read", lambda *_: {"title": "A request"})
    view = make_view("request", LabClient(Selection.from_environment()))
    assert view.state["title"] == "A request"
    view.close()
