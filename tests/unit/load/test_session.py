"""Scenarios against small applications with a login: by a token, and by a form with a cookie."""

import asyncio
import json
import secrets
from unittest.mock import AsyncMock, Mock
from urllib.parse import parse_qs

import pytest

from labkit.load import controls, session
from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.options import parse_options
from labkit.load.request import Request
from labkit.load.run import Load
from labkit.load.subject import Observation
from tests.unit.load.servers import Visitor, serving

ACCOUNT = '{"name": "{{user}}", "password": "{{password}}"}'
TOKEN_SCENARIO = {
    "setup": [
        f"POST /register {ACCOUNT}",
        {"request": f"POST /login {ACCOUNT}", "capture": {"token": "json $.data.token"}},
    ],
    "headers": ["Authorization: Bearer {{token}}"],
    "write": {"request": 'POST /notes {"a": "{{id}}"}', "capture": {"url": "header Location"}},
    "read": "{{url}}",
}
FORM_SCENARIO = {
    "setup": ["POST /enter name={{user}}&password={{password}}"],
    "write": [
        {"request": "/new", "capture": {"csrf": "form _csrf"}},
        "POST /notes text={{id}}&_csrf={{csrf}}",
    ],
    "read": "/notes",
}


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(controls, "PAUSE_S", 0.001)
    monkeypatch.setattr(session, "_LOGIN_PAUSE_S", 0)


class TokenApplication:
    def __init__(self):
        self.accounts, self.tokens, self.notes, self.logins = [], set(), [], 0

    def __call__(self, call):
        if call.path == "/register":
            is_known = call.body in self.accounts
            self.accounts.append(call.body)
            return (409 if is_known else 201), {}
        if call.path == "/login":
            assert (call.body in self.accounts, "authorization" in call.headers) == (True, False)
            self.logins += 1
            self.tokens = {token := secrets.token_hex()}
            return 200, {"data": {"token": token}}
        if call.headers["authorization"].removeprefix("Bearer ") not in self.tokens:
            return 401, {}
        if call.method == "POST":
            self.notes.append(json.loads(call.body))
            return 201, "", f"Location: https://public.test/notes/{len(self.notes) - 1}"
        return (200, self.notes[int(call.key)]) if int(call.key) < len(self.notes) else (404, "")


async def test_a_login_that_a_disturbance_ends_is_repeated_once_and_loses_nothing():
    async with serving(application := TokenApplication()) as target:
        visitor = Visitor(target, **TOKEN_SCENARIO)
        assert await visitor.write(2) == []
        application.tokens.clear()
        assert await asyncio.gather(*(visitor.write() for _ in range(3))) == [[]] * 3
        assert application.logins == 2
        application.tokens.clear()
        assert visitor.states(await visitor.read()) == "ppppp"
        assert (await visitor.write(), application.logins) == ([], 3)


@pytest.mark.long
async def test_the_processes_of_a_run_share_one_login_and_report_no_secret():
    subject = Mock(orchestrator="swarm", route="")
    subject.name, subject.observe = "web", AsyncMock(return_value={"web": Observation()})
    async with serving(application := TokenApplication()) as target:
        options = parse_options({"scenario": TOKEN_SCENARIO, "seconds": 0.2})
        load, ended = Load(subject, target, options), asyncio.Event()
        load.on_end(ended.set)
        await ended.wait()
    result = load.timeline()
    assert (result["writes"]["verdict"], application.logins) == ("passed", 1)
    assert result["writes"]["present"] == result["answered"] > 0
    for secret in (*application.tokens, json.loads(application.accounts[0])["password"]):
        assert secret not in json.dumps(result)


async def test_a_store_that_has_lost_the_account_too_has_lost_the_writes():
    async with serving(application := TokenApplication()) as target:
        visitor = Visitor(target, **TOKEN_SCENARIO)
        await visitor.write(3)
        application.__init__()
        assert visitor.states(await visitor.read()) == "lll"


@pytest.mark.parametrize("start_page", ["/login?next=/notes", "/"])
async def test_a_form_gets_its_cookie_and_its_token_and_notices_the_end_of_its_session(start_page):
    sessions, notes, token = set(), [], 'a+b/"c"='

    def application(call):
        if call.path == "/enter":
            sessions.add(cookie := f"session={secrets.token_hex()}")
            return 303, "", "Location: /notes", f"Set-Cookie: {cookie}; Secure; HttpOnly; Path=/"
        if call.path == "/new":
            return 200, "<input value='a+b/&quot;c&quot;=' name=_csrf>", "Set-Cookie: form=1"
        if call.headers["cookie"].removesuffix("; form=1") not in sessions:
            return 302, "", f"Location: {start_page}"
        if call.method == "GET":
            return 200, " ".join(notes)
        assert (parse_qs(call.body)["_csrf"], "form=1" in call.headers["cookie"]) == ([token], True)
        notes.append(parse_qs(call.body)["text"][0])
        return 302, "", "Location: /notes"

    async with serving(application) as target:
        visitor = Visitor(target, **FORM_SCENARIO)
        await visitor.write()
        assert visitor.states(await visitor.read()) == "p"
        sessions.clear()
        assert await visitor.write(2) == []
        assert visitor.states(await visitor.read()) == "ppp"


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        ((429, ""), "answered 429 X, which is a rate limit"),
        ((200, {"error": "no table"}), "an error with status 200: no table"),
        ((200, "Connection failed: refused"), "an error with status 200: Connection failed"),
        ((302, "", "Location: /users/sign_in?a=b"), "a redirect to /users/sign_in: the login is"),
        ((200, {"number": None}), "without the field rows.0.key for {{response.rows.0.key}}"),
        ((200, {"error": None, "errors": [], "rows": [{"key": "a/b c"}]}), None),
    ],
)
async def test_a_write_is_acknowledged_only_by_a_success(answer, reason):
    async with serving(lambda _: answer) as target:
        visitor = Visitor(target, write="POST / a={{id}}", read="/{{response.rows.0.key}}")
        failures = await visitor.write()
    if reason:
        assert (reason in failures[0], visitor.writes) == (True, [])
    else:
        assert visitor.writes[0].read_path == "/a%2Fb%20c"


@pytest.mark.parametrize(
    ("query", "value"),
    [
        ("json $.rows[?@.name == 'b'].key", "7"),
        ("header X-Key", "k"),
        ("cookie XSRF", "a=b"),
        ("regex rows.: (.)", "["),
    ],
)
async def test_a_capture_reaches_a_later_request(query, value):
    received = []

    def application(call):
        received.append(call.body)
        rows = [{"name": "a", "key": 1}, {"name": "b", "key": 7}]
        return 200, {"rows": rows}, "X-Key: k", "Set-Cookie: XSRF=a%3Db; Path=/"

    async with serving(application) as target:
        setup = {"request": "/", "capture": {"key": query}}
        await Visitor(target, setup=setup, write='POST /{{id}} {"key": "{{key}}"}').write()
    assert json.loads(received[1]) == {"key": value}


async def test_a_redirect_to_each_new_record_confirms_it_and_the_form_again_does_not():
    notes, names = {}, iter(["cat", "dog", "emu", ""])

    def application(call):
        if call.method == "GET":
            return 200, notes
        notes[name := next(names)] = call.body
        return (302, "", f"Location: /{name}") if name else (200, "<form>")

    async with serving(application) as target:
        visitor = Visitor(target, write="POST / {{id}}", read="/")
        await visitor.write()
        await visitor.read()
        assert await visitor.write(2) == ["answered 200 X, unlike a write that is stored"]


async def test_a_setup_that_fails_is_named_without_its_secrets():
    async with serving(lambda call: (422, call.body)) as target:
        visitor = Visitor(target, **TOKEN_SCENARIO)
        first, second = await visitor.write(2)
    assert first == second
    assert first.startswith("in the setup, POST /register: answered 422")
    assert visitor.session.state.values["password"] not in first


async def test_a_step_for_only_once_may_have_been_sent_by_an_earlier_run():
    async with serving(lambda call: (403 if call.path == "/install" else 200, "")) as target:
        setup = {"request": "POST /install", "once": True}
        assert await Visitor(target, setup=setup, write="PUT /{{id}}").write() == []


async def test_a_kept_connection_is_reused_and_replaced_when_the_server_closes_it():
    async def serve(incoming, outgoing):
        for _ in range(2):
            assert b"close" not in await incoming.readuntil(b"\r\n\r\n")
            outgoing.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        outgoing.close()

    connections = Connections(keeps_open=True)
    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        target = Target(*server.sockets[0].getsockname(), timeout_s=60)
        sent = [await connections.send(target, Request(), "", 10) for _ in range(4)]
        connections.close_idle()
    assert [(item.failure, item.is_reused) for item in sent] == [(None, False), (None, True)] * 2
