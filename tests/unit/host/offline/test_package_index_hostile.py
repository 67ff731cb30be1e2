"""Package indexes that name what is not theirs: this machine's files, servers and passwords."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from labkit.base.errors import Unavailable
from labkit.host.offline.package_index.cache import PackageCache
from labkit.host.offline.package_index.fetcher import Fetcher
from labkit.host.offline.package_index.node import NodeIndex
from labkit.host.offline.package_index.python import PythonIndex
from labkit.host.offline.package_index.sources import NpmSource, PipSources


class Server(ThreadingHTTPServer):
    """Answers by path: a body, or where else to look."""

    def __init__(self, pages: dict[str, bytes | str]) -> None:
        super().__init__(("127.0.0.1", 0), Answering)
        self.pages = pages
        self.logins: list[str | None] = []
        self.address = f"http://127.0.0.1:{self.server_address[1]}"


class Answering(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        self.server.logins.append(self.headers["Authorization"])
        body = self.server.pages.get(self.path, b"")
        self.send_response(302 if isinstance(body, str) else 200)
        if isinstance(body, str):
            self.send_header("Location", body)
            body = b""
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: object) -> None:
        pass


@pytest.fixture
def serve() -> Iterator[Callable[[dict[str, bytes | str]], Server]]:
    servers: list[tuple[Server, Thread]] = []

    def begin(pages: dict[str, bytes | str]) -> Server:
        server = Server(pages)
        thread = Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        servers.append((server, thread))
        return server

    yield begin
    for server, thread in servers:
        server.shutdown()
        thread.join()
        server.server_close()


def test_no_index_can_hand_this_machines_files_to_a_container(
    tmp_path: Path, serve: Callable[[dict[str, bytes | str]], Server]
) -> None:
    secret = tmp_path / "toy-1.0.tgz"
    secret.write_text("a key")
    python_file = (tmp_path / "toy-1.0.tar.gz").as_uri()
    page = f'<a href="{python_file}">toy</a>'
    (tmp_path / "toy-1.0.tar.gz").write_text("a key")
    dist = {"tarball": secret.as_uri(), "integrity": "sha512-AAAA"}
    packument = {"name": "toy", "versions": {"1.0.0": {"dist": dist}}}
    server = serve({"/simple/toy/": page.encode(), "/toy": json.dumps(packument).encode()})
    python = PythonIndex(PipSources((f"{server.address}/simple",)), PackageCache("pypi", tmp_path))
    with pytest.raises(Unavailable, match="at a location that is not allowed"):
        list(python.fetch("toy", "toy-1.0.tar.gz").pieces)
    node = NodeIndex(NpmSource(server.address), PackageCache("npm", tmp_path))
    with pytest.raises(Unavailable, match="at a location that is not allowed"):
        list(node.fetch("toy", "toy-1.0.tgz").pieces)


@pytest.mark.parametrize("page", ["http://8.8.8.8/simple/toy/", "https://10.1.2.3/simple/toy/"])
@pytest.mark.parametrize("host", ["127.0.0.1", "169.254.169.254", "[::1]", "[::ffff:127.0.0.1]"])
def test_a_remote_index_cannot_link_to_loopback_or_link_local_addresses(
    page: str, host: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # If the guard ever breaks, the test must fail without contacting these addresses.
    for method in ("connect", "connect_ex"):
        monkeypatch.setattr(f"socket.socket.{method}", lambda _, to: pytest.fail(f"dialled {to}"))
    with pytest.raises(Unavailable, match="at a location that is not allowed"):
        Fetcher().open(f"http://{host}:1/latest/meta-data", named_by=page)


def test_a_redirect_is_checked_like_a_link(
    serve: Callable[[dict[str, bytes | str]], Server],
) -> None:
    remote = serve({"/": b"only for this machine"})
    here = serve({"/away": remote.address + "/"})
    with pytest.raises(Unavailable):
        # What the page may name is asked at each step; this step is the second.
        Fetcher().open(f"{here.address}/away", named_by="http://8.8.8.8/simple/toy/")
    assert remote.logins == []
    assert Fetcher().read(f"{here.address}/away")[1] == b"only for this machine"


def test_an_indexs_password_is_for_that_server_only(
    serve: Callable[[dict[str, bytes | str]], Server],
) -> None:
    remote = serve({"/": b"a page"})
    here = serve({"/away": remote.address + "/", "/near": "/there", "/there": b"a page"})
    with_credentials = here.address.replace("//", "//student:pass@")
    Fetcher().read(f"{with_credentials}/away")
    assert remote.logins == [None]
    here.logins.clear()
    Fetcher().read(f"{with_credentials}/near")
    assert None not in here.logins
    assert len(here.logins) == 2


def test_large_documents_are_read_one_after_the_other(
    tmp_path: Path,
    serve: Callable[[dict[str, bytes | str]], Server],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    document = {"name": "toy", "readme": "x" * (3 << 20), "versions": {}}
    node = NodeIndex(NpmSource(serve({"/toy": json.dumps(document).encode()}).address),
                     PackageCache("npm", tmp_path))  # fmt: skip
    now, most = [0], [0]

    def move(*_: object) -> dict[str, tuple[str, str]]:
        now[0] += 1
        most[0] = max(most[0], now[0])
        time.sleep(0.05)
        now[0] -= 1
        return {}

    monkeypatch.setattr("labkit.host.offline.package_index.node._rewrite_tarball_urls", move)
    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(lambda _: node.packument("toy", ""), range(6)))
    assert {len(answer) > 3 << 20 for answer in answers} == {True}
    assert most == [1]
