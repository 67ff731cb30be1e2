"""Advice on a process that was refused something."""

import re

import pytest

from labkit.client.diagnosis.processes import Process, explain_failure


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


@pytest.mark.parametrize("output", ["touch: /a: Permission denied", "bind: Permission denied"])
def test_root_is_not_advised_where_less_will_do(output):
    assert "root" not in explain_failure(Process(["sh"], output, user="1000", has_dockerfile=False))


@pytest.mark.parametrize(
    "output",
    [
        "ModuleNotFoundError: No module named 'flask'",
        "Error: Cannot find module 'express'",
        "python: can't open file '/app.py': [Errno 2] No such file",
        "sh: cd: can't cd to /app: No such file",
        'exec: "./start.sh": permission denied',
        "touch: /x: Permission denied",
    ],
)
def test_advice_on_an_image_that_the_user_has_not_built_needs_no_dockerfile(output):
    advice = explain_failure(Process(["sh"], output, user="1000", has_dockerfile=False))
    assert not re.search(r"Dockerfile|stage|\b(COPY|RUN|ENV|ARG|USER|WORKDIR)\b", advice)
