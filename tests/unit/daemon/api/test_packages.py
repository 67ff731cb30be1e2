"""The package index among hostile containers."""

from __future__ import annotations

import asyncio
import socket
import threading
from pathlib import Path

import aiohttp
import pytest
from aiohttp.test_utils import TestClient, TestServer
from yarl import URL

from labkit.daemon.api.packages import apt, pip_npm
from labkit.daemon.api.packages.server import PackageIndex
from labkit.daemon.api.packages.thread_pool import in_thread
from labkit.daemon.http.routing import build_app


async def opened() -> tuple[PackageIndex, int]:
    listening = socket.create_server(("127.0.0.1", 0))
    listening.setblocking(False)
    index = PackageIndex()
    await index.serve(listening)
    return index, listening.getsockname()[1]


async def test_a_network_gateway_does_not_expose_external_indexes() -> None:
    index, port = await opened()
    try:
        async with aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client:
            for path in ("/npm/a-secret-to-tell", "/pypi/simple/a-secret-to-tell/"):
                async with client.get(path) as answer:
                    assert answer.status == 404
                    assert "packages are at" in await answer.text()
            async with client.get("/apk/nosuch.info") as answer:
                assert await answer.text() == "unknown\n"
    finally:
        await index.close()


async def test_a_request_with_a_foreign_host_or_origin_is_denied() -> None:
    index, port = await opened()
    try:
        async with aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client:
            for headers in (
                {"Origin": "http://pages.example.net"},
                {"Host": f"pages.example.net:{port}"},
            ):
                async with client.get("/apk/nosuch.info", headers=headers) as answer:
                    assert answer.status == 403
    finally:
        await index.close()


async def test_a_container_cannot_take_all_descriptors_of_the_daemon() -> None:
    index, port = await opened()
    connections = []
    try:
        for _ in range(140):
            connections.append(await asyncio.open_connection("127.0.0.1", port))
        refused = await asyncio.wait_for(connections[-1][0].read(), 10)
        assert refused == b""
        for _, writer in connections:
            writer.close()
        await asyncio.sleep(0.1)
        async with (
            aiohttp.ClientSession() as client,
            client.get(f"http://127.0.0.1:{port}/apk/nosuch.info") as answer,
        ):
            assert answer.status == 200
    finally:
        await index.close()


async def test_slow_packages_do_not_hold_up_the_daemons_own_threads() -> None:
    go = threading.Event()
    waiting = [asyncio.ensure_future(in_thread(go.wait)) for _ in range(100)]
    try:
        assert await asyncio.wait_for(asyncio.to_thread(lambda: "free"), 10) == "free"
    finally:
        go.set()
        await asyncio.gather(*waiting)


async def test_malicious_apt_paths_get_an_error_and_create_no_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    monkeypatch.setenv("LABKIT_OFFLINE", "1")
    apt._index.cache_clear()
    app = build_app(None, apt.DEBIAN_ROUTES)
    digest = "0" * 64
    try:
        async with TestClient(TestServer(app)) as client:
            for path in (
                f"/apt/pool/kept/{digest}/..%2f..%2f..%2fetc%2fshadow",
                f"/apt/pool/kept/{digest}/..%2f..%2ftoy_1_all.deb",
                f"/apt/pool/..%2f..%2f/{digest}/toy_1_all.deb",
                "/apt/pool/kept/..%2f..%2f/toy_1_all.deb",
                f"/apt/pool/kept/{digest}/toy%0d%0aX-Own:%20header_1_all.deb",
                f"/apt/pool/kept/{digest}/{'a' * 7000}_1_all.deb",
                "/apt/dists/lab/main/binary-amd64/by-hash/SHA256/..%2f..%2f..%2fdaemon.json",
                f"/apt/dists/lab/main/binary-amd64/by-hash/SHA256/{'a' * 7000}",
                "/apt/dists/lab/InRelease",
            ):
                async with client.get(URL(path, encoded=True)) as answer:
                    assert answer.status in (404, 503), path
                    assert "X-Own" not in answer.headers
    finally:
        apt._index.cache_clear()
    assert list((tmp_path / "catalog/deb").glob("*")) == []


@pytest.mark.parametrize("slash", ["/", "%2f", "%2F"])
async def test_a_scope_is_part_of_an_npm_packages_name(slash: str, monkeypatch) -> None:
    calls = []

    class Index:
        def packument(self, name: str, base: str, accept: str) -> bytes:
            calls.append(name)
            return b"{}"

    monkeypatch.setattr(pip_npm._Indexes, "node", Index())
    app = build_app(None, pip_npm.language_routes())
    async with TestClient(TestServer(app)) as client:
        address = URL(f"/npm/@types{slash}node", encoded=True)
        async with client.get(address) as answer:
            assert answer.status == 200
    assert calls == ["@types/node"]
