"""The events view asks again and again, and must neither miss an event nor show one twice."""

import time

from labkit.views.events.state import EventFeed
from tests.support.fake_lab import FakeLab, Response


def test_a_late_event_is_shown_in_time_order(monkeypatch):
    now, reports = time.time_ns(), []

    def events(request):
        since_ns = int(request.query["since"].replace(".", ""))
        return Response(lines=[event for event in reports if event["timeNano"] >= since_ns])

    lab = FakeLab({"/events": events})
    monkeypatch.setattr("labkit.client.Client.of_lab", lambda _: lab.client())
    feed = EventFeed(lab.lab_client())
    reports.append({"Action": "exec_die", "timeNano": now - 1000})
    feed.fetch()
    reports.append({"Action": "destroy", "timeNano": now - 2000})
    state = feed.fetch()
    assert [row["action"] for row in state["rows"]] == ["destroy", "exec_die"]
    assert feed.fetch() == state
