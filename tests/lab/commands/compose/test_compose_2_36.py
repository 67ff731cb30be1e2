"""What Docker Compose 2.36 does with projects that change, are split over files, or are watched."""

from __future__ import annotations

import re
import signal
import subprocess
import time

import pytest

from .compose_kit import Composer
from .test_compose import cli
from .test_compose import compose as compose  # the fixture

SLEEP = "    image: busybox\n    command: sleep 1000\n    stop_signal: KILL\n"
A = f"services:\n  a:\n{SLEEP}"
AB = f"{A}  b:\n{SLEEP}    depends_on: [a]\n"


def running(compose: Composer) -> list[str]:
    rows = compose.client.json("GET", "/containers/json")
    return sorted(row["Names"][0].removeprefix("/shop-") for row in rows)


def mount(compose: Composer, name: str) -> dict[str, object]:
    return compose.client.json("GET", f"/containers/{name}/json")["Mounts"][0]


def test_changing_an_external_volume_name_recreates_the_container(compose):
    text = A + "    volumes: ['v:/v']\nvolumes:\n  v: {external: true, name: %s}\n"
    for name in ("first", "second"):
        compose.client.request("POST", "/volumes/create", json={"Name": name})
        compose.write(text % name)
        compose("up", "-d")
        assert mount(compose, "shop-a-1")["Name"] == name
    before = compose("ps", "-q")
    compose("up", "-d")
    assert compose("ps", "-q") == before


def test_a_volume_is_recreated_only_with_consent(compose):
    text = A + "    volumes: ['v:/v']\nvolumes:\n  v: {labels: {which: '%s'}}\n"
    compose.write(text % "old")
    compose("up", "-d")
    compose("exec", "-T", "a", "touch", "/v/kept")
    compose.write(text % "new")
    compose("up", "-d")
    assert "doesn't match configuration" in compose.err
    assert "kept" in compose("exec", "-T", "a", "ls", "/v")
    compose("up", "-d", "--yes")
    assert "kept" not in compose("exec", "-T", "a", "ls", "/v")
    details = compose.client.json("GET", "/volumes/shop_v")
    assert details["Labels"]["which"] == "new"


def test_commands_leave_the_services_of_other_files_alone(compose):
    compose.write(AB.replace("    depends_on: [a]\n", ""))
    compose("up", "-d")
    compose.write(A)
    for command, then in (("pause", "unpause"), ("stop", "start"), ("kill", "start")):
        compose(command)
        assert [row["State"] for row in rows(compose, "b")] == ["running"]
        compose(then)
    compose("rm", "--force", "--stop")
    assert running(compose) == ["b-1"]
    compose("down", "--remove-orphans")
    assert running(compose) == []


def rows(compose: Composer, service: str) -> list[dict[str, str]]:
    query = {"all": True, "filters": {"label": [f"com.docker.compose.service={service}"]}}
    return compose.client.json("GET", "/containers/json", query=query)


def test_stop_leaves_services_of_a_disabled_profile_running(compose):
    compose.write(f"{A}  tool:\n{SLEEP}    profiles: [tools]\n")
    compose("--profile", "tools", "up", "-d")
    compose("stop")
    assert running(compose) == ["tool-1"]
    compose("--profile", "tools", "down")
    assert running(compose) == []


def test_start_starts_what_is_needed_first(compose):
    compose.write(AB)
    compose("up", "-d")
    compose("stop")
    compose("start", "b")
    assert running(compose) == ["a-1", "b-1"]


@pytest.mark.parametrize(
    ("named", "number", "left"),
    [((), signal.SIGTERM, []), (("b",), signal.SIGINT, ["a-1"]), (("b",), signal.SIGTERM, ["a-1"])],
)
def test_a_signal_to_up_stops_only_the_named_services(compose, named, number, left):
    compose.write(AB)
    process = cli(compose, "up", *named)
    until(lambda: running(compose) == ["a-1", "b-1"])
    process.send_signal(number)
    process.communicate(timeout=60)
    assert running(compose) == left


def saying(word: str) -> str:
    """`b` says a word and ends; it depends on `a`."""
    return f"{A}  b:\n    image: busybox\n    command: echo {word}\n    depends_on: [a]\n"


def until(holds, seconds=40):
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end
        time.sleep(0.2)


def test_up_exits_when_the_named_service_exits(compose):
    compose.write(saying("hi"))
    assert re.search(
        r"b-1  \| \d{4}-\S+Z hi", compose("up", "--attach-dependencies", "--timestamps", "b")
    )
    assert running(compose) == ["a-1"]


def test_up_writes_container_stderr_to_stderr(compose):
    compose.write("services:\n  a:\n    image: busybox\n    command: sh -c 'echo o; echo e >&2'\n")
    out = compose("up")
    assert "| o" in out
    assert "| e" not in out
    assert "| e" in compose.err


def test_an_image_that_another_service_builds_is_not_pulled(compose):
    (compose.folder / "Dockerfile").write_text("FROM busybox\n")
    manifest = SLEEP.replace("busybox", "shop-own")
    compose.write(f"services:\n  a:\n    build: .\n{manifest}  b:\n{manifest}")
    compose("up", "-d")
    assert running(compose) == ["a-1", "b-1"]


def test_links_work_on_the_default_bridge(compose):
    compose.write(
        f"{A}    network_mode: bridge\n  b:\n{SLEEP}    network_mode: bridge\n    links: [a]\n"
    )
    compose("up", "-d")
    assert compose("exec", "-T", "b", "grep", "-w", "a", "/etc/hosts")


def test_commit_and_export_take_a_service(compose, tmp_path):
    compose.write(A)
    compose("up", "-d")
    compose("exec", "-T", "a", "touch", "/mine")
    compose("commit", "-m", "why", "a", "kept:1")
    assert compose.client.json("GET", "/images/kept:1/json")["Comment"] == "why"
    compose("export", "-o", str(tmp_path / "a.tar"), "a")
    listed = subprocess.run(["tar", "tf", tmp_path / "a.tar"], capture_output=True, text=True)
    assert "mine" in listed.stdout.split()


def test_local_changes_reach_the_container(compose):
    source = compose.folder / "src"
    (source / "deep").mkdir(parents=True)
    (source / "old.txt").write_text("old")
    compose.write(f"""{A}    develop:
      watch:
        - {{path: src, action: sync, target: /app, ignore: ['*.log'], initial_sync: true}}
""")
    process = cli(compose, "watch")
    try:
        assert process.stdout is not None
        while "Watch enabled" not in (line := process.stdout.readline()):
            assert line
        assert compose("exec", "-T", "a", "cat", "/app/old.txt") == "old"
        (source / "deep" / "new.txt").write_text("new")
        (source / "x.log").write_text("noise")
        (source / "old.txt").unlink()
        until(lambda: "new.txt" in compose.run("exec", "-T", "a", "find", "/app")[1])
        until(lambda: "old.txt" not in compose("exec", "-T", "a", "find", "/app"))
        assert "x.log" not in compose("exec", "-T", "a", "find", "/app")
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)


def test_logs_go_on_with_containers_that_start_later(compose):
    compose.write(AB)
    compose("up", "-d", "a")
    process = cli(compose, "logs", "-f")
    try:
        time.sleep(2)
        compose.write(
            AB.replace("sleep 1000\n    stop_signal: KILL\n    dep", "echo late\n    dep")
        )
        compose("up", "-d", "b")
        assert process.stdout is not None
        assert "b-1  | late" in process.stdout.readline()
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)


def test_an_interface_has_the_name_that_it_was_given(compose):
    compose.write(f"{A}    networks: {{default: {{interface_name: front0}}}}\n")
    compose("up", "-d")
    assert "inet " in compose("exec", "-T", "a", "ip", "-4", "addr", "show", "front0")
    compose.write(f"{A}    networks: {{default: {{interface_name: 'front / 0'}}}}\n")
    assert "invalid interface name" in compose.fails("up", "-d")


def test_a_generated_file_makes_the_same_container_again(compose):
    """`alpha generate`: from `docker run` to a compose file."""
    compose.folder.mkdir(exist_ok=True)
    args = (
        "run -d --name web --network side -p 127.0.0.1:0:80 -p 81 -e PRICE=5$x -e EMPTY= "
        "-v kept:/d -v /etc:/etc2:ro -v /anonymous --tmpfs /t:size=1m --restart on-failure:3 "
        "--memory 64m --cpus 0.5 --cap-add NET_ADMIN --read-only -w /d --user 7 "
        "--hostname shop --label a=b=c --stop-signal KILL --init busybox sleep 1000"
    )
    compose.lab.ok("network", "create", "side")
    compose.lab.ok(*args.split())
    before = compose.client.json("GET", "/containers/web/json")
    compose.write(compose("alpha", "generate", "web"))
    compose.lab.ok("rm", "-fv", "web")
    compose("up", "-d")
    now = compose.client.json("GET", "/containers/shop-web-1/json")
    ours = {"Mounts", "Binds", "NetworkMode", "PortBindings", "ConsoleSize", "LogConfig"}
    for part, left_out in (
        ("HostConfig", ours),
        ("Config", {"Labels", "Env", "AttachStdout", "AttachStderr"}),
    ):
        old, new = before[part], now[part]
        changed = {key: new[key] for key in old if (new[key] or None) != (old[key] or None)}
        assert {key: value for key, value in changed.items() if key not in left_out} == {}
    assert sorted(now["Config"]["Env"]) == sorted(before["Config"]["Env"])
    assert now["Config"]["Labels"]["a"] == "b=c"
    assert {(m["Type"], m["Destination"], m["RW"]) for m in now["Mounts"]} == {
        (m["Type"], m["Destination"], m["RW"]) for m in before["Mounts"]
    }
    assert now["NetworkSettings"]["Ports"].keys() == before["NetworkSettings"]["Ports"].keys()
    assert list(now["NetworkSettings"]["Networks"]) == ["side"]
    compose("down", "-v")
    compose.lab.ok("volume", "rm", "kept")
    compose.lab.ok("network", "rm", "side")


def test_watch_serves_what_a_build_would(compose):
    files = {
        "Dockerfile": "FROM busybox\nCOPY --chown=1000 . /app\nUSER 1000\n",
        "Dockerfile.dockerignore": "*\n!web/src\n**/*.key\n",
        "web/src/page": "first",
        "web/src/old/x": "x",
    }
    for name, text in files.items():
        (compose.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (compose.folder / name).write_text(text)
    compose.write("""services:
  a:
    build: .
    command: sleep 1000
    stop_signal: KILL
    develop: {watch: [{path: ., action: sync, target: /app}]}
""")
    compose("build")
    source = compose.folder / "web" / "src"
    (source / "page").write_text("second")
    process = cli(compose, "watch")
    try:
        assert process.stdout is not None
        while "Watch enabled" not in (line := process.stdout.readline()):
            assert line
        assert compose("exec", "-T", "a", "cat", "/app/web/src/page") == "second"
        (source / "tls.key").write_text("secret")
        (source / "old").rename(source / "new")
        listing = ("exec", "-T", "-w", "/app/web/src", "a", "find", ".")
        until(
            lambda: sorted(compose.run(*listing)[1].split()) == [".", "./new", "./new/x", "./page"]
        )
        assert not compose(*listing, "!", "-user", "1000")
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)


def test_pre_start_runs_once_and_gates_the_service(compose):
    text = f"""{A}    environment: {{WORD: seeded}}
    volumes: ['data:/data']
    networks: [one, two]
    pre_start: [{{command: [sh, -c, 'echo $$WORD >> /data/log']}}]
volumes: {{data: }}
networks: {{one: , two: }}
"""
    compose.write(text)
    compose("up", "-d", "--scale", "a=2")
    compose("up", "-d", "--scale", "a=3")
    assert compose("exec", "-T", "a", "cat", "/data/log").split() == ["seeded"]
    compose.write(text.replace(">> /data/log", "; exit 3"))
    assert 'service "a" pre_start[0] exited with code 3' in compose.fails("up", "-d")
    assert not compose("ps", "-q")


def test_run_runs_post_start(compose):
    compose.write(f"{A}    post_start: [{{command: touch /ready}}]\n")
    script = "for i in $(seq 600); do test -e /ready && exec echo ready; sleep 0.1; done"
    assert compose("run", "--rm", "-T", "a", "sh", "-c", script).strip() == "ready"


def test_a_service_that_is_a_build_context_is_built_first(compose):
    compose.write(
        """
        services:
          app:
            build:
              dockerfile_inline: "FROM base\\nCMD cat /mark"
              additional_contexts: {base: "service:base"}
          base:
            profiles: [build]
            build: {dockerfile_inline: "FROM busybox\\nRUN echo inherited > /mark"}
        """
    )
    assert "inherited" in compose("run", "--rm", "app").splitlines()
