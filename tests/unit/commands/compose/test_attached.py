"""`up` without --detach, and `logs`.

Follows docs/reference/compose_up.md and compose_logs.md, and pkg/compose/up.go and logs.go of
docker/compose.
"""

import re
import signal
import threading

import pytest

from tests.unit.commands.compose.memory_engine import Program
from tests.unit.commands.compose.surfaces import Screen, Terminal, press_ctrl_c

SHOP = "services: {web: {image: app, depends_on: [db]}, db: {image: app}}"
DB, WEB = "shop-db-1", "shop-web-1"


@pytest.fixture(autouse=True)
def project(compose, engine):
    """Both services print a line and exit."""
    compose.write(SHOP)
    engine.programs |= {
        "db": Program("ready\n", exit_code=0),
        "web": Program("hello\n", exit_code=0),
    }


def log_lines(screen):
    return sorted(line for line in screen.stdout.splitlines() if "|" in line)


def test_up_shows_aligned_output_until_the_containers_exit(compose, engine):
    engine.programs["web"] = Program("no newline", "warning\n", exit_code=3)
    screen = compose("up")
    assert sorted(screen.stdout.splitlines()) == [
        "Attaching to db-1, web-1",
        "db-1   | ready",
        "db-1 exited with code 0",
        "web-1  | no newline",
        "web-1 exited with code 3",
    ]
    assert screen.stderr.endswith("web-1  | warning\n")
    assert all(pipe.is_closed for _, pipe in engine.subscribers)


@pytest.mark.parametrize(
    ("keys", "arguments", "words"),
    [
        ("", "web", ["hello"]),
        ("", "--attach-dependencies web", ["ready", "hello"]),
        ("", "--attach db", ["ready"]),
        ("", "--no-attach db", ["hello"]),
        ("attach: false", "", ["hello"]),
        ("attach: false", "--attach db", ["ready"]),
        ("tty: true", "", ["ready", "hello"]),
    ],
)
def test_the_attached_services_can_be_chosen(compose, keys, arguments, words):
    compose.write(SHOP.replace("db: {image: app", f"db: {{image: app, {keys}"))
    screen = compose(f"up {arguments}")
    assert [line.split()[-1] for line in log_lines(screen)] == words


def test_an_unknown_service_cannot_be_attached(compose):
    assert "wbe" in compose.error("up --attach wbe")


@pytest.mark.parametrize(
    ("line", "screen", "pattern"),
    [
        ("up --no-log-prefix db", Screen, "ready"),
        ("up --timestamps db", Screen, r"db-1  \| \d{4}-\d\d-\d\dT[\d:.]+Z ready"),
        ("up db", Terminal, r"\x1b\[36mdb-1  \| \x1b\[0mready"),
        ("up --no-color db", Terminal, r"db-1  \| ready"),
        ("logs --no-log-prefix db", Screen, "ready"),
        ("logs --no-color db", Terminal, r"db-1  \| ready"),
        ("--ansi never logs db", Terminal, r"db-1  \| ready"),
        ("--no-ansi logs db", Terminal, r"db-1  \| ready"),
        ("--ansi always logs db", Screen, r"\x1b\[36mdb-1  \| \x1b\[0mready"),
    ],
)
def test_options_set_the_form_of_a_line(compose, line, screen, pattern):
    compose("up -d db")
    assert re.search(f"^{pattern}$", compose(line, screen=screen()).stdout, re.MULTILINE)


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ("--abort-on-container-exit", 3),
        ("--abort-on-container-failure", 3),
        ("--exit-code-from web", 3),
        ("--exit-code-from web --no-attach web", 3),
        ("--exit-code-from db", 143),
    ],
)
def test_an_exit_can_stop_the_other_containers(compose, engine, arguments, code):
    engine.programs |= {"db": Program(), "web": Program(exit_code=3)}
    assert "Aborting on container exit..." in compose(f"up {arguments}", code=code).stdout
    assert engine.names("stop") == [DB]


@pytest.mark.parametrize("option", ["", "--exit-code-from web"])
def test_abort_on_failure_ignores_a_successful_exit(compose, engine, option):
    assert "Aborting" not in compose(f"up --abort-on-container-failure {option}").stdout
    assert engine.names("start") == [DB, WEB]


def test_the_chosen_exit_code_does_not_depend_on_a_late_event(compose, engine):
    engine.programs["web"] = Program(exit_code=3)
    engine.delivers_events = False
    compose("up --exit-code-from web", code=3)


def test_a_failed_start_ends_the_command(compose, engine):
    engine.programs["db"] = Program()
    engine.fail("POST", f"{WEB}/start")
    assert compose.error("up") == "Error response from daemon: disk on fire"


@pytest.fixture
def servers(engine):
    """The services keep running."""
    engine.programs |= {"db": Program("ready\n"), "web": Program("hello\n")}


@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize(("arguments", "stopped"), [("", [WEB, DB]), ("web", [WEB])])
def test_ctrl_c_stops_the_named_services_in_order(compose, engine, arguments, stopped):
    screen = compose(f"up {arguments}", code=130, screen=Screen(when={"hello": press_ctrl_c}))
    assert "Gracefully stopping... (press Ctrl+C again to force)" in screen.stdout
    assert engine.names("stop") == stopped


@pytest.mark.usefixtures("servers")
def test_a_second_ctrl_c_kills(compose, engine):
    screen = Screen(when={"hello": press_ctrl_c, "Stopping": press_ctrl_c})
    compose("up", code=130, screen=screen)
    assert engine.names("kill") == [DB]


@pytest.mark.usefixtures("servers")
def test_sigterm_acts_like_ctrl_c_while_up_runs(compose, engine):
    if threading.current_thread() is not threading.main_thread():
        pytest.skip("only the main thread can handle signals")
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    screen = Screen(when={"hello": lambda: signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)})
    compose("up", code=130, screen=screen)
    assert engine.names("stop") == [WEB, DB]
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


@pytest.mark.usefixtures("servers")
def test_up_follows_a_running_container_from_now_on(compose, engine):
    compose("up -d db")
    compose("up", code=130, screen=Screen(when={"hello": press_ctrl_c}))
    [request] = engine.sent("GET", "/logs")
    assert engine.containers[DB].id in request.path
    assert {"follow", "since"} <= request.query.keys()


@pytest.mark.parametrize(
    ("arguments", "lines"),
    [
        ("", ["db-1   | ready", "db-2   | ready", "web-1  | hello"]),
        ("--follow", ["db-1   | ready", "db-2   | ready", "web-1  | hello"]),
        ("web", ["web-1  | hello"]),
        ("--index 2 db", ["db-2  | ready"]),
    ],
)
def test_logs_prints_the_selected_containers(compose, arguments, lines):
    compose.up(SHOP.replace("[db]", "[db], tty: true"), "--scale db=2")
    assert log_lines(compose(f"logs {arguments}")) == lines


def test_logs_passes_its_options_to_the_engine(compose, engine):
    compose("up -d")
    compose("logs --tail 5 --timestamps --since 100 --until 200 db")
    query = engine.sent("GET", "/logs")[0].query
    assert (query["tail"], query["timestamps"]) == ("5", "1")
    assert (float(query["since"]), float(query["until"])) == (100, 200)


@pytest.mark.usefixtures("servers")
def test_logs_follows_a_container_that_starts_later(compose, engine):
    compose("up -d db")

    def start_others():
        compose("run -d --no-deps web")
        compose("up -d web")

    screen = Screen(when={"ready": start_others, "web-1  | hello": press_ctrl_c})
    compose("logs -f --timestamps", code=130, screen=screen)
    [request] = engine.sent("GET", "/logs")
    assert engine.containers[WEB].id in request.path
    assert request.query["timestamps"] == "1"
    assert all(pipe.is_closed for pipe in engine.containers[WEB].readers)


def test_ctrl_c_ends_the_wait_for_a_dependency(compose, engine):
    compose.write(SHOP.replace("[db]", "{db: {condition: service_completed_successfully}}"))
    engine.programs["db"] = Program("ready\n")
    engine.max_requests = float("inf")  # the wait polls until the main thread has printed
    compose("up", code=130, screen=Screen(when={"ready": press_ctrl_c}))
    assert engine.states() == {DB: "exited", WEB: "created"}
