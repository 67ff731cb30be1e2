"""`down`, `start`, `stop`, `restart`, `kill`, `pause`, `unpause`, `rm` and `wait`.

Follows docs/reference/compose_*.md and the files of these names in pkg/compose of docker/compose.
"""

import pytest

from tests.unit.commands.compose.surfaces import Screen

SHOP = """
services:
  web: {image: app, depends_on: {db: {condition: service_started, restart: true}}}
  db: {image: app, volumes: ['data:/data', /cache]}
volumes: {data: }
"""
ONLY_DB = "services: {db: {image: app}}"
DB, WEB = "shop-db-1", "shop-web-1"


@pytest.fixture(autouse=True)
def running(compose):
    compose.up(SHOP)


@pytest.mark.parametrize("option", ["", "-p shop"])
def test_down_stops_dependents_first_and_keeps_volumes(compose, engine, option):
    screen = compose(f"{option} down")
    assert engine.names("stop") == [WEB, DB]
    assert engine.containers == engine.networks == {}
    assert len(engine.volumes) == 2
    assert screen.statuses("Network shop_default") == ["Removing", "Removed"]


def test_down_with_volumes_removes_named_and_inherited_anonymous_ones(compose, engine):
    compose("up -d --force-recreate")
    compose("down --volumes")
    assert engine.volumes == {}


def test_down_keeps_the_volumes_and_networks_that_the_file_no_longer_has(compose, engine):
    compose.write("services: {db: {image: app, networks: [back]}}\nnetworks: {back: }")
    compose("down --volumes --remove-orphans")
    assert (list(engine.volumes), list(engine.networks)) == (["shop_data"], ["shop_default"])
    compose("-p shop down --volumes")
    assert engine.volumes == engine.networks == {}


def test_down_with_a_service_leaves_the_others(compose, engine):
    compose("down web")
    assert (list(engine.containers), list(engine.networks)) == ([DB], ["shop_default"])


def test_down_leaves_other_projects_alone(compose, engine):
    compose("-p other up -d")
    compose("down -v")
    assert sorted(engine.containers) == ["other-db-1", "other-web-1"]
    assert "other_data" in engine.volumes


def test_down_removes_orphans_and_one_off_containers_only_on_request(compose, engine):
    compose("run -d --name task db")
    compose.write(ONLY_DB)
    assert compose("down").statuses("Network shop_default")[-1] == "Resource is still in use"
    assert sorted(engine.containers) == [WEB, "task"]
    compose("down --remove-orphans")
    assert engine.containers == engine.networks == {}


def test_a_second_down_only_warns(compose):
    compose("down")
    assert compose("down").stderr == 'Warning: No resource found to remove for project "shop".\n'


@pytest.mark.parametrize(
    ("line", "left"),
    [
        ("down", ["app", "shop-job"]),
        ("down --rmi local", ["app"]),
        ("down --rmi local web", ["app", "shop-job"]),
        ("down --rmi all", []),
        ("-p shop down --rmi all", []),
    ],
)
def test_rmi_selects_the_images_to_remove(compose, engine, line, left):
    compose.up(SHOP.replace("services:", "services:\n  job: {build: .}"))
    compose(line)
    assert list(engine.images) == [f"{name}:latest" for name in left]


@pytest.mark.parametrize(
    ("method", "path", "status", "code", "resource", "last_status"),
    [
        ("POST", "/stop", 500, 1, f"Container {WEB}", "Error while Stopping"),
        ("POST", "/stop", 404, 0, f"Container {WEB}", "Removed"),
        ("DELETE", "/containers/{web}", 500, 1, f"Container {WEB}", "Error while Removing"),
        ("DELETE", "/containers/{web}", 409, 0, f"Container {WEB}", "Removed"),
        ("DELETE", "/networks", 500, 1, "Network shop_default", "Error"),
        ("DELETE", "/networks", 404, 0, "Network shop_default", "No resource found to remove"),
        ("DELETE", "/volumes/shop", 409, 0, "Volume shop_data", "Resource is still in use"),
    ],
)
def test_down_tolerates_only_what_is_gone_or_in_use(
    compose, engine, method, path, status, code, resource, last_status
):
    engine.fail(method, path.format(web=engine.containers[WEB].id), status)
    assert compose("down -v", code=code).statuses(resource)[-1] == last_status


@pytest.mark.parametrize("option", ["", "-p shop"])
def test_stop_and_start_follow_the_dependencies(compose, engine, option):
    compose(f"{option} stop")
    assert engine.names("stop") == [WEB, DB]
    compose(f"{option} start web")
    assert engine.names("start") == [DB, WEB]


def test_start_leaves_running_containers_alone(compose, engine):
    compose("stop web")
    compose("start")
    assert engine.actions == [("start", WEB)]


@pytest.mark.parametrize("command", ["stop", "restart", "down"])
@pytest.mark.parametrize(("option", "query"), [("", {}), ("-t 0", {"t": "0"})])
def test_the_timeout_is_sent_only_if_given(compose, engine, command, option, query):
    compose(f"{command} {option} web")
    assert [request.query for request in engine.sent("POST", "/(stop|restart)")] == [query]


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("restart", [DB, WEB]),
        ("-p shop restart", [DB, WEB]),
        ("restart web", [WEB]),
        ("restart db", [DB, WEB]),
        ("restart --no-deps db", [DB]),
    ],
)
def test_restart_includes_the_dependents_that_ask_for_it(compose, engine, line, names):
    screen = compose(line)
    assert engine.names("restart") == names
    assert screen.statuses(f"Container {names[0]}") == ["Restarting", "Started"]


def test_a_failed_restart_keeps_dependents_from_restarting(compose, engine):
    engine.fail("POST", f"{engine.containers[DB].id}/restart")
    screen = compose("restart", code=1)
    assert screen.statuses(f"Container {DB}") == ["Restarting", "Error"]
    assert screen.statuses(f"Container {WEB}") == []


@pytest.mark.parametrize(("option", "signal"), [("", "SIGKILL"), ("-s HUP", "HUP")])
def test_kill_sends_the_signal(compose, engine, option, signal):
    screen = compose(f"kill {option} web")
    assert [request.query for request in engine.sent("POST", "/kill")] == [{"signal": signal}]
    assert screen.statuses(f"Container {WEB}") == ["Killing", "Killed"]


def test_kill_includes_one_off_containers_and_on_request_orphans(compose, engine):
    compose("run -d --name task db")
    compose.write(ONLY_DB)
    compose("kill")
    assert sorted(engine.names("kill")) == [DB, "task"]
    compose("kill --remove-orphans")
    assert engine.names("kill") == [WEB]


@pytest.mark.parametrize("line", ["stop", "restart", "pause", "rm -sf"])
def test_commands_leave_the_services_of_another_file_alone(compose, engine, line):
    compose.write(ONLY_DB)
    compose(line)
    assert {name for _, name in engine.actions} == {DB}


def test_pause_and_unpause_skip_containers_in_that_state(compose, engine):
    compose("pause web")
    compose("unpause")
    assert engine.actions == [("unpause", WEB)]
    compose("pause web")
    compose("pause")
    assert engine.actions == [("pause", DB)]


@pytest.mark.parametrize(
    ("arguments", "answer", "left", "volumes"),
    [
        ("", "y", [WEB], 2),
        ("", "", [DB, WEB], 2),
        ("--force", "", [WEB], 2),
        ("--force --volumes", "", [WEB], 1),
        ("--force --stop", "", [], 2),
    ],
)
def test_rm_removes_stopped_containers_after_asking(
    compose, engine, arguments, answer, left, volumes
):
    compose("stop db")
    screen = compose(f"rm {arguments}", screen=Screen(answers=[answer]))
    assert f"Going to remove {DB}" in screen.stdout
    assert (sorted(engine.containers), len(engine.volumes)) == (left, volumes)
    assert engine.names("stop") == ([] if WEB in left else [WEB])


def test_rm_says_when_nothing_is_stopped(compose):
    assert compose("rm -f").stderr == "No stopped containers\n"


def test_wait_reports_every_container_and_returns_an_exit_code(compose, engine):
    for container in engine.containers.values():
        container.exit_code = 3
    lines = compose("wait web db", code=3).stdout.splitlines()
    assert set(lines) == {
        f'container "{container.id}" exited with status code 3'
        for container in engine.containers.values()
    }


def test_wait_can_take_the_project_down(compose, engine):
    compose("wait --down-project web")
    assert engine.containers == engine.networks == {}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("start web", 'service "web" has no container to start'),
        ("kill", "no container to kill"),
        ("wait web", 'no containers for project "shop"'),
        ("down --rmi some", 'invalid value for --rmi: "some"'),
        *((f"{command} wbe", "no such service: wbe") for command in ("down", "stop", "restart")),
    ],
)
def test_a_command_without_a_subject_fails(compose, line, message):
    compose("down")
    assert compose.error(line).startswith(message)
