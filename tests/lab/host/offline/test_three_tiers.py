"""The application of the books, of real servers: nginx in front, a program, redis and PostgreSQL.

They find each other by name over two networks, and the way past the program is closed: proven by
trying it, and by the kernel naming the rule that took the packet.
"""

from __future__ import annotations

import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab

pytestmark = pytest.mark.slow

PROGRAM = """
import http.server, socket

class Visits(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with socket.create_connection(("cache", 6379), 3) as redis:
            redis.sendall(b"INCR visits\\r\\n")
            count = redis.recv(99)[1:].strip()
        with socket.create_connection(("db", 5432), 3) as database:
            database.sendall(bytes.fromhex("0000000804d2162f"))  # may we speak TLS?
            said = database.recv(1)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"visit " + count + b", the database says " + said)

http.server.ThreadingHTTPServer(("", 8000), Visits).serve_forever()
"""
PROXY = "server { listen 80; location / { proxy_pass http://api:8000; } }"


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Lab]:
    """The four of them, running."""
    (tmp_path / "api.py").write_text(PROGRAM)
    (tmp_path / "conf").mkdir()
    (tmp_path / "conf" / "default.conf").write_text(PROXY)
    tmp_path.chmod(0o755)
    with private_lab() as lab:
        for image in ("nginx", "redis", "postgres", "python"):
            pulled = lab.docker("pull", "-q", image, timeout_s=300)
            if pulled.returncode:
                pytest.skip(pulled.stderr.strip())
        lab.ok("network", "create", "front")
        lab.ok("network", "create", "--internal", "back")
        back = ("run", "-d", "--network", "back", "--name")
        lab.ok(*back, "db", "-e", "POSTGRES_PASSWORD=secret", "postgres")
        lab.ok(*back, "cache", "redis")
        program = f"{tmp_path}/api.py:/api.py:ro"
        lab.ok(*back, "api", "-v", program, "python", "python3", "/api.py")
        lab.ok("network", "connect", "front", "api")
        site = f"{tmp_path}/conf:/etc/nginx/conf.d:ro"
        lab.ok("run", "-d", "--name", "web", "--network", "front", "-p", "80", "-v", site, "nginx")
        yield lab
        lab.ok("rm", "-fv", *lab.ok("ps", "-aq").split())


def fetch_soon(url: str, seconds: float = 90) -> str:
    """The page, once everybody behind it is ready."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            with urllib.request.urlopen(url, timeout=10) as answer:
                return str(answer.read().decode())
        except (urllib.error.URLError, ConnectionError, TimeoutError):
            pass  # one of them is still starting
        time.sleep(0.3)
    raise AssertionError(f"{url} did not answer")


def test_adjacent_tiers_communicate_and_web_cannot_reach_the_database(shop: Lab) -> None:
    port = shop.ok("port", "web", "80").split()[0].rpartition(":")[2]
    page = fetch_soon(f"http://127.0.0.1:{port}/")
    assert page.startswith("visit ")
    assert page[-1] in "NS"
    args = ("run", "--rm", "--network", "back", "-e", "PGPASSWORD=secret", "postgres", "psql")
    assert shop.ok(*args, "-h", "db", "-U", "postgres", "-tc", "select 41 + 1").strip() == "42"

    where = "{{.NetworkSettings.Networks.back.IPAddress}}"
    database = shop.ok("inspect", "-f", where, "db").strip()
    body = {"target": "web", "filter": "tcp port 5432"}
    _, capture = shop.request("POST", "/v1/captures", body, lab=True)
    knock = f"exec 3<>/dev/tcp/{database}/5432"
    assert shop.docker("exec", "web", "timeout", "2", "bash", "-c", knock).returncode == 124
    assert shop.docker("exec", "web", "getent", "hosts", "db").returncode != 0
    _, followed = shop.request("GET", f"/v1/captures/{capture['id']}/flows", lab=True)
    assert followed["flows"]
    for flow in followed["flows"]:
        assert not flow["arrived"]
        assert flow["dropped_by"]["rule"] == "oifname @bridges counter drop"
