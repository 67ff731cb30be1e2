"""A notebook's controller behaves the same through the proxy (`world.controller` in the manual)."""

import json

import pytest

from labkit.controller import NEW, Outcome, View, Write
from labkit.lessons.checks.state.controller_proxy import (
    handle_controller_request,
    remote_controller,
)
from labkit.lessons.checks.state.errors import Missing

WRITE = Write("pods/default/a", {"spec": {}}, NEW)


def proxy(function, limit_s=60):
    def ask(request, _timeout_s):
        response = handle_controller_request({"reconcile": function}, over_the_wire(request))
        return over_the_wire(response)

    return remote_controller("reconcile", ask, limit_s)


def over_the_wire(message):
    return json.loads(json.dumps(message))


def test_the_function_receives_the_view_the_key_and_the_time():
    view = View()
    view.put("pods/default/a", {"phase": "Running"}, 4)
    reconcile = proxy(lambda view, key, now: [Write(key, [view.value(key), now])])
    assert reconcile(view, "pods/default/a", 2.5) == [
        Write("pods/default/a", [{"phase": "Running"}, 2.5])
    ]


@pytest.mark.parametrize(
    ("result", "writes"),
    [([WRITE], [WRITE]), (Outcome([WRITE]), [WRITE]), (None, None), ([5], ["5"])],
)
def test_the_writes_come_back(result, writes):
    returned = proxy(lambda *_: result)(View(), "key", 0)
    assert repr(returned) == repr(writes)


def test_an_exception_comes_back_by_name():
    with pytest.raises(RuntimeError, match="ZeroDivisionError"):
        proxy(lambda *_: 1 / 0)(View(), "key", 0)


def test_a_name_that_is_no_function_fails_the_check():
    with pytest.raises(Missing, match="a function reconcile"):
        proxy("text")


def test_no_call_is_made_once_the_time_is_used_up():
    with pytest.raises(TimeoutError):
        proxy(lambda *_: [], limit_s=0)(View(), "key", 0)
