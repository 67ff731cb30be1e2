"""Advice on a process that was refused something."""

import pytest

from labkit.commands.advice.processes import Process, explain_failure


@pytest.mark.parametrize(
    ("output", "remedies"),
    [
        ("ip: RTNETLINK answers: Operation not permitted", ["NET_ADMIN"]),
        ("hostname: sethostname: Operation not permitted", []),
        ("ping: permission denied (are you root?)", []),
        ("httpd: bind: Permission denied", []),
        ("touch: /root/a: Permission denied", ["chown"]),
        ("PermissionError: [Errno 13] Permission denied: 'orders.txt'", ["chown"]),
    ],
)
def test_chown_is_advised_only_for_a_file(output, remedies):
    advice = explain_failure(Process(["program"], output, user="1000"))
    assert [word for word in ("chown", "NET_ADMIN") if word in advice] == remedies
