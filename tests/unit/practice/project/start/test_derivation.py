"""The scenario that follows from a recording, and that no secret is in it."""

from __future__ import annotations

import json
import random
import tomllib
from contextlib import suppress
from urllib.parse import quote, quote_plus, urlencode

import pytest

from labkit.base.errors import InvalidParameter
from labkit.load.request import Request
from labkit.load.scenario_table import parse_scenario
from labkit.practice.project.start.derivation import derive
from labkit.practice.project.start.description import Description
from labkit.practice.project.start.recording import Recorded
from tests.support.seed import SEED

WORD, PASSWORD, TOKEN = "walrus482", 'h&n"ter 2/é', "eyJhbGciOi.J9x8y7z6w5.sig"
BEARER = {"Authorization": f"Bearer {TOKEN}"}


def seen(line: str, sent=None, reply: object = "", status=200, *, headers=None, **returned):
    """Return an exchange. A dict is sent as JSON, and a list of pairs as a form."""
    method, _, path = line.rpartition(" ")
    lines = {"Host": "localhost:8000", "User-Agent": "curl", "Accept": "*/*", **(headers or {})}
    if isinstance(sent, dict):
        lines["Content-Type"], sent = "application/json", json.dumps(sent)
    elif isinstance(sent, list):
        lines["Content-Type"], sent = "application/x-www-form-urlencoded", urlencode(sent)
    if not isinstance(reply, str):
        returned["content_type"], reply = "application/json", json.dumps(reply)
    request = Request(method or "GET", path, tuple(lines.items()), sent)
    pairs = [(name.replace("_", "-"), value) for name, value in returned.items()]
    return Recorded(request, status, pairs, reply.encode(errors="replace"))


def form(token: str, password: str = "") -> str:
    secret = f'<input type="password" name="{password}">' if password else ""
    return f'<form><input type="hidden" name="csrf" value="{token}">{secret}</form>'


def first(*recording: Recorded, **dotenv: str):
    return derive(recording, WORD, dotenv)[0].table


def use(headers=None) -> list[Recorded]:
    return [
        seen("POST /notes", {"text": WORD}, {"id": 1}, 201, headers=headers),
        seen("/notes", None, [{"text": WORD}], headers=headers),
    ]


def test_a_read_by_key_comes_before_a_list() -> None:
    recording = [*use(), seen("/notes/1", None, {"text": WORD})]
    assert [proposal.table for proposal in derive(recording, WORD, {})] == [
        {"write": 'POST /notes {"text": "{{id}}"}', "read": read}
        for read in ("/notes/{{response.id}}", "/notes")
    ]


def test_the_last_proposal_keeps_a_page_that_may_have_created_the_tables() -> None:
    recording = [seen("/install"), seen("/logo.png"), seen("/install"), *use()]
    setups = [proposal.table.get("setup") for proposal in derive(recording, WORD, {})]
    assert setups == [None, ["/install"]]


def test_the_redirect_of_a_shortener_is_its_read() -> None:
    url = f"https://shop.test/{WORD}"
    assert first(
        seen("POST /links", {"url": url}, {"short_code": "aB-x"}),
        seen(f"/{WORD}", None, "", 308, location=f"/{WORD}/"),
        seen("/aB-x", None, "", 307, location=url),
    ) == {
        "write": 'POST /links {"url": "https://shop.test/{{id}}"}',
        "read": "/{{response.short_code}}",
    }


def test_an_account_is_created_anew_and_its_token_captured() -> None:
    account = {"email": "ann@shop.test", "password": PASSWORD}
    generated = '{"email": "{{user}}@example.com", "password": "{{password}}"}'
    assert first(
        seen("POST /login", account, {"error": "no such user"}, 401),
        seen("POST /register", account, {"id": 1}, 201),
        seen("POST /login", account, {"data": {"token": TOKEN}}),
        seen("/me", None, {"token": TOKEN}, headers=BEARER),
        *use(BEARER),
    ) == {
        "setup": [
            {"request": f"POST /register {generated}", "once": True},
            {"request": f"POST /login {generated}", "capture": {"token": "json $.data.token"}},
        ],
        "headers": ["Authorization: Bearer {{token}}"],
        "write": 'POST /notes {"text": "{{id}}"}',
        "read": "/notes",
    }


def test_forms_get_their_tokens_and_a_mistyped_login_is_left_out() -> None:
    def login(token: str, password: str) -> list[tuple[str, str]]:
        return [("csrf", token), ("user", "admin"), ("wort", password)]

    recording = [
        seen("/login", None, form("a1" * 8, "wort"), set_cookie="sid=1"),
        seen("POST /login", login("a1" * 8, "mistyped"), form("b2" * 8, "wort")),
        seen("POST /login", login("b2" * 8, PASSWORD), "", 302, location="/"),
        seen("/about"),
        seen("/new", None, form("c3" * 8)),
        seen("POST /new", [("csrf", "c3" * 8), ("t", f"a {WORD}")], "", 303, location="/n/7"),
        seen("/n/7", None, WORD),
    ]
    proposal = derive(recording, WORD, {})[0]
    assert proposal.variables == {"LOGIN_PASSWORD": PASSWORD}
    assert proposal.table == {
        "setup": [
            {"request": "/login", "capture": {"csrf": "form csrf"}},
            "POST /login csrf={{csrf}}&user=admin&wort={{env.LOGIN_PASSWORD}}",
        ],
        "write": [
            {"request": "/new", "capture": {"csrf_2": "form csrf"}},
            {
                "request": "POST /new csrf={{csrf_2}}&t=a+{{id}}",
                "capture": {"location": "header Location"},
            },
        ],
        "read": "{{location}}",
    }
    assert "{{env.ADMIN}}" in first(*recording, ADMIN=PASSWORD)["setup"][1]


def test_each_first_key_is_traced_to_the_thing_that_it_names() -> None:
    table = first(
        seen("POST /boards", {"name": "b"}, {"id": 1}),
        seen("POST /labels", {"name": "l"}, {"id": 1}),
        seen("POST /boards/1/cards", {"t": WORD, "labelId": 1, "size": 1}, {"id": 1}),
        seen("/boards/1/cards/1", None, {"t": WORD}),
    )
    assert [step["capture"] for step in table["setup"]] == [
        {"board_id": "json $.id"},
        {"label_id": "json $.id"},
    ]
    body = '{"t": "{{id}}", "labelId": {{label_id}}, "size": 1}'
    assert table["write"] == f"POST /boards/{{{{board_id}}}}/cards {body}"
    assert table["read"] == "/boards/{{board_id}}/cards/{{response.id}}"


def test_a_token_is_found_in_a_cookie_or_a_script_and_foreign_cookies_are_dropped() -> None:
    headers = {"X-XSRF": "ab=12cd34ef", "X-Page": "9f8e7d6c5b", "Cookie": "jupyter=s3cr3tc00kie"}
    page = seen("/", None, 'var page = "9f8e7d6c5b";', set_cookie="XSRF=ab%3D12cd34ef; Path=/")
    table = first(page, *use(headers))
    assert table["setup"][0]["capture"] == {
        "xsrf": "cookie XSRF",
        "x_page": r'regex var page = "([\w-]+)',
    }
    assert "jupyter" not in str(table)


@pytest.mark.parametrize(
    "recording",
    [
        [seen("POST /in", {"u": "ann", "p": "hunter22"}, {"t": TOKEN}), *use(BEARER)],
        [seen("POST /gql", {"query": 'mutation {login(password: "hunter22")}'}, {}), *use()],
        [seen("POST /soap", "<a><Password>hunter22</Password></a>"), *use()],
        [seen("/login?user=ann&pwd=hunter22", set_cookie="s=1"), *use()],
        [seen("POST /join", {"password": "hunter22", "again": "hunter22"}, {}), *use()],
        use({"Authorization": "Basic hunter22"}),
        use({"X-Shop": "hunter22"}),
        [seen(f"POST /n?api_key=hunter22&t={WORD}"), seen("/n/hunter22", None, WORD)],
    ],
)
def test_no_proposal_has_a_secret(recording: list[Recorded]) -> None:
    proposals = derive(recording, WORD, {})
    assert proposals
    assert "hunter22" not in repr(proposals)


@pytest.mark.parametrize(
    ("recording", "message"),
    [
        ([seen("/")], "no request has contained"),
        ([seen("POST /n", {"t": WORD}, "", 422)], "status 422"),
        ([seen("POST /n", {"t": WORD}, {"t": WORD})], "no later response"),
        ([use()[0], seen("PUT /notes/1", {"done": True}, {"t": WORD})], "no later response"),
    ],
)
def test_an_incomplete_use_says_what_it_lacks(recording: list[Recorded], message: str) -> None:
    with pytest.raises(InvalidParameter, match=message):
        derive(recording, WORD, {})


_NOISE = (
    *("", "1", "7", "{{id}}", "{{env.HOME}}", "{{", "}}", "'", '"', "\\", "%", "%zz", "\0", "\n"),
    *("é", "\ud800", "\x7f", "/", "//x", "a=b&c", "[", "{", "$.a", "a b", "a@b.c", "x" * 300),
    *(TOKEN, WORD, f"the {WORD}", form(TOKEN), "id", "token", "query", "name", "next", "http://["),
)


def _value(rng: random.Random, depth: int = 0) -> object:
    match rng.randrange(6 if depth < 2 else 4):
        case 0:
            return rng.choice([None, True, 1, 7, 1.5, 10**30])
        case 4:
            return [_value(rng, depth + 1) for _ in range(rng.randrange(3))]
        case 5:
            return {rng.choice(_NOISE): _value(rng, depth + 1) for _ in range(rng.randrange(4))}
    return "".join(rng.choices(_NOISE, k=rng.choice([1, 1, 2])))


def _exchange(rng: random.Random) -> Recorded:
    def text() -> str:
        return rng.choice(_NOISE).encode(errors="replace").decode()

    path = rng.choice(["/login", "/notes", "/notes/1", f"/{quote(text())}", f"/?q={quote(text())}"])
    fields = {text(): _value(rng), rng.choice(["password", "text"]): rng.choice([WORD, PASSWORD])}
    fields["text"] = WORD if "text" in fields else "x"
    pairs = [(name, str(value).encode(errors="replace")) for name, value in fields.items()]
    sent = rng.choice([None, None, fields, pairs, text(), "[" * 2000])
    name = rng.choice(["Authorization", "Cookie", "X-A", "Origin", "Content-Type", "Host"])
    return seen(
        f"{'GET' if sent is None else rng.choice(['POST', 'POST', 'PUT'])} {path}",
        sent,
        rng.choice([_value(rng), {"id": 1, "token": TOKEN, "text": WORD}, WORD]),
        rng.choice([200, 200, 200, 201, 302, 307, 401, 500]),
        headers={name: rng.choice([text(), TOKEN])} if rng.random() < 0.3 and not sent else {},
        **{rng.choice(["location", "set_cookie", "x_token"]): text()},
    )


def test_any_recording_gives_an_error_or_files_that_read_back_without_the_password() -> None:
    rng, proposals = random.Random(SEED), []
    for _ in range(300):
        recording = [_exchange(rng) for _ in range(rng.randrange(1, 8))]
        with suppress(InvalidParameter):
            proposals += derive(recording, WORD, {"HOME": "/home/ann"})
    assert len(proposals) > 30
    for proposal in proposals:
        text = Description(dict(proposal.table)).text
        assert tomllib.loads(text) == proposal.table
        assert parse_scenario(proposal.table).environment_names == sorted(proposal.variables)
        assert "env.HOME}}" not in text.replace("{ {env.HOME}}", "")
        for encoded in (PASSWORD, quote_plus(PASSWORD, "/"), json.dumps(PASSWORD)[1:-1]):
            assert encoded not in str(proposal.table).replace("\\\\", "\\")


def test_any_table_gives_an_error_or_a_scenario() -> None:
    rng, accepted = random.Random(SEED), 0
    lines = ("/n", "/n/{{response.id}}", 'POST /n {"a": "{{id}}"}', "POST /n a={{id}}&b={{t}}")

    def step() -> object:
        line = rng.choice(lines) + rng.choice(["", "", "", *_NOISE[:12]]) * (rng.random() < 0.3)
        key = rng.choice(["headers", "capture", "once", "until"])
        query = f"{rng.choice(['json', 'regex', 'form'])} {rng.choice(_NOISE)}"
        extra = rng.choice([_value(rng), {"t": query}, f"{query} == {rng.choice(_NOISE)}"])
        return rng.choice([line, line, line, _value(rng), {"request": line, key: extra}])

    for _ in range(2000):
        table = {"write": step(), "read": step()}
        table |= {rng.choice(["setup", "headers", "rate"]): step()} if rng.random() < 0.5 else {}
        with suppress(InvalidParameter):
            accepted += parse_scenario(table).tells_writes_apart
    assert accepted > 10
