"""A view polls while, and only while, somebody looks."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

import pytest

from labkit.base.errors import Unavailable
from labkit.views.common import base
from labkit.views.lifecycle.view import LifecycleView
from labkit.views.namespaces.view import NamespacesView
from tests.unit.views.view_examples import LIFECYCLE, namespaces_example

pytestmark = pytest.mark.long


class Client:
    def __init__(self) -> None:
        self.asked = 0
        self.data: Any = namespaces_example()

    def json(self, method: str, path: str) -> Any:
        self.asked += 1
        if isinstance(self.data, Exception):
            raise self.data
        return self.data


@pytest.fixture
def fast(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base, "_POLL_S", 0.02)


def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_a_hidden_view_does_not_poll(fast: None) -> None:
    client = Client()
    view = NamespacesView(client)  # type: ignore[arg-type]
    time.sleep(0.1)
    assert client.asked == 1
    assert not view.is_polling
    view.close()


def test_a_view_polls_from_its_first_heartbeat_until_it_closes(fast: None) -> None:
    client = Client()
    view = NamespacesView(client)  # type: ignore[arg-type]
    view._heard(view, {"type": "beat", "view": "a"}, [])
    view._heard(view, {"type": "beat", "view": "b"}, [])
    until(lambda: client.asked > 3)
    client.data = {**namespaces_example(), "others": 7}
    until(lambda: view.state["others"] == 7)
    view._heard(view, {"type": "gone", "view": "a"}, [])
    assert view.is_polling
    view._heard(view, {"type": "gone", "view": "b"}, [])
    until(lambda: not view.is_polling)
    view.close()


def test_a_silent_browser_ends_the_polling(fast: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base, "_HEARTBEAT_TIMEOUT_S", 0.1)
    view = LifecycleView(_answering(LIFECYCLE))  # type: ignore[arg-type]
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert view.is_polling
    until(lambda: not view.is_polling)
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert view.is_polling
    view.close()
    until(lambda: not view.is_polling)


def test_an_unchanged_view_polls_slowly_until_a_cell_runs(
    fast: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "_QUIET_AFTER_S", 0)
    monkeypatch.setattr(base, "_QUIET_POLL_S", 3600)
    monkeypatch.setattr(base, "_kernel", base._KernelActivity())
    client = Client()
    view = NamespacesView(client)  # type: ignore[arg-type]
    view._heard(view, {"type": "beat", "view": "a"}, [])
    until(lambda: client.asked > 1)
    time.sleep(0.1)
    assert client.asked == 2
    base._kernel._cell_started(None)
    until(lambda: client.asked > 4)
    view.close()


def test_a_busy_kernel_does_not_count_as_a_missed_heartbeat(
    fast: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "_HEARTBEAT_TIMEOUT_S", 0.05)
    monkeypatch.setattr(base._kernel, "_busy", True)
    view = LifecycleView(_answering(LIFECYCLE))  # type: ignore[arg-type]
    view._heard(view, {"type": "beat", "view": "a"}, [])
    time.sleep(0.3)
    assert view.is_polling
    base._kernel._ended()
    until(lambda: not view.is_polling)
    view.close()


def test_an_unreachable_daemon_is_shown_in_the_picture() -> None:
    client = Client()
    view = NamespacesView(client)  # type: ignore[arg-type]
    client.data = Unavailable("the daemon does not answer")
    view.refresh()
    assert view.state["error"] == "the daemon does not answer"
    assert view.state["groups"]
    assert "Not up to date: the daemon does not answer" in view.static()[1]
    client.data = namespaces_example()
    view.refresh()
    assert view.state["error"] == ""
    view.close()


def test_the_bundle_holds_widget_drawing_and_text() -> None:
    view = NamespacesView(Client())  # type: ignore[arg-type]
    data, _ = view._repr_mimebundle_()
    assert set(data) >= {"application/vnd.jupyter.widget-view+json", "image/svg+xml", "text/plain"}
    assert data["text/plain"].startswith("Namespaces on host default")
    view.close()


def _answering(value: Any) -> Client:
    client = Client()
    client.data = value
    return client


def test_an_ended_view_keeps_the_picture_of_its_last_moment(fast: None) -> None:
    client = Client()
    view = NamespacesView(client)  # type: ignore[arg-type]
    view._heard(view, {"type": "beat", "view": "a"}, [])
    client.data = {**namespaces_example(), "others": 7}
    base.end_views("the chapter was left")
    client.data = {**namespaces_example(), "others": 0}
    until(lambda: not view.is_polling)
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert not view.is_polling
    assert (view.state["others"], view.state["error"]) == (7, "the chapter was left")
