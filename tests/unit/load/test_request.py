"""The requests that curl's flags describe, their IDs, and the secrets in their headers."""

from itertools import islice

import pytest

from labkit.base.errors import InvalidParameter
from labkit.load.options import parse_options
from labkit.load.request import (
    ID_LENGTH,
    id_pattern,
    ids,
    new_id_prefix,
    parse_request,
)

FORM = ("Content-Type", "application/x-www-form-urlencoded")


@pytest.mark.parametrize(
    ("method", "lines", "body", "expected"),
    [
        ("", [], None, ("GET", ())),
        ("", [], "", ("POST", (FORM,))),
        ("PUT", ["A:1", "A: 2:3 "], "x", ("PUT", (("A", "1"), ("A", "2:3"), FORM))),
        ("", ["content-type: text/csv"], "x", ("POST", (("content-type", "text/csv"),))),
        ("", ["Content-Type:", "Empty;"], "x", ("POST", (("Empty", ""),))),
    ],
)
def test_the_flags_mean_what_they_mean_to_curl(method, lines, body, expected):
    request = parse_request("/", method, lines, body)
    assert (request.method, request.headers) == expected


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ({"path": "orders"}, "--path must begin with /"),
        ({"method": "post"}, "cannot send the method"),
        ({"headers": ["Bearer s3cr3t"]}, "a name, a colon and a value"),
        ({"headers": ["A: s3cr3t\r\nB: c"]}, "on one line"),
        ({"headers": ["Content-Length: 1"]}, "itself"),
        ({"headers": "A: b"}, "a list of strings"),
        ({"headers": ["Host: a"], "host": "b"}, "one name"),
        ({"data": "a={{ID}}"}, "no placeholder {{ID}}"),
        ({"data": "a={{ id }}"}, "no placeholder"),
        ({"data": "a={{response.id}}"}, "no placeholder"),
        ({"data": "a=1", "read": "/"}, "cannot tell the writes apart"),
        ({"data": "a={{id}}", "read": ""}, "--read must begin with /"),
        ({"data": "a={{id}}", "read": "/{{name}}"}, "no placeholder"),
        ({"read-timeout": 0}, "read-timeout must be between"),
    ],
)
def test_a_wrong_request_is_refused_without_quoting_a_header(body, reason):
    with pytest.raises(InvalidParameter) as refused:
        parse_options(body)
    assert reason in refused.value.message
    assert "s3cr3t" not in refused.value.message


def test_a_read_has_the_writes_credentials_and_nothing_that_belongs_to_one_write():
    headers = ["Cookie: a=s3cr3t", "Idempotency-Key: {{id}}", "Accept-Encoding: gzip"]
    options = parse_options({"data": '{"a":{"b":"{{id}}"}}', "headers": headers, "read": "/"})
    assert (options.read.method, options.read.headers) == ("GET", (("Cookie", "a=s3cr3t"),))
    assert options.read.conceal("no session s3cr3t") == "no session ***"
    assert "s3cr3t" not in repr(options)


def test_no_two_runs_or_processes_share_an_id():
    prefix = new_id_prefix()
    own = [*islice(ids(prefix, 1), 11), next(ids(prefix, 255))]
    assert own == sorted(set(own))
    assert {len(identifier) for identifier in own} == {ID_LENGTH}
    text = "".join([*own, next(ids(new_id_prefix(), 1))])
    assert id_pattern(prefix).findall(text.encode()) == [item.encode() for item in own]
