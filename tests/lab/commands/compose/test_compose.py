"""Compose on real containers: what a student does with an application of several parts."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path

import pytest

from tests.lab.conftest import Lab

from .compose_kit import Composer

SHOP = """
services:
  web:
    image: busybox
    command: sh -c 'echo hello; exec sleep 1000'
    stop_signal: KILL
    depends_on: [db]
    networks: {front: , back: {aliases: [shopfront]}}
  db:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    volumes: ["data:/data", "/unnamed"]
    networks: [back]
networks: {front: , back: {internal: true}}
volumes: {data: }
"""


@pytest.fixture
def compose(clean_lab: Lab, tmp_path: Path) -> Composer:
    """Our compose in an empty folder `shop`."""
    composer = Composer(clean_lab, tmp_path / "shop")
    composer.write(SHOP)
    return composer


def inspect(compose: Composer, name: str) -> dict[str, object]:
    details: dict[str, object] = compose.client.json("GET", f"/containers/{name}/json")
    return details


def ids(compose: Composer) -> dict[str, str]:
    rows = compose("ps", "-a", "--no-trunc", "--format", "json").splitlines()
    return {row["Name"]: row["ID"] for row in map(json.loads, rows)}


def test_up_creates_the_project_and_down_removes_everything(compose: Composer) -> None:
    compose("up", "-d")
    assert sorted(ids(compose)) == ["shop-db-1", "shop-web-1"]
    assert compose("exec", "-T", "web", "ping", "-c1", "db")
    assert compose("exec", "-T", "db", "ping", "-c1", "shopfront")
    assert "hello" in compose("logs", "web")
    labels = inspect(compose, "shop-web-1")["Config"]["Labels"]  # type: ignore[index]
    assert labels["com.docker.compose.depends_on"] == "db:service_started:false"
    assert labels["com.docker.compose.project.config_files"].endswith("/shop/compose.yaml")
    before = ids(compose)
    compose("up", "-d")
    assert ids(compose) == before, "a second up changes nothing"
    compose("down", "-v")
    lab = compose.lab
    assert lab.ok("ps", "-aq") == ""
    assert "shop" not in lab.ok("network", "ls") + lab.ok("volume", "ls")
    assert lab.ok("volume", "ls", "-q") == "", "anonymous volumes are gone too"


def test_a_container_run_from_a_projects_image_is_not_in_the_project(compose: Composer) -> None:
    """Images that compose builds carry the project's name, and images may come from anybody."""
    lab = compose.lab
    guest = ["--label=com.docker.compose.project=shop", "--label=com.docker.compose.service=web"]
    lab.ok("run", "-d", "--name=guest", *guest, "busybox", "sleep", "1000")
    odd = ["--label=com.docker.compose.config-hash=x",
           f"--label=com.docker.compose.container-number={'9' * 5000}"]  # fmt: skip
    lab.ok("create", "--name=odd", *guest, *odd, "busybox", "true")
    compose("up", "-d")
    assert "guest" not in compose("ps", "-a")
    assert "shop-web-" in compose("ps")
    compose("down", "-v")
    assert lab.ok("ps", "-q", "--filter", "name=guest"), "it still runs"
    lab.ok("rm", "-f", "guest")
    lab.docker("rm", "-f", "odd")


def test_only_a_changed_service_is_replaced_and_keeps_its_unnamed_volume(compose: Composer) -> None:
    compose("up", "-d")
    before = ids(compose)
    compose("exec", "-T", "db", "sh", "-c", "echo kept > /unnamed/file")
    compose.write(
        SHOP.replace(
            "sleep 1000\n    stop_signal: KILL\n    volumes",
            "sleep 999\n    stop_signal: KILL\n    volumes",
        )
    )
    compose("up", "-d")
    after = ids(compose)
    assert after["shop-web-1"] == before["shop-web-1"]
    assert after["shop-db-1"] != before["shop-db-1"]
    assert compose("exec", "-T", "db", "cat", "/unnamed/file") == "kept\n"
    compose("up", "-d", "-V", "--force-recreate", "db")
    assert compose.run("exec", "-T", "db", "cat", "/unnamed/file")[0] == 1


def test_scale_adds_and_removes_replicas(compose: Composer) -> None:
    compose("up", "-d", "--scale", "db=3")
    assert sorted(ids(compose)) == ["shop-db-1", "shop-db-2", "shop-db-3", "shop-web-1"]
    compose("scale", "db=1")
    assert sorted(ids(compose)) == ["shop-db-1", "shop-web-1"]
    assert "invalid scale specifier" in compose.fails("scale", "db=many")


def test_a_fixed_port_clashes_when_scaled_and_the_message_says_what_to_do(
    compose: Composer,
) -> None:
    port = 18473
    compose.write(
        f"services: {{web: {{image: busybox, command: sleep 100, ports: ['{port}:80']}}}}"
    )
    output = compose.fails("up", "-d", "--scale", "web=2")
    assert f"Bind for 0.0.0.0:{port} failed: port is already allocated" in output
    assert f'"{port}-{port + 9}:80"' in compose.hints[0]
    assert re.search(r"already used by shop-web-[12]", compose.hints[0])


def test_wait_ends_with_the_first_container_and_its_code(compose: Composer) -> None:
    compose.write("services: {job: {image: busybox, command: sh -c 'sleep 2; exit 3'}}")
    compose("up", "-d")
    number = compose("ps", "-q").strip()
    assert compose.run("wait", "job") == (3, f'container "{number}" exited with status code 3\n')


def test_service_healthy_waits_for_the_health_check(compose: Composer) -> None:
    compose.write("""
services:
  web:
    image: busybox
    command: sleep 1000
    depends_on: {db: {condition: service_healthy}, job: {condition: service_completed_successfully}}
  db:
    image: busybox
    command: sh -c 'sleep 1; touch /ready; exec sleep 1000'
    healthcheck: {test: test -e /ready, interval: 300ms, retries: 50}
  job: {image: busybox, command: "true"}
""")
    compose("up", "-d", "--wait", "web")
    lines = compose.err.splitlines()
    assert lines.index(" Container shop-db-1  Healthy") < lines.index(
        " Container shop-web-1  Starting"
    )
    assert lines.index(" Container shop-job-1  Exited") < lines.index(
        " Container shop-web-1  Starting"
    )


def test_a_service_that_never_becomes_healthy_is_explained(compose: Composer) -> None:
    compose.write("""
services:
  web: {image: busybox, command: sleep 1000, depends_on: {db: {condition: service_healthy}}}
  db:
    image: busybox
    command: sleep 1000
    healthcheck: {test: "echo no such table; exit 3", interval: 200ms, retries: 2}
""")
    output = compose.fails("up", "-d")
    assert "dependency failed to start: container shop-db-1 is unhealthy" in output
    assert compose.hints == [
        "its last health check `echo no such table; exit 3` exited with 3: no such table"
    ]
    assert inspect(compose, "shop-web-1")["State"]["Status"] == "created"  # type: ignore[index]


def test_orphans_are_named_and_removed_on_request(
    compose: Composer,
) -> None:
    compose("up", "-d")
    compose.write("services: {db: {image: busybox, command: sleep 1000}}")
    compose("up", "-d")
    assert "Found orphan containers ([shop-web-1]) for this project" in compose.err
    compose("up", "-d", "--remove-orphans")
    assert list(ids(compose)) == ["shop-db-1"]


def test_external_resources_must_exist(compose: Composer) -> None:
    compose.write("""
services: {db: {image: busybox, command: sleep 1000, networks: [other], volumes: ["old:/old"]}}
networks: {other: {external: true}}
volumes: {old: {external: true, name: older}}
""")
    output = compose.fails("up", "-d")
    assert "network other declared as external, but could not be found" in output
    compose.lab.ok("network", "create", "other")
    assert 'external volume "older" not found' in compose.fails("up", "-d")
    compose.lab.ok("volume", "create", "older")
    compose("up", "-d")
    compose("down", "-v")
    assert "older" in compose.lab.ok("volume", "ls")
    compose.lab.ok("network", "rm", "other")
    compose.lab.ok("volume", "rm", "older")


def test_secrets_and_configs_are_files_in_the_container(compose: Composer) -> None:
    compose.write("hidden", "token")
    compose.write("""
services:
  app:
    image: busybox
    command: sleep 1000
    secrets: [token]
    configs: [{source: settings, target: /etc/app.conf, mode: 0440}]
secrets: {token: {file: token}}
configs: {settings: {content: "x = 1"}}
""")
    compose("up", "-d")
    args = ("exec", "-T", "app", "sh", "-c")
    assert compose(*args, "cat /run/secrets/token /etc/app.conf") == "hiddenx = 1"
    assert compose.run(*args, "echo x > /run/secrets/token")[0] == 1
    assert compose(*args, "stat -c %a /etc/app.conf") == "440\n"


def test_run_starts_dependencies_and_returns_a_one_off_containers_exit_code(
    compose: Composer,
) -> None:
    code, out = compose.run(
        "run", "--rm", "-T", "-e", "X=1", "web", "sh", "-c", "ping -c1 db; exit 3"
    )
    assert (code, "1 packets received" in out) == (3, True)
    assert list(ids(compose)) == ["shop-db-1"], "what it depends on was started"


def test_a_project_from_stdin_can_be_managed_by_name_afterwards(compose: Composer) -> None:
    compose("-p", "piped", "-f", "-", "up", "-d", stdin=SHOP)
    assert compose("-p", "piped", "ps", "--services") == "db\nweb\n"
    compose("-p", "piped", "stop")
    compose("-p", "piped", "start")
    compose("-p", "piped", "down", "-v")
    assert compose.lab.ok("ps", "-aq") == ""


def test_network_mode_service_shares_a_network_and_follows_a_recreation(compose: Composer) -> None:
    text = """
services:
  app: {image: busybox, command: httpd -f -p 80, stop_signal: KILL}
  side: {image: busybox, command: sleep 1000, network_mode: "service:app", stop_signal: KILL}
"""
    compose.write(text)
    compose("up", "-d")
    compose("exec", "-T", "side", "wget", "-qO-", "http://localhost/etc/hostname")
    compose.write(text.replace("httpd -f", "httpd -v -f"))
    compose("up", "-d")  # replaces the other one too: its network is gone
    compose("exec", "-T", "side", "wget", "-qO-", "http://localhost/etc/hostname")


def test_hooks_run_after_the_start_and_before_the_end(compose: Composer) -> None:
    compose.write("""
services:
  app:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    volumes: ["./:/here"]
    post_start: [{command: sh -c 'echo started >> /here/said'}]
    pre_stop: [{command: sh -c 'echo stopping >> /here/said'}]
""")
    compose("up", "-d")
    compose("restart", "app")
    compose("down")
    assert (compose.folder / "said").read_text() == "started\nstopping\n" * 2
    compose.write(
        "services: {app: {image: busybox, command: sleep 9, post_start: [{command: ls /x}]}}"
    )
    assert "hook `ls /x` in shop-app-1 exited with status 1" in compose.fails("up", "-d")


# -- interrupted, twice, at once -----------------------------------------------------------


def cli(compose: Composer, *args: str) -> subprocess.Popen[str]:
    """The command line as a process of its own."""
    return subprocess.Popen(
        [sys.executable, "-m", "labkit.cli", "compose", *args],
        cwd=compose.folder,
        env=compose.lab.env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def test_attached_up_streams_logs_and_an_interrupt_stops_everything(compose: Composer) -> None:
    process = cli(compose, "up")
    assert process.stdout is not None
    observed = ""
    while "web-1  | hello" not in observed:
        line = process.stdout.readline()
        assert line, observed
        observed += line
    process.send_signal(signal.SIGINT)
    rest = process.communicate(timeout=60)[0]
    assert "Gracefully stopping..." in rest
    assert process.returncode == 130
    assert "running" not in compose("ls", "-a")


def test_up_exits_with_its_containers_and_honours_exit_code_from(compose: Composer) -> None:
    compose.write("""
services:
  server: {image: busybox, command: sleep 1000, stop_signal: KILL}
  tests: {image: busybox, command: sh -c 'echo failed; exit 7', depends_on: [server]}
""")
    code, out = compose.run("up", "--exit-code-from", "tests")
    assert code == 7
    assert "tests-1   | failed\n" in out
    assert "tests-1 exited with code 7\n" in out
    code, out = compose.run("up", "--exit-code-from", "tests", "--no-attach", "tests")
    assert (code, "tests-1" in out) == (7, False), "also when nobody listens to it"
    compose.write("services: {a: {image: busybox, command: echo one}}")
    assert "a-1  | one\n" in compose("up", "--remove-orphans")


def test_up_converges_after_being_killed_at_any_point(compose: Composer) -> None:
    compose("up", "-d")
    compose("exec", "-T", "db", "sh", "-c", "echo kept > /unnamed/file")
    for number, wait_s in enumerate((0.0, 0.02, 0.05, 0.1, 0.2)):
        compose.write(SHOP.replace("sleep 1000", f"sleep {2000 + number}"))
        process = cli(compose, "up", "-d")
        assert process.stdout is not None
        process.stdout.readline()  # it has begun
        time.sleep(wait_s)
        process.kill()
        process.communicate()
    compose("up", "-d")
    assert sorted(ids(compose)) == ["shop-db-1", "shop-web-1"]
    assert compose("exec", "-T", "db", "cat", "/unnamed/file") == "kept\n"
    before = ids(compose)
    compose("up", "-d")
    assert ids(compose) == before


def test_concurrent_ups_create_one_set_of_containers(compose: Composer) -> None:
    processes = [cli(compose, "up", "-d") for _ in range(3)]
    outputs = [process.communicate(timeout=120)[0] for process in processes]
    assert [process.returncode for process in processes] == [0, 0, 0], outputs
    assert sorted(ids(compose)) == ["shop-db-1", "shop-web-1"]


def test_logs_follow_containers_that_start_later(compose: Composer) -> None:
    compose("up", "-d", "db")
    process = cli(compose, "logs", "-f")
    assert process.stdout is not None
    timer = threading.Timer(60, process.kill)
    timer.start()
    time.sleep(1)
    compose("up", "-d")
    observed = process.stdout.readline()
    timer.cancel()
    process.kill()
    process.communicate()
    assert observed == "web-1  | hello\n"


# -- real applications ---------------------------------------------------------------------

VISITS = """
import http.server, socket

class Visits(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with socket.create_connection(("redis", 6379)) as cache:
            cache.sendall(b"INCR hits\\r\\n")
            count = cache.recv(64).strip(b":\\r\\n")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"seen " + count + b" times")

http.server.HTTPServer(("", 8000), Visits).serve_forever()
"""


def fetch(address: str) -> str:
    with urllib.request.urlopen(address, timeout=10) as answer:
        return str(answer.read().decode())


def fetch_soon(address: str) -> str:
    """The same from a server that runs, but may not listen yet."""
    deadline = time.monotonic() + 60
    while True:
        try:
            return fetch(address)
        except OSError:
            assert time.monotonic() < deadline
            time.sleep(0.1)


@pytest.mark.slow
def test_the_visits_counter_is_built_and_counts_behind_a_proxy(compose: Composer) -> None:
    compose.write(VISITS, "app.py")
    compose.write("FROM python:3-alpine\nCOPY app.py /\nCMD python3 -u /app.py\n", "Dockerfile")
    compose.write(
        "server { listen 80; location / { proxy_pass http://web:8000/; } }\n", "proxy.conf"
    )
    compose.write("""
services:
  proxy:
    image: nginx
    ports: ["127.0.0.1::80"]
    volumes: ["./proxy.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: {web: {condition: service_healthy}}
  web:
    build: .
    stop_signal: KILL
    depends_on: [redis]
    healthcheck:
      test: python3 -c 'import socket; socket.create_connection(("localhost", 8000))'
      interval: 500ms
      retries: 60
  redis: {image: "redis:alpine", volumes: ["kept:/data"]}
volumes: {kept: }
""")
    compose("up", "-d", "--wait")
    address = f"http://{compose('port', 'proxy', '80').strip()}/"
    assert fetch_soon(address) == "seen 1 times"
    compose("up", "-d", "--scale", "web=3")
    compose("restart", "proxy")
    address = f"http://{compose('port', 'proxy', '80').strip()}/"  # the engine chose another
    assert fetch_soon(address).startswith("seen ")
    compose("down", "-v", "--rmi", "local")
    assert "shop-web" not in compose.lab.ok("images")


@pytest.mark.slow
def test_an_application_keeps_its_rows_in_a_database_that_it_waits_for(compose: Composer) -> None:
    compose.write("""
services:
  blog:
    image: mariadb
    entrypoint: sh -c
    command:
      - mariadb -h db -u blog -p"$$(cat /run/secrets/password)" blog
        -e 'CREATE TABLE IF NOT EXISTS posts (title TEXT); INSERT INTO posts VALUES ("hello");
        SELECT COUNT(*) AS posts FROM posts'
    secrets: [password]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: mariadb
    environment:
      MARIADB_RANDOM_ROOT_PASSWORD: 1
      MARIADB_DATABASE: blog
      MARIADB_USER: blog
      MARIADB_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    volumes: ["rows:/var/lib/mysql"]
    healthcheck:
      test: mariadb -h 127.0.0.1 -u blog -p"$$(cat /run/secrets/password)" -e 'SELECT 1'
      interval: 1s
      retries: 90
volumes: {rows: }
secrets: {password: {file: ./password}}
""")
    (compose.folder / "password").write_text("s3cret")
    compose("up", "-d")
    while "Up" in compose("ps", "blog"):
        time.sleep(0.1)
    assert compose("logs", "--no-log-prefix", "blog") == "posts\n1\n"
    compose("down")
    assert compose("run", "--rm", "-T", "blog") == "posts\n2\n", "the volume has stayed"
