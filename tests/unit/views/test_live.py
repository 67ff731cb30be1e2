"""A view polls while, and only while, somebody looks."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest

from labkit.base.errors import Unavailable
from labkit.views.common import base
from labkit.views.lifecycle.view import LifecycleView
from labkit.views.namespaces.view import NamespacesView
from tests.support.fake_lab import FakeLab
from tests.unit.views.view_examples import LIFECYCLE, namespaces_example

pytestmark = pytest.mark.long

ROUTE = "/v1/views/namespaces"


@pytest.fixture
def lab() -> FakeLab:
    return FakeLab({ROUTE: namespaces_example(), "/v1/views/lifecycle": LIFECYCLE})


@pytest.fixture
def fast(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base, "_POLL_S", 0.02)


def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_a_hidden_view_does_not_poll(lab: FakeLab, fast: None) -> None:
    view = NamespacesView(lab.lab_client())
    time.sleep(0.1)
    assert len(lab.requests) == 1
    assert not view.is_polling
    view.close()


def test_a_view_polls_from_its_first_heartbeat_until_it_closes(lab: FakeLab, fast: None) -> None:
    view = NamespacesView(lab.lab_client())
    view._heard(view, {"type": "beat", "view": "a"}, [])
    view._heard(view, {"type": "beat", "view": "b"}, [])
    until(lambda: len(lab.requests) > 3)
    lab.routes[ROUTE] = {**namespaces_example(), "others": 7}
    until(lambda: view.state["others"] == 7)
    view._heard(view, {"type": "gone", "view": "a"}, [])
    assert view.is_polling
    view._heard(view, {"type": "gone", "view": "b"}, [])
    until(lambda: not view.is_polling)
    view.close()


def test_a_silent_browser_ends_the_polling(
    lab: FakeLab, fast: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "_HEARTBEAT_TIMEOUT_S", 0.1)
    view = LifecycleView(lab.lab_client())
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert view.is_polling
    until(lambda: not view.is_polling)
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert view.is_polling
    view.close()
    until(lambda: not view.is_polling)


def test_an_unchanged_view_polls_slowly_until_a_cell_runs(
    lab: FakeLab, fast: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "_QUIET_AFTER_S", 0)
    monkeypatch.setattr(base, "_QUIET_POLL_S", 3600)
    monkeypatch.setattr(base, "_kernel", base._KernelActivity())
    view = NamespacesView(lab.lab_client())
    view._heard(view, {"type": "beat", "view": "a"}, [])
    until(lambda: len(lab.requests) > 1)
    time.sleep(0.1)
    assert len(lab.requests) == 2
    base._kernel._cell_started(None)
    until(lambda: len(lab.requests) > 4)
    view.close()


def test_a_busy_kernel_does_not_count_as_a_missed_heartbeat(
    lab: FakeLab, fast: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "_HEARTBEAT_TIMEOUT_S", 0.05)
    monkeypatch.setattr(base._kernel, "_busy", True)
    view = LifecycleView(lab.lab_client())
    view._heard(view, {"type": "beat", "view": "a"}, [])
    time.sleep(0.3)
    assert view.is_polling
    base._kernel._ended()
    until(lambda: not view.is_polling)
    view.close()


def test_an_unreachable_daemon_is_shown_in_the_picture(lab: FakeLab) -> None:
    view = NamespacesView(lab.lab_client())
    lab.routes[ROUTE] = Unavailable("the daemon does not answer")
    view.refresh()
    assert view.state["error"] == "the daemon does not answer"
    assert view.state["groups"]
    assert "Not up to date: the daemon does not answer" in view.static()[1]
    lab.routes[ROUTE] = namespaces_example()
    view.refresh()
    assert view.state["error"] == ""
    view.close()


def test_the_bundle_holds_widget_drawing_and_text(lab: FakeLab) -> None:
    view = NamespacesView(lab.lab_client())
    data, _ = view._repr_mimebundle_()
    assert set(data) >= {"application/vnd.jupyter.widget-view+json", "image/svg+xml", "text/plain"}
    assert data["text/plain"].startswith("Namespaces on host default")
    view.close()


def test_an_ended_view_keeps_the_picture_of_its_last_moment(lab: FakeLab, fast: None) -> None:
    view = NamespacesView(lab.lab_client())
    view._heard(view, {"type": "beat", "view": "a"}, [])
    lab.routes[ROUTE] = {**namespaces_example(), "others": 7}
    base.end_views("the chapter was left")
    lab.routes[ROUTE] = {**namespaces_example(), "others": 0}
    until(lambda: not view.is_polling)
    view._heard(view, {"type": "beat", "view": "a"}, [])
    assert not view.is_polling
    assert (view.state["others"], view.state["error"]) == (7, "the chapter was left")


def test_a_view_says_that_its_lab_has_stopped_and_names_no_socket(lab: FakeLab) -> None:
    client = lab.lab_client()
    view = NamespacesView(client)
    view.attach(client)
    socket = client.selection.paths.docker_socket
    lab.routes[ROUTE] = Unavailable(f"Cannot connect to the Docker daemon at unix://{socket}.")
    view.refresh()
    assert view.state["error"].startswith("the lab has stopped")
    lab.routes[ROUTE] = Unavailable("Cannot connect to the Docker daemon at tcp://other:2375.")
    view.refresh()
    assert "tcp://other:2375" in view.state["error"]
    view.close()
