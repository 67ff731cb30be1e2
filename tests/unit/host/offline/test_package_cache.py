"""How much of the disk kept packages may take, and where their indexes may lead."""

from __future__ import annotations

import os
import socket
import time
from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.host.offline.package_index.address_policy import ForbiddenAddress, IndexConnections
from labkit.host.offline.package_index.cache import PackageCache
from labkit.host.offline.package_index.eviction import cache_limit_bytes, evict_packages
from labkit.host.offline.package_index.fetcher import Fetcher


def keep(catalog: Path, target: str, *, minutes: int, size: int = 100) -> Path:
    """A kept file that was used so many minutes ago."""
    path = catalog / target
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(bytes(size))
    used = time.time() - 60 * minutes
    os.utime(path, (used, used))
    return path


def test_the_least_recently_used_file_is_evicted_first(tmp_path: Path) -> None:
    old = keep(tmp_path, "npm/left-pad/left-pad-1.tgz", minutes=30)
    older = keep(tmp_path, "deb/curl/" + "0" * 64, minutes=40)
    new = keep(tmp_path, "pypi/flask/flask-3.whl", minutes=20)
    source = keep(tmp_path, "trees/nginx_1/usr/sbin/nginx", minutes=90)
    assert evict_packages(tmp_path, 300) == 0
    assert evict_packages(tmp_path, 250) == 1
    assert not older.exists()
    assert PackageCache("npm", tmp_path).find("left-pad", old.name) == old
    assert evict_packages(tmp_path, 100) == 1
    assert (old.exists(), new.exists(), source.exists()) == (True, False, True)


def test_an_open_file_stays_readable(tmp_path: Path) -> None:
    just_asked_for = keep(tmp_path, "pypi/a/a-1.whl", minutes=0)
    long_download = keep(tmp_path, "pypi/b/b-1.whl", minutes=5)
    on_its_way = keep(tmp_path, "pypi/b/.new", minutes=6)
    with open(long_download, "rb") as file:
        assert evict_packages(tmp_path, 0) == 1
        assert len(file.read()) == 100
    assert just_asked_for.exists()
    assert on_its_way.exists()


def test_the_bound_is_a_setting(tmp_path: Path) -> None:
    file = tmp_path / "daemon.json"
    assert cache_limit_bytes(file) == 4 << 30
    file.write_text('{"packages-keep-storage": "500MB"}')
    assert cache_limit_bytes(file) == 500 << 20
    for wrong in ("5", '"much"', "[]"):
        file.write_text(f'{{"packages-keep-storage": {wrong}}}')
        with pytest.raises(InvalidParameter):
            cache_limit_bytes(file)


def leading_to(address: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Have every name lead there from now on."""

    def look_up(_name: str, port: int | None, *_: object, **__: object) -> Any:
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, port or 0))]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)


def test_dns_rebinding_to_this_machine_is_refused_at_connect(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        home = "http://index.test/simple/"
        counts: dict[str, int] = {}
        leading_to("8.8.8.8", monkeypatch)
        elsewhere = IndexConnections(home, counts, is_own=False)
        elsewhere.check(f"http://files.test:{port}/toy.whl")
        counts["index.test"] = 0  # it has answered from the internet
        leading_to("127.0.0.1", monkeypatch)
        for name in ("files.test", "index.test"):
            with pytest.raises(ForbiddenAddress, match="at a location that is not allowed"):
                elsewhere.connect((name, port), 5)
        # Where the machine's own settings send it, it goes; that does not make the index near.
        IndexConnections(home, counts, is_own=True).connect(("index.test", port), 5).close()
        assert counts == {"index.test": 0}


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_dns_rebinding_to_this_machine_is_refused_in_a_download(
    scheme: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.delenv("LABKIT_OFFLINE", raising=False)
    lookups: list[str] = []

    def look_up(name: str, port: int | None, *_: object, **__: object) -> Any:
        lookups.append(name)
        near = name == "files.test" and lookups.count(name) > 1  # checked once, then it turns round
        address = "127.0.0.1" if near else "8.8.8.8"
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, port or 0))]

    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        monkeypatch.setattr(socket, "getaddrinfo", look_up)
        with pytest.raises(Unavailable, match="at a location that is not allowed"):
            Fetcher().open(
                f"{scheme}://files.test:{port}/toy.whl", named_by="https://index.test/simple/"
            )
    assert lookups.count("files.test") == 2
