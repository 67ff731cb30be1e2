"""`ps`, `ls`, `images`, `volumes`, `port`, `top`, `events` and `version`.

Follows docs/reference/compose_*.md and the files of these names in cmd/compose of docker/compose.
"""

import json
from datetime import datetime

import pytest

from tests.unit.commands.compose.memory_engine import EPOCH_S, Program

SHOP = """
services:
  web: {image: app, command: serve it, ports: ['8080:80', '[::1]:5353:53/udp'], expose: [9000]}
  db: {image: app, volumes: ['data:/data']}
  job: {image: app, volumes: ['work:/work']}
volumes: {data: , work: }
"""
DB, JOB, WEB = "shop-db-1", "shop-job-1", "shop-web-1"


@pytest.fixture(autouse=True)
def running(compose, engine):
    engine.programs |= {"job": Program(exit_code=3), "db": Program(health=("starting",))}
    compose.up(SHOP)
    compose("run -d --name task db")


@pytest.mark.parametrize(
    ("arguments", "names"),
    [
        ("", [DB, WEB]),
        ("--all", [DB, JOB, WEB, "task"]),
        ("web", [WEB]),
        ("--status exited", [JOB]),
        ("--filter status=exited", [JOB]),
    ],
)
def test_ps_selects_containers_and_sorts_them_by_name(compose, arguments, names):
    heading, *rows = compose(f"ps {arguments}").words
    assert heading == ["NAME", "IMAGE", "COMMAND", "SERVICE", "CREATED", "STATUS", "PORTS"]
    assert [row[0] for row in rows] == names


def test_ps_can_print_only_ids_or_services(compose, engine):
    assert compose("ps -q").stdout.split() == [engine.containers[name].id for name in (DB, WEB)]
    assert compose("ps -a --services").stdout == "db\njob\nweb\n"


def test_ps_lists_orphans_by_default(compose):
    compose.write("services: {db: {image: app}}")
    assert compose("ps --services").stdout == "db\nweb\n"
    assert compose("ps --services --orphans=false").stdout == "db\n"


def test_ps_as_json_has_one_object_per_line(compose, engine):
    lines = compose("ps -a --no-trunc --format json").stdout.splitlines()
    db, job, web, _ = map(json.loads, lines)
    assert (db["ID"], db["Project"], db["Health"]) == (engine.containers[DB].id, "shop", "starting")
    assert (job["Service"], job["State"], job["ExitCode"]) == ("job", "exited", 3)
    assert sorted(web["Publishers"], key=lambda port: port["TargetPort"]) == [
        {"URL": "::1", "TargetPort": 53, "PublishedPort": 5353, "Protocol": "udp"},
        {"URL": "0.0.0.0", "TargetPort": 80, "PublishedPort": 8080, "Protocol": "tcp"},
        {"URL": "", "TargetPort": 9000, "PublishedPort": 0, "Protocol": "tcp"},
    ]


def test_ps_asks_for_sizes_when_the_template_shows_them(compose):
    assert compose("ps --format '{{.Size}}' web").stdout.startswith("1kB")


@pytest.mark.parametrize(
    ("arguments", "names"),
    [
        ("", ["shop"]),
        ("--all", ["blog", "shop"]),
        ("-a --filter name=^bl", ["blog"]),
        ("-a --filter name=blog --filter name=shop", ["blog", "shop"]),
    ],
)
def test_ls_selects_projects(compose, arguments, names):
    compose("-p blog create db")
    assert compose(f"ls -q {arguments}").stdout.split() == names


def test_ls_counts_the_containers_in_each_state(compose):
    path = str(compose.directory / "compose.yaml")
    assert compose("ls").words == [
        ["NAME", "STATUS", "CONFIG", "FILES"],
        ["shop", "running(3)", path],
    ]
    assert json.loads(compose("ls -a --format json").stdout) == [
        {"Name": "shop", "Status": "exited(1), running(3)", "ConfigFiles": path}
    ]


def test_images_describes_the_image_of_each_container(compose, engine):
    image = engine.images["app:latest"]
    _, row = compose("images web").words
    assert row[:6] == [WEB, "app", "latest", "linux/amd64", image["Id"][7:19], "7.38MB"]
    assert row[-2:] == ["years", "ago"]
    assert compose("images -q").stdout == image["Id"].removeprefix("sha256:") + "\n"
    assert json.loads(compose("images --format json web").stdout) == [
        {
            "ID": image["Id"],
            "ContainerName": WEB,
            "Repository": "app",
            "Tag": "latest",
            "Platform": "linux/amd64",
            "Size": image["Size"],
            "Created": image["Created"],
        }
    ]


def test_volumes_lists_those_of_the_project_or_of_a_service(compose, engine):
    engine.json("POST", "/volumes/create", {"Name": "foreign"})
    assert compose("volumes").words[1:] == [["local", "shop_data"], ["local", "shop_work"]]
    assert compose("volumes -q job").stdout == "shop_work\n"


@pytest.mark.parametrize(
    ("arguments", "lines"),
    [
        ("web 80", ["0.0.0.0:8080"]),
        ("--protocol UDP web 53", ["[::1]:5353"]),
        ("web", ["53/udp -> [::1]:5353", "80/tcp -> 0.0.0.0:8080"]),
    ],
)
def test_port_prints_the_published_address(compose, arguments, lines):
    assert sorted(compose(f"port {arguments}").stdout.splitlines()) == lines


def test_top_lists_processes_with_the_command_last(compose):
    assert compose("top web").words == [
        ["SERVICE", "#", "UID", "PID", "CMD"],
        ["web", "1", "root", "42", "serve", "it"],
    ]
    assert compose("top job").stdout == ""


def test_events_of_a_service_are_printed_without_composes_labels(compose, engine):
    lines = compose("events --since 1 --until 2 job").stdout.splitlines()
    job = engine.containers[JOB].id
    assert [line.split(" ", 2)[2] for line in lines] == [
        f"container create {job} (name={JOB})",
        f"container start {job} (name={JOB})",
        f"container die {job} (exitCode=3, name={JOB})",
    ]
    [request] = engine.sent("GET", "/events")
    assert (float(request.query["since"]), float(request.query["until"])) == (1, 2)


def test_events_as_json_leave_out_one_off_containers(compose, engine):
    events = [json.loads(line) for line in compose("events --json --until 2").stdout.splitlines()]
    assert {event["attributes"]["name"] for event in events} == {DB, JOB, WEB}
    first = events[0]
    container = engine.containers[f"shop-{first['service']}-1"]
    assert (first["type"], first["action"], first["id"]) == ("container", "create", container.id)
    assert datetime.fromisoformat(first["time"]).timestamp() == EPOCH_S


def test_version_has_three_formats(compose):
    number = compose("version --short").stdout.strip()
    assert number[0].isdecimal()
    assert json.loads(compose("version -f json").stdout) == {"version": f"v{number}"}
    assert compose("--version").stdout.startswith(f"Docker Compose version v{number}")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("ps wbe", "no such service: wbe"),
        ("ps --filter running", "arguments to --filter should be in form KEY=VAL"),
        ("ps --filter name=web", "unknown filter name"),
        ("ls --filter status=running", "invalid filter 'status'"),
        ("ls --filter name=*", "invalid filter 'name=*'"),
        ("ls --format xml", "format value 'xml' could not be parsed"),
        ("port web http", 'strconv.ParseUint: parsing "http": invalid syntax'),
        ("port web 53", f"no port 53/tcp for container {WEB}"),
        ("port --index 2 web 80", 'service "web" is not running container #2'),
    ],
)
def test_an_invalid_query_is_refused(compose, line, message):
    assert compose.error(line).startswith(message)
