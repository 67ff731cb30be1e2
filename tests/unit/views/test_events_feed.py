"""The events view asks again and again, and must neither miss an event nor show one twice."""

import time
from types import SimpleNamespace

from labkit.views.events.state import EventFeed


def test_a_late_event_is_shown_in_time_order(monkeypatch):
    now, reports = time.time_ns(), []

    def stream(method, path, query):
        return [
            event for event in reports if event["timeNano"] >= int(query["since"].replace(".", ""))
        ]

    engine = SimpleNamespace(stream=stream, close=lambda: None)
    monkeypatch.setattr("labkit.client.Client", lambda address: engine)
    feed = EventFeed(SimpleNamespace(json=lambda *_: {"docker_socket": "socket"}))
    reports.append({"Action": "exec_die", "timeNano": now - 1000})
    feed.fetch()
    reports.append({"Action": "destroy", "timeNano": now - 2000})
    state = feed.fetch()
    assert [row["action"] for row in state["rows"]] == ["destroy", "exec_die"]
    assert feed.fetch() == state
