"""The options before the command name, their variables, and help.

Follows docs/reference/compose.md of docker/compose, and for notebooks docs/magics.md.
"""

import io
import re
import sys

import pytest

from labkit.commands.compose import complete
from tests.unit.commands.compose.memory_engine import Program
from tests.unit.commands.compose.surfaces import Cell, Screen

SHOP = """
services:
  web: {image: app, depends_on: {db: {condition: service_healthy}}}
  db: {image: app, volumes: ['data:/data']}
volumes: {data: }
"""
WEB = "services: {web: {image: app}}"


@pytest.fixture(autouse=True)
def project(compose, engine):
    engine.programs["db"] = Program(health=("healthy",))
    compose.write(SHOP)


@pytest.mark.parametrize(
    ("options", "variables", "names"),
    [
        ("-p blog", {}, ["blog-web-1"]),
        ("", {"COMPOSE_PROJECT_NAME": "blog"}, ["blog-web-1"]),
        ("--project-directory sub", {}, ["sub-api-1"]),
        ("-f sub/compose.yaml", {}, ["sub-api-1"]),
        ("--profile debug", {}, ["shop-tool-1", "shop-web-1"]),
        ("--env-file other.env", {}, ["shop-tool-1", "shop-web-1"]),
        ("", {"COMPOSE_COMPATIBILITY": "true"}, ["shop_web_1"]),
    ],
)
def test_options_and_variables_select_the_project(
    compose, engine, monkeypatch, options, variables, names
):
    compose.write("services: {web: {image: app}, tool: {image: app, profiles: [debug]}}")
    compose.write("services: {api: {image: app}}", "sub/compose.yaml")
    compose.write("COMPOSE_PROFILES=debug", "other.env")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    compose(f"{options} create")
    assert sorted(engine.containers) == names


def test_a_name_is_enough_for_existing_containers(compose, monkeypatch):
    compose("up -d")
    (compose.directory / "compose.yaml").unlink()
    assert compose.error("ps").startswith("no configuration file provided")
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "shop")
    assert compose("ps --services").stdout == "db\nweb\n"


def test_a_cells_file_serves_later_commands_where_there_is_no_file(compose, monkeypatch):
    cell = compose("-f - config -q", screen=Cell(stdin=io.BytesIO(WEB.encode())))
    monkeypatch.setenv("LABKIT_COMPOSE_CELL", cell.remembered)
    assert compose("config --services").stdout == "db\nweb\n"
    (compose.directory / "compose.yaml").unlink()
    assert compose("config --services").stdout == "web\n"


def test_the_files_warnings_are_shown(compose):
    compose.write("services: {web: {image: 'app${NOT_SET_ANYWHERE}'}}")
    assert 'The "NOT_SET_ANYWHERE" variable is not set' in compose("config -q").stderr


@pytest.mark.parametrize(("option", "limit"), [("--parallel 1", ""), ("", "1")])
def test_a_parallel_limit_of_one_runs_operations_in_turn(compose, monkeypatch, option, limit):
    monkeypatch.setenv("COMPOSE_PARALLEL_LIMIT", limit)
    compose.write(WEB)
    screen = compose(f"{option} create --scale web=8")
    statuses = [line.split()[-1] for line in screen.stderr.splitlines()]
    assert statuses == ["Creating", "Created"] * 9


@pytest.mark.parametrize(
    ("before", "line", "reports"),
    [
        (
            "ps",
            "up",
            {
                "Network shop_default": ["Creating", "Created"],
                "Volume shop_data": ["Creating", "Created"],
                "Container shop-db-1": [
                    "Creating",
                    "Created",
                    "Starting",
                    "Started",
                    "Waiting",
                    "Healthy",
                ],
            },
        ),
        ("create", "create --force-recreate", {"Container shop-db-1": ["Recreate", "Recreated"]}),
        (
            "up -d",
            "down",
            {
                "Container shop-db-1": ["Stopping", "Stopped", "Removing", "Removed"],
                "Network shop_default": ["Removing", "Removed"],
            },
        ),
        ("up -d", "kill", {"Container shop-db-1": ["Killing", "Killed"]}),
        ("up -d", "exec db ls", {"docker exec": ["Skipped"]}),
    ],
)
def test_a_dry_run_reports_its_steps_and_only_reads(compose, engine, before, line, reports):
    compose(before)
    screen = compose(f"--dry-run {line}")
    assert {name: screen.statuses(f"DRY-RUN MODE -  {name}") for name in reports} == reports
    assert {request.method for request in engine.requests} == {"GET"}
    assert compose.docker == []


def test_a_dry_run_reports_a_build(compose):
    compose.write("services: {web: {build: .}}")
    screen = compose("create --dry-run")
    assert screen.statuses("DRY-RUN MODE -  Service web") == ["Building", "Built"]


@pytest.mark.parametrize(
    "line",
    [
        "up",
        "up -d",
        "stop",
        "restart",
        "pause",
        "down",
        "pull",
        "run -d db",
        "--dry-run exec db ls",
    ],
)
def test_a_cell_ends_with_the_final_progress_and_a_closed_panel(compose, engine, line):
    engine.registry.add("app:latest")
    compose.up("services: {db: {image: app}}", "--scale db=2")
    if line.startswith(("up", "run")):
        engine.programs["db"] = Program(exit_code=0)
        compose("down")
    cell = compose(line, screen=Cell())
    assert not any(
        status.endswith("ing") and status != "Running" for status, _ in cell.frames[-1].values()
    )
    assert (cell.has_open_panel, cell.stderr) == (False, "")


@pytest.mark.parametrize(
    ("options", "variable", "form"),
    [
        ("", "", "redrawn"),
        ("--progress plain", "", "lines"),
        ("--progress quiet", "", "none"),
        ("--ansi never", "", "lines"),
        ("", "never", "lines"),
        ("--ansi never --progress tty", "", "redrawn"),
    ],
)
def test_progress_is_redrawn_on_a_terminal_by_default(
    compose, monkeypatch, options, variable, form
):
    monkeypatch.setenv("COMPOSE_ANSI", variable)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    screen = Screen()
    screen.terminal_size = lambda: (24, 80)
    compose.write(WEB)
    text = re.sub(r"\x1b\[[\d;]*\w", "", compose(f"{options} create", screen=screen).stderr)
    pattern = {
        "redrawn": r".*\[\+\] Running 2/2\n ✔ Network shop_default +Created +\d+\.\ds\n.*",
        "lines": r" Network shop_default  Creating\n.*",
        "none": "",
    }[form]
    assert re.fullmatch(pattern, text, re.DOTALL)


@pytest.mark.parametrize(
    ("line", "usage"),
    [
        ("", "[OPTIONS] COMMAND"),
        ("--help", "[OPTIONS] COMMAND"),
        ("help", "[OPTIONS] COMMAND"),
        ("help up", "up "),
    ],
)
def test_help_starts_with_the_usage(compose, line, usage):
    assert compose(line).stdout.startswith(f"Usage:  docker compose {usage}")


@pytest.mark.parametrize(
    ("line", "message", "hint"),
    [
        ("-d up", "unknown shorthand flag: 'd'", "an option of `up` comes after it"),
        ("up --fast", "unknown flag: --fast", "docker compose up --help"),
        ("exec web", "requires at least 2 arg(s), only received 1", "SERVICE COMMAND"),
        ("port web 1 2", "accepts at most 2 arg(s), received 3", "[PRIVATE_PORT]"),
        ("stop wbe", "no such service: wbe", "did you mean web?"),
        ("config --format xml", 'unsupported format "xml"', "yaml or json"),
    ],
)
def test_a_mistake_comes_with_a_hint(compose, line, message, hint):
    screen = compose(line, code=1)
    assert screen.stderr.startswith(message)
    assert hint in screen.hints[0]


def test_an_unknown_progress_mode_is_refused(compose):
    assert compose.error("--progress loud up -d").startswith("unsupported --progress value")


@pytest.mark.parametrize(
    ("words", "texts"),
    [
        (["scale"], ["web="]),
        (["exec"], ["web"]),
        (["exec", "web"], []),
        (["ls"], []),
        (["unknown"], []),
    ],
)
def test_services_are_completed_only_where_one_is_expected(compose, engine, words, texts):
    completions = complete(words, "w", client=engine, cwd=compose.directory)
    assert [completion.text for completion in completions] == texts
