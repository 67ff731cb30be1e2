"""A scenario as plain data: the keys of labkit.toml, which POST /v1/loads also takes as JSON.

    setup = [
      'POST /register {"name": "{{user}}", "password": "{{password}}"}',
      {request = 'POST /login {"name": "{{user}}", …}', capture = {token = "json $.token"}},
    ]
    headers = ["Authorization: Bearer {{token}}"]
    write = 'POST /orders {"item": "{{id}}"}'
    read = {request = "/orders/{{response.id}}", until = 'json $.state == "done"'}

No message quotes a body or a header, which may hold a secret.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from difflib import get_close_matches
from typing import NotRequired, TypedDict

from labkit.base.errors import InvalidParameter
from labkit.load.captures import as_text, parse_query
from labkit.load.request import ID, PLACEHOLDER, Request, check_path, parse_request, placeholders
from labkit.load.scenario import (
    ENVIRONMENT_PREFIX,
    GENERATED,
    RESPONSE_PREFIX,
    Condition,
    Scenario,
    Step,
    is_for_one_write,
)

EXAMPLES = {
    "setup": """[{request = 'POST /login {"key": "{{env.KEY}}"}', capture = {token = "json $.token"}}]""",  # noqa: E501
    "headers": '["Accept: application/json", "@.env.headers"]',
    "write": """'POST /orders {"item": "{{id}}"}'""",
    "read": '"/orders/{{response.id}}"',
    "rate": "5",
}
RATE_MAX = 500.0
_STEPS_MAX = 50
_STEP_KEYS = {
    "setup": ("request", "headers", "capture", "once"),
    "write": ("request", "headers", "capture"),
    "read": ("request", "headers", "until"),
}
_CONDITION = re.compile(r'(.*\S) (==|!=) ("(?:[^"\\]|\\.)*"|[^\s"\'\]]+)')
_CAPTURE_NAME = re.compile(r"[A-Za-z_][\w-]*", re.ASCII)


class StepTable(TypedDict):
    """A step with more than its `request`, which is `METHOD PATH [BODY]` or only a path."""

    request: str
    headers: NotRequired[list[str]]
    capture: NotRequired[dict[str, str]]
    once: NotRequired[bool]
    until: NotRequired[str]


class ScenarioTable(TypedDict, total=False):
    """What a program writes. `parse_scenario` takes none of these types on trust."""

    setup: list[str | StepTable]
    headers: list[str]
    write: str | StepTable | list[str | StepTable]
    read: str | StepTable
    rate: float


def parse_scenario(table: Mapping[str, object]) -> Scenario:
    """Return the scenario of a table, which needs at least `write`. Raises InvalidParameter."""
    with _reading("headers"):
        steps = _Steps(_texts(table.get("headers", [])))
    with _reading("setup"):
        setup = [steps.parse(item, "setup") for item in _items(table.get("setup", []))]
    with _reading("write"):
        if not (items := _items(table.get("write", []))):
            raise InvalidParameter("is missing")
        before = [steps.parse(item, "write") for item in items[:-1]]
        steps.known.add("id")
        write = steps.parse(items[-1], "write", is_write=True)
    scenario = Scenario(setup=setup, before_write=before, write=write, rate=parse_rate(table))
    if "read" not in table:
        return scenario
    with _reading("read"):
        read, until = steps.parse(table["read"], "read").request, None
        if isinstance(table["read"], dict) and "until" in table["read"]:
            until = _condition(_text(table["read"]["until"]))
            steps.check_placeholders([until.query.argument, until.value], "read")
    scenario = replace(scenario, read=read, until=until).with_response_fields()
    with _reading("write"):
        if not scenario.tells_writes_apart:
            raise InvalidParameter(
                f"must contain {ID}, by which each write is found again, unless `read` asks by a "
                "key from its response"
            )
    return scenario


def parse_rate(table: Mapping[str, object]) -> float:
    """Return a table's `rate`, or 0 without one. Raises InvalidParameter."""
    if "rate" not in table:
        return 0.0
    rate = table["rate"]
    with _reading("rate"):
        if isinstance(rate, bool) or not isinstance(rate, int | float) or not 0 < rate <= RATE_MAX:
            raise InvalidParameter(f"must be a number between 0 and {RATE_MAX:.0f}")
    return float(rate)


@contextmanager
def _reading(key: str) -> Iterator[None]:
    """Name the key in an error, and show an example."""
    try:
        yield
    except InvalidParameter as error:
        hint = error.hint or f"as in: {key} = {EXAMPLES[key]}"
        raise InvalidParameter(f"`{key}` {error.message}", hint=hint) from None


@contextmanager
def _as_invalid() -> Iterator[None]:
    """Reword an error that speaks of curl's flags."""
    try:
        yield
    except InvalidParameter as error:
        raise InvalidParameter(f"is not valid: {re.sub(r'^-.: ', '', error.message)}") from None


class _Steps:
    """A reader of a scenario's steps in their order, which knows the values that exist so far."""

    def __init__(self, header_lines: list[str]) -> None:
        with _as_invalid():
            parse_request("/", lines=header_lines)
        self._header_lines = header_lines
        self.known = set(GENERATED)

    def parse(self, item: object, key: str, *, is_write: bool = False) -> Step:
        fields = item if isinstance(item, dict) else {"request": item}
        if "request" not in fields or fields.keys() - set(_STEP_KEYS[key]):
            others = ", ".join(_STEP_KEYS[key][1:])
            raise InvalidParameter(f"must have a `request` in a table, and may have {others}")
        own = _texts(fields.get("headers", []))
        common = self._header_lines if is_write else self._shared_headers()
        lines = [line for line in common if _name_of(line) not in map(_name_of, own)] + own
        request = _request(_text(fields["request"]), lines)
        self.check_placeholders(request.texts, key)
        if not isinstance(once := fields.get("once", False), bool):
            raise InvalidParameter("must have true or false for `once`")
        if not isinstance(captures := fields.get("capture", {}), dict):
            raise InvalidParameter('must have a table for `capture`: {token = "json $.token"}')
        queries = {}
        for name, query in captures.items():
            if name == "id" or not _CAPTURE_NAME.fullmatch(name):
                raise InvalidParameter(f"cannot capture a value as {name!r}: choose another name")
            text = _text(query)
            with _as_invalid():
                queries[name] = parse_query(text)
            self.check_placeholders([text], key)
        self.known |= queries.keys()
        return Step(request, queries, once)

    def _shared_headers(self) -> list[str]:
        """Return the `headers` for a step other than the write. A login gets no token yet."""
        return [
            line
            for line in self._header_lines
            if not is_for_one_write(_name_of(line), line)
            and all(self._is_known(name, "") for name in placeholders([line]))
        ]

    def _is_known(self, name: str, key: str) -> bool:
        is_field = key == "read" and name.startswith(RESPONSE_PREFIX)
        return name in self.known or name.startswith(ENVIRONMENT_PREFIX) or is_field

    def check_placeholders(self, texts: list[str], key: str) -> None:
        for match in (match for text in texts for match in PLACEHOLDER.finditer(text)):
            if not self._is_known(match[1], key) or (match[1] == "id" and match[0] != ID):
                similar = get_close_matches(match[1].lower(), self.known, n=1)
                hint = "capture it in an earlier request, or write {{env.NAME}} for a secret"
                raise InvalidParameter(
                    f"is not valid: there is no placeholder {match[0]} here",
                    hint=f"did you mean {{{{{similar[0]}}}}}?" if similar else hint,
                )


def _request(line: str, header_lines: list[str]) -> Request:
    """Return the request for `METHOD PATH [BODY]`, or for only a path."""
    line = line.strip()
    line = f"GET {line}" if line.startswith(("/", "{{")) else line
    # A group inside the possessive repetition would make Python 3.11's re raise SystemError.
    match = re.fullmatch(r"(\S+)\s+((?:\{\{[\w.\s-]+\}\}|\S)++)\s*(.*)", line, re.DOTALL)
    if not match or (match[1] == "GET" and match[3]):
        raise InvalidParameter("must be a method, a path, and perhaps a body")
    method, path, body = match[1], match[2], match[3]
    types = [line for line in header_lines if _name_of(line) == "content-type"]
    looks_like_json = body.startswith(("{", "[")) and not PLACEHOLDER.match(body)
    if looks_like_json and all("json" in line for line in types):
        _check_json(body)
        header_lines = header_lines if types else [*header_lines, "Content-Type: application/json"]
    start = PLACEHOLDER.match(path)
    begins_with_url = start and start[1] != "id"
    with _as_invalid():
        check_path("the path", f"/{path}" if begins_with_url else path)
        return parse_request(path, method, header_lines, body or None)


def _check_json(body: str) -> None:
    # A captured number may stand without quotation marks, but an ID may not.
    sample = PLACEHOLDER.sub(lambda match: ("x" if match[0] == ID else "1") * len(match[0]), body)
    try:
        json.loads(sample)
    except (ValueError, RecursionError) as error:
        reason = "it is too large or too deep"
        if isinstance(error, json.JSONDecodeError):
            reason = f"{error.msg.removesuffix(' at')} at character {error.pos + 1}"
        raise InvalidParameter(
            f"has a body that is not valid JSON: {reason}",
            hint="JSON needs straight double quotes, so put single ones around the request: "
            + EXAMPLES["write"],
        ) from None


def _condition(text: str) -> Condition:
    hint = """as in: until = 'json $.state == "done"'"""
    if not (match := _CONDITION.fullmatch(text.strip())):
        raise InvalidParameter("must compare a value with == or != in `until`", hint=hint)
    try:
        value = as_text(json.loads(match[3]))
    except (ValueError, RecursionError):
        value = match[3]
    with _as_invalid():
        return Condition(parse_query(match[1]), match[2] == "==", value)


def _name_of(header_line: str) -> str:
    return re.split("[:;]", header_line)[0].lower()


def _items(value: object) -> list[object]:
    if isinstance(value, list) and len(value) > _STEPS_MAX:
        raise InvalidParameter(f"can have at most {_STEPS_MAX} requests")
    return value if isinstance(value, list) else [value]


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise InvalidParameter("must be a text in quotation marks")
    return value


def _texts(value: object) -> list[str]:
    return [_text(item) for item in (value if isinstance(value, list) else [value])]
