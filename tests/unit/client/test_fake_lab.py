"""The fake lab fails a test that sends an unexpected request, and runs the real clients."""

import threading

import pytest

from labkit.base.errors import Conflict, Unavailable
from labkit.client import ApiError, LabClient
from labkit.client.selection import Selection
from tests.support.fake_lab import FakeLab


def test_a_request_without_a_route_fails_the_test():
    client = FakeLab({"/v1/nodes": []}).lab_client()
    with pytest.raises(pytest.fail.Exception, match="no route for DELETE /v1/nodes"):
        client.json("DELETE", "/v1/nodes")


def test_a_request_without_a_route_on_a_socket_is_reported_to_pytest(short_tmp, monkeypatch):
    reports = []
    monkeypatch.setattr(threading, "excepthook", reports.append)
    with FakeLab().serving(short_tmp / "s") as address, pytest.raises(Unavailable):
        LabClient(Selection.from_environment(), address).json("GET", "/v1/nodes")
    assert [str(report.exc_value) for report in reports] == [
        "the fake lab has no route for GET /v1/nodes"
    ]


def test_the_route_that_was_added_last_wins():
    lab = FakeLab({"GET /v1/nodes": "first", "/v1/.*": "second"})
    assert lab.lab_client().json("GET", "/v1/nodes") == "second"
    lab.on("GET", "/v1/nodes", "third")
    assert lab.lab_client().json("GET", "/v1/nodes") == "third"


def test_an_error_reaches_the_client_with_its_status_and_hint():
    client = FakeLab({"/info": Conflict("busy", hint="wait")}).client()
    with pytest.raises(ApiError, match="busy") as caught:
        client.json("GET", "/info")
    assert (caught.value.status, caught.value.hint) == (409, "wait")
