"""`world`'s view of an engine (docs/python-api.md), on responses of the Docker Engine API v1.50."""

import json

import pytest

from labkit.base.errors import NotFound
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.images import image_ids
from labkit.lessons.checks.state.world import World
from tests.support.fake_lab import FakeLab, frame

WEB = {
    "Id": "a1",
    "Name": "/web",
    "Path": "httpd",
    "Args": ["-f"],
    "RestartCount": 2,
    "State": {
        "Status": "running",
        "Running": True,
        "OOMKilled": False,
        "Pid": 41,
        "ExitCode": 0,
        "StartedAt": "2026-01-02T03:04:05Z",
    },
    "Config": {"Image": "busybox", "Labels": {"tier": "front"}, "Env": ["A=b=c"], "Tty": False},
    "HostConfig": {"Memory": 1 << 26},
}
HOG = {
    "Id": "b2",
    "Name": "/hog",
    "State": {"Status": "exited", "Running": False, "OOMKilled": True, "Pid": 0, "ExitCode": 137},
    "Config": {"Image": "busybox", "Labels": None, "Env": None, "Tty": True},
    "HostConfig": {"Memory": 0},
}


@pytest.fixture
def docker():
    names = {"web": WEB, "a1": WEB, "hog": HOG, "b2": HOG}
    routes = {f"/containers/{name}/json": details for name, details in names.items()}
    return FakeLab({"/(containers|images)/.+": NotFound("no such object"), **routes})


@pytest.fixture
def world(docker):
    return World(docker.bounded_client())


@pytest.mark.parametrize(
    ("name", "attribute", "value"),
    [
        ("web", "id", "a1"),
        ("web", "name", "web"),
        ("web", "image", "busybox"),
        ("web", "state", "running"),
        ("web", "running", True),
        ("web", "pid", 41),
        ("web", "command", ["httpd", "-f"]),
        ("web", "labels", {"tier": "front"}),
        ("web", "env", {"A": "b=c"}),
        ("web", "memory_bytes", 1 << 26),
        ("web", "restart_count", 2),
        ("web", "started_at", "2026-01-02T03:04:05Z"),
        ("hog", "running", False),
        ("hog", "exit_code", 137),
        ("hog", "oom_killed", True),
        ("hog", "labels", {}),
        ("hog", "env", {}),
    ],
)
def test_a_container_has_the_values_of_its_inspect_document(world, name, attribute, value):
    assert getattr(world.container(name), attribute) == value


def test_a_container_that_is_removed_while_containers_are_listed_is_left_out(docker, world):
    docker.routes["/containers/json"] = [{"Id": "gone"}, {"Id": "a1"}]
    assert [container.name for container in world.containers()] == ["web"]
    assert docker.received("/containers/json")[-1].query == {"all": "1"}


def test_filters_are_sent_as_lists_of_values(docker, world):
    docker.routes |= {"/containers/json": [], "/volumes": {"Volumes": [{"Name": "data"}]}}
    world.containers(all=False, name="web", label=["a", "b"])
    assert docker.received("/containers/json")[-1].query["all"] == "0"
    assert docker.received("/containers/json")[-1].filters == {"name": ["web"], "label": ["a", "b"]}
    assert world.volumes(dangling="true") == [{"Name": "data"}]
    assert docker.received("/volumes")[-1].filters == {"dangling": ["true"]}
    docker.routes["/networks"] = [{"Name": "backend"}]
    assert world.networks(type="custom") == [{"Name": "backend"}]
    assert docker.received("/networks")[-1].filters == {"type": ["custom"]}


@pytest.mark.parametrize(
    ("method", "args", "expected"),
    [
        ("container", ["db"], "a container named db"),
        ("inspect", ["db"], "a container named db"),
        ("logs", ["db"], "a container named db"),
        ("exec", ["hog", ["id"]], "hog running"),
        ("image", ["app"], "the image app"),
        ("build_steps", ["app"], "the image app"),
        ("in_layers", ["app", "/token"], "the image app"),
        ("layers_holding", ["app", b"token"], "the image app"),
    ],
)
def test_a_missing_object_fails_the_check(world, method, args, expected):
    with pytest.raises(Missing) as raised:
        getattr(world, method)(*args)
    assert raised.value.expected == expected


def test_an_image_has_an_id_and_its_build_steps(docker, world):
    history = [{"CreatedBy": 'CMD ["sh"]'}, {"CreatedBy": "COPY . /"}]
    docker.routes |= {"/images/app/json": {"Id": "sha256:1"}, "/images/app/history": history}
    assert world.build_steps("app") == ['CMD ["sh"]', "COPY . /"]
    assert image_ids(world, ["absent", "app"]) == {"app": "sha256:1"}


def test_logs_are_multiplexed_unless_the_container_has_a_terminal(docker, world):
    docker.routes["/containers/a1/logs"] = frame(1, b"out\n") + frame(2, b"err\n")
    docker.routes["/containers/b2/logs"] = b"raw output\r\n"
    assert (world.logs("web"), world.logs("hog")) == ("out\nerr\n", "raw output\r\n")
    assert docker.received("/containers/a1/logs")[-1].query == {"stdout": "1", "stderr": "1"}


def test_a_container_has_processes_and_file_changes(docker, world):
    docker.routes["/containers/a1/top"] = {"Titles": ["PID", "CMD"], "Processes": [["41", "httpd"]]}
    docker.routes["/containers/a1/changes"] = None
    assert (world.top("web"), world.changes("web")) == ([["41", "httpd"]], [])


def test_exec_returns_the_exit_code_and_both_streams(docker, world):
    docker.routes |= {
        "POST /containers/a1/exec": {"Id": "e1"},
        "POST /exec/e1/start": frame(1, b"one ") + frame(2, b"denied") + frame(1, b"two "),
        "/exec/e1/json": {"ExitCode": 3},
    }
    result = world.exec("web", ["ls", "/"], user="nobody")
    assert (result.exit_code, result.stdout, result.stderr) == (3, "one two ", "denied")
    assert result.output == "one two denied"
    body = docker.received("POST /containers/a1/exec")[-1].json
    assert (body["Cmd"], body["User"]) == (["ls", "/"], "nobody")


@pytest.mark.parametrize(
    ("filters", "ids"),
    [({}, ["a1", "b2"]), ({"container": "shop"}, ["a1"]), ({"container": "b2"}, ["b2"])],
)
def test_a_containers_events_exclude_those_of_a_longer_name(docker, world, filters, ids):
    actors = [
        {"ID": "a1", "Attributes": {"name": "shop"}},
        {"ID": "b2", "Attributes": {"name": "shop-old"}},
    ]
    docker.routes["/events"] = "\n".join(json.dumps({"Actor": actor}) for actor in actors).encode()
    assert [event["Actor"]["ID"] for event in world.events(**filters)] == ids
    assert "until" in docker.received("/events")[-1].query  # without it, the stream never ends
