"""One use of a real server through the recorder, and the replay of what follows from it."""

from __future__ import annotations

import asyncio
import secrets

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from labkit.load.exchange import Target
from labkit.practice.project.start import proof, recorder
from labkit.practice.project.start.derivation import derive
from labkit.practice.project.start.observation import healthy_path

WORD = "walrus482"


def notes(*, keeps: int = 100) -> TestServer:
    """Return a server with a login, whose forms have tokens that are good once."""
    accounts, sessions, tokens, stored = {}, set(), set(), []

    async def handle(request: web.Request) -> web.Response:
        if request.path == "/app.js":
            return web.Response(text="", content_type="text/javascript")
        if request.method == "GET":
            tokens.add(token := secrets.token_hex(12))
            own = stored[-keeps:] if request.cookies.get("sid") in sessions else []
            page = web.Response(text=f'<input name="_t" value="{token}">{own}')
            page.enable_compression()
            return page
        form, reply = await request.post(), web.Response(status=303, headers={"Location": "/"})
        if form["_t"] not in tokens:
            raise web.HTTPBadRequest
        tokens.remove(form["_t"])
        if request.path == "/join":
            accounts[form["user"]] = form["password"]
        elif request.path == "/login" and accounts.get(form["user"]) == form["password"]:
            sessions.add(session := secrets.token_hex(8))
            reply.set_cookie("sid", session)
        elif request.cookies.get("sid") in sessions:
            stored.append(form["text"])
        else:
            raise web.HTTPForbidden
        return reply

    application = web.Application()
    application.router.add_route("*", "/{path:.*}", handle)
    return TestServer(application)


async def record(polls: int = 0) -> list:
    account = {"user": "annlee", "password": "hunter22"}
    jar = aiohttp.CookieJar(unsafe=True)
    async with notes() as server, aiohttp.ClientSession(cookie_jar=jar) as browser:
        proxy = recorder.Recorder(Target(server.host, server.port), server.port)
        await proxy.start()
        url = f"http://127.0.0.1:{proxy.port}"
        await (await browser.get(f"{url}/app.js")).read()
        page = await (await browser.get(url)).text()
        for path, form in (("/join", account), ("/login", account), ("/new", {"text": WORD})):
            response = await browser.post(url + path, data={**form, "_t": page.split('"')[3]})
            page = await response.text()
            for _ in range(polls):
                await (await browser.get(f"{url}/poll")).read()
        await proxy.stop()
    assert WORD in page
    return proxy.recording


@pytest.mark.parametrize(("keeps", "holds"), [(100, True), (1, False)])
def test_a_recording_is_proven_only_if_its_writes_are_read_back(keeps, holds, monkeypatch) -> None:
    monkeypatch.setattr(proof, "_STORE_S", 0.1)

    async def play():
        recording = await record()
        assert "/app.js" not in [exchange.request.path for exchange in recording]
        proposal = derive(recording, WORD, {})[0]
        assert "hunter22" not in str(proposal.table)
        async with notes(keeps=keeps) as server:
            return await proof.replay(proposal, Target(server.host, server.port))

    assert (asyncio.run(play()) is None) == holds


def test_a_page_that_polls_does_not_push_the_login_out(monkeypatch) -> None:
    monkeypatch.setattr(recorder, "EXCHANGES_MAX", 14)
    paths = [exchange.request.path for exchange in asyncio.run(record(polls=8))]
    assert len(paths) == 14
    assert [path for path in paths if path != "/poll"] == [
        "/",
        "/join",
        "/",
        "/login",
        "/",
        "/new",
        "/",
    ]


def test_a_usual_health_path_means_nothing_where_every_path_answers() -> None:
    async def find() -> str:
        async with notes() as server:
            return await healthy_path(Target(server.host, server.port), [], [])

    assert asyncio.run(find()) == "/"
