"""Streams whose status has gone out already: a mistake is said in the stream, not after it."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any, cast

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from labkit.base.errors import NotFound
from labkit.daemon.api.docker.streams import _BatchingWriter, send_json_lines


async def _answer(error: Exception) -> list[dict[str, Any]]:
    async def lines() -> AsyncIterator[dict[str, Any]]:
        yield {"stream": "begun"}
        raise error

    async def handle(request: web.Request) -> web.StreamResponse:
        return await send_json_lines(request, lines(), in_band_errors=True)

    app = web.Application()
    app.router.add_get("/", handle)
    async with TestClient(TestServer(app)) as client:
        answer = await client.get("/")
        assert answer.status == 200
        return [json.loads(line) for line in (await answer.text()).splitlines()]


async def test_a_labkit_error_becomes_the_last_line_of_the_stream() -> None:
    assert (await _answer(NotFound("no such layer")))[-1]["error"] == "no such layer"


async def test_an_internal_error_ends_the_stream_without_details(
    caplog: pytest.LogCaptureFixture,
) -> None:
    response = await _answer(ValueError("a secret path"))
    assert response[0] == {"stream": "begun"}
    assert response[-1]["error"] == "internal error; labkit logs has the details"
    assert "a secret path" in caplog.text


async def test_a_writer_waits_for_a_slow_client() -> None:
    taken: list[bytes] = []
    reads = asyncio.Event()

    class Response:
        async def write(self, data: bytes) -> None:
            taken.append(data)
            await reads.wait()

    together = _BatchingWriter(cast("web.StreamResponse", Response()))
    await together.write(b"one\n")
    await together.write(b"two\n")
    await asyncio.sleep(0.05)
    blocked = asyncio.ensure_future(together.write(b"three\n"))
    await asyncio.sleep(0.05)
    assert (taken, blocked.done()) == ([b"one\ntwo\n"], False)
    reads.set()
    await blocked
    assert together.taken() == b"three\n"
    together.cancel()
