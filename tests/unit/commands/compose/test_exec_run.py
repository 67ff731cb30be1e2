"""`run`, and the commands that hand a service's container to the Docker CLI.

Follows docs/reference/compose_{run,exec,cp,attach,commit,export,stats}.md, cmd/compose/run.go and
pkg/compose/run.go of docker/compose.
"""

import io
import re
import threading

import pytest

from tests.unit.commands.compose.memory_engine import Program
from tests.unit.commands.compose.surfaces import Cell, Screen, Terminal

SHOP = """
services:
  web:
    image: app
    command: serve
    user: www
    restart: always
    deploy: {restart_policy: {condition: any}, resources: {limits: {pids: 9}}}
    environment: {A: file}
    labels: {tier: front}
    cap_add: [NET_ADMIN, SYS_TIME]
    cap_drop: [CHOWN, KILL]
    ports: ['8080:80']
    volumes: ['data:/data']
    depends_on: [db]
  db: {image: app, scale: 2}
volumes: {data: }
"""
FIRST, SECOND = "shop-db-1", "shop-db-2"


@pytest.fixture(autouse=True)
def project(compose):
    compose.write(SHOP)


@pytest.fixture
def one_off(compose, engine):
    """Run `web` with these arguments, and return its container."""

    def run(options="", command="", screen=None):
        compose(f"run --name task {options} web {command}", screen=screen)
        return engine.containers["task"]

    return run


def test_run_starts_the_dependencies_and_a_one_off_container(compose, engine):
    screen = compose("run -d web")
    *dependencies, name = engine.names("start")
    container = engine.containers[name]
    assert sorted(dependencies) == [FIRST, SECOND]
    assert screen.stdout == f"{container.id}\n"
    assert re.fullmatch("shop-web-run-[0-9a-f]{12}", name)
    assert container.labels["com.docker.compose.oneoff"] == "True"
    assert container.labels["com.docker.compose.slug"].startswith(name[-12:])


def test_without_dependencies_run_still_creates_networks_and_volumes(engine, one_off):
    one_off("--no-deps")
    assert list(engine.containers) == ["task"]
    assert "com.docker.compose.project" in engine.volumes["shop_data"]["Labels"]


def test_a_one_off_container_has_no_ports_aliases_or_restart_policy(one_off):
    container = one_off()
    assert not {"PortBindings", "RestartPolicy", "AutoRemove"} & container.host.keys()
    assert container.endpoints["shop_default"]["Aliases"] == ["task"]
    assert (container.config["Cmd"], container.config["User"]) == (["serve"], "www")
    assert (container.host["PidsLimit"], container.config["StdinOnce"]) == (9, True)


@pytest.mark.parametrize(
    ("options", "command", "expected"),
    [
        ("", "ls -l", {"Cmd": ["ls", "-l"], "OpenStdin": True, "Tty": False}),
        ("--entrypoint 'sh -c'", "", {"Entrypoint": ["sh", "-c"], "Cmd": []}),
        ("-u root -w /tmp", "", {"User": "root", "WorkingDir": "/tmp"}),
        ("-e B=line -e FROM_SHELL", "", {"Env": ["A=file", "B=line", "FROM_SHELL=shell"]}),
        ("--env-from-file more.env -e C=line", "", {"Env": ["A=more", "C=line"]}),
        ("--interactive=false", "", {"OpenStdin": False}),
        ("--rm", "", {"AutoRemove": True}),
        (
            "--cap-add KILL --cap-drop SYS_TIME",
            "",
            {"CapAdd": ["NET_ADMIN", "KILL"], "CapDrop": ["CHOWN", "SYS_TIME"]},
        ),
        ("--service-ports", "", {"PortBindings": {"80/tcp": [{"HostIp": "", "HostPort": "8080"}]}}),
        (
            "-p 127.0.0.1:5353:53/udp",
            "",
            {"PortBindings": {"53/udp": [{"HostIp": "127.0.0.1", "HostPort": "5353"}]}},
        ),
    ],
)
def test_options_override_the_service(compose, one_off, monkeypatch, options, command, expected):
    monkeypatch.setenv("FROM_SHELL", "shell")
    compose.write("A=more\nC=more\n", "more.env")
    container = one_off(options, command)
    settings = container.config | container.host
    assert {field: settings.get(field) for field in expected} == expected


def test_labels_aliases_and_volumes_are_added_to_the_services_own(compose, one_off):
    container = one_off("-l job=a=b --use-aliases -v ./src:/src:ro -v data:/again -v /scratch")
    assert (container.labels["tier"], container.labels["job"]) == ("front", "a=b")
    assert container.endpoints["shop_default"]["Aliases"] == ["task", "web"]
    assert container.host["Binds"] == [f"{compose.directory}/src:/src:ro"]
    volumes = [(mount["Source"], mount["Target"]) for mount in container.host["Mounts"]]
    assert volumes == [("shop_data", "/data"), ("shop_data", "/again")]
    assert container.config["Volumes"] == {"/scratch": {}}


@pytest.mark.parametrize(
    ("screen", "options", "has_tty", "reads_input"),
    [
        (Screen, "", False, False),
        (lambda: Screen(stdin=io.BytesIO(b"piped")), "", False, True),
        (Terminal, "", True, True),
        (Terminal, "-T", False, False),
    ],
)
def test_run_has_a_tty_only_on_a_terminal(compose, one_off, screen, options, has_tty, reads_input):
    container = one_off(options, screen=screen())
    [start] = compose.docker
    assert (start.name, start.operands, start.options["attach"]) == ("start", [container.id], True)
    assert (container.config["Tty"], "interactive" in start.options) == (has_tty, reads_input)


@pytest.mark.parametrize("line", ["run web false", "exec db false"])
def test_the_commands_exit_code_is_returned(compose, line):
    compose("up -d db")
    compose.docker_exit_code = 3
    compose(line, code=3)


@pytest.mark.parametrize(("option", "is_shown"), [("", True), ("-q", False)])
def test_quiet_hides_the_progress_of_run(compose, option, is_shown):
    assert bool(compose(f"run {option} db").stderr) is is_shown


def test_run_removes_orphans_even_without_dependencies(compose, engine):
    compose("up -d")
    compose.write("services: {db: {image: app}}")
    compose("run --remove-orphans db")
    assert engine.names("destroy") == ["shop-web-1"]


def test_post_start_runs_beside_an_attached_command(compose, engine, monkeypatch):
    compose.write("services: {web: {image: app, post_start: [{command: greet}]}}")
    engine.programs["greet"] = Program(exit_code=3)
    polled, warned = threading.Event(), threading.Event()
    engine.before("GET", "/containers/.+/json", polled.set)

    def run_until_the_warning(*args, **kwargs):
        assert polled.wait(30)
        compose.run_docker(*args, **kwargs)
        assert warned.wait(30)
        return 0

    monkeypatch.setattr("labkit.commands.docker.dispatch.main", run_until_the_warning)
    screen = compose("run web", screen=Screen(when={"post_start failed": warned.set}))
    assert "exited with status 3" in screen.stderr


@pytest.mark.parametrize(
    ("line", "options", "operands"),
    [
        ("exec db ls -l", {"interactive": True}, [FIRST, "ls", "-l"]),
        ("exec -d --index 2 db ls", {"detach": True}, [SECOND, "ls"]),
        (
            "exec --interactive=false -e A=1 -u me -w /w --privileged db ls",
            {"env": ["A=1"], "user": "me", "workdir": "/w", "privileged": True},
            [FIRST, "ls"],
        ),
        ("attach db", {}, [FIRST]),
        (
            "attach --no-stdin --sig-proxy=false --detach-keys ctrl-x --index 2 db",
            {"no-stdin": True, "sig-proxy": False, "detach-keys": "ctrl-x"},
            [SECOND],
        ),
        (
            "commit -m why -c 'USER me' --pause=false db saved:1",
            {"message": "why", "change": ["USER me"], "pause": False},
            [FIRST, "saved:1"],
        ),
        ("export -o db.tar --index 2 db", {"output": "db.tar"}, [SECOND]),
        ("cp -L db:/etc/hosts .", {"follow-link": True}, [f"{FIRST}:/etc/hosts", "."]),
        ("cp --index 2 ./a:b db:/tmp", {}, ["./a:b", f"{SECOND}:/tmp"]),
        ("stats --no-stream --format json", {"no-stream": True, "format": "json"}, [FIRST, SECOND]),
    ],
)
def test_docker_gets_the_services_container_and_the_options(compose, line, options, operands):
    compose("up -d db")
    compose(line)
    [command] = compose.docker
    assert (command.name, command.options, command.operands) == (line.split()[0], options, operands)


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("", {"interactive", "tty"}),
        ("--interactive=false", {"tty"}),
        ("-T", {"interactive"}),
        ("--no-TTY", {"interactive"}),
        ("--tty=false", {"interactive"}),
    ],
)
def test_exec_allocates_a_tty_on_a_terminal_unless_told_not_to(compose, option, expected):
    compose("up -d db")
    compose(f"exec {option} db sh", screen=Terminal())
    assert compose.docker[0].options.keys() == expected


@pytest.mark.parametrize(
    ("line", "opens_session"),
    [
        ("exec db /bin/sh", True),
        ("exec -t db top", True),
        ("run db python", True),
        ("exec db sh -c ls", False),
        ("exec db ls", False),
        ("exec -T db sh", False),
        ("exec -d db sh", False),
    ],
)
def test_a_notebook_opens_a_terminal_for_an_interactive_program(compose, line, opens_session):
    compose("up -d db")
    cell = compose(line, screen=Cell())
    assert (len(cell.sessions), len(compose.docker)) == ((1, 0) if opens_session else (0, 1))


@pytest.mark.parametrize(("option", "more"), [("", []), ("--all", ["task:/tmp"])])
def test_cp_copies_into_every_replica(compose, option, more):
    compose("up -d db")
    compose("run -d --name task db")
    compose(f"cp {option} file db:/tmp")
    assert [c.operands[1] for c in compose.docker] == [f"{FIRST}:/tmp", f"{SECOND}:/tmp", *more]


@pytest.mark.parametrize(("option", "names"), [("", [SECOND]), ("--all", [FIRST, SECOND])])
def test_stats_shows_stopped_containers_on_request(compose, engine, option, names):
    compose("up -d db")
    engine.exit(FIRST, 0)
    compose(f"stats {option}")
    assert compose.docker[0].operands == names


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("exec web ls", 'service "web" is not running'),
        ("exec --index 3 db ls", 'service "db" is not running container #3'),
        ("cp a b", "unknown copy direction"),
        ("cp db:/a web:/b", "copying between services is not supported"),
        ("cp a web:/b", 'no container found for service "web"'),
        ("run -P -p 81:80 web", "--service-ports and --publish are incompatible"),
        ("run -l job web", "label must be set as KEY=VALUE"),
        ("run --entrypoint '\"' web", "invalid --entrypoint: no closing quotation"),
    ],
)
def test_an_impossible_command_is_refused(compose, engine, line, message):
    compose("up -d db")
    assert compose.error(line) == message
    assert compose.docker == engine.actions == []


def test_a_one_off_container_can_join_a_running_service(compose, engine, one_off):
    compose.write("services: {web: {image: app, network_mode: 'service:db'}, db: {image: app}}")
    compose("up -d db")
    assert one_off("--no-deps").host["NetworkMode"] == f"container:{engine.containers[FIRST].id}"


def test_run_needs_the_external_resources_too(compose):
    compose.write(SHOP.replace("data: }", "data: {external: true}}"))
    assert compose.error("run --no-deps web") == 'external volume "data" not found'


def test_only_a_finished_one_off_container_is_an_orphan(compose, engine, one_off):
    one_off()
    assert "orphan" not in compose("up -d").stderr
    engine.exit("task", 0)
    assert "Found orphan containers ([task])" in compose("up -d").stderr
