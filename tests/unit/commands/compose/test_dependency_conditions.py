"""The conditions of `depends_on`, and `--wait`.

Follows "depends_on" in the Compose Specification, and pkg/compose/convergence.go and start.go of
docker/compose.
"""

import pytest

from tests.unit.commands.compose.memory_engine import Program

HEALTHY, COMPLETED = "service_healthy", "service_completed_successfully"
BECOMES_HEALTHY = Program(health=("starting", "starting", "healthy"))


@pytest.fixture
def depend(compose, engine):
    """Create `web`, which depends on `db`, without starting them."""

    def depend(condition, program, required="true"):
        engine.programs["db"] = program
        compose.write(f"""
            services:
              web:
                image: app
                depends_on: {{db: {{condition: {condition}, required: {required}}}}}
              db: {{image: app, healthcheck: {{test: [CMD, pg_isready, -q]}}}}
        """)
        compose("create")

    return depend


@pytest.mark.parametrize("line", ["up -d", "start", "run -d --name shop-web-2 web"])
def test_a_service_starts_once_its_dependency_is_healthy(compose, engine, depend, line):
    depend(HEALTHY, BECOMES_HEALTHY)
    screen = compose(line)
    verbs = [verb for verb, _ in engine.actions if verb != "create"]
    assert verbs == ["start", "starting", "starting", "healthy", "start"]
    assert screen.statuses("Container shop-db-1")[-2:] == ["Waiting", "Healthy"]


@pytest.mark.parametrize("line", ["up -d", "up --wait", "start --wait"])
def test_a_service_starts_once_its_dependency_has_completed(compose, engine, depend, line):
    depend(COMPLETED, Program())
    for action in (lambda: None, lambda: engine.exit("shop-db-1", 0)):
        engine.before("GET", "shop-db-1/json", action)
    screen = compose(line)
    assert engine.actions == [("start", "shop-db-1"), ("die", "shop-db-1"), ("start", "shop-web-1")]
    assert screen.statuses("Container shop-db-1")[-1] == "Exited"


@pytest.mark.parametrize(("code", "status"), [(0, "Exited"), (1, "Error")])
def test_a_second_up_repeats_a_job_and_waits_for_it(compose, engine, depend, code, status):
    depend(COMPLETED, Program(exit_code=0))
    compose("up -d")
    engine.programs["db"] = Program(exit_code=code)
    screen = compose("up -d", code=code)
    assert engine.names("start") == ["shop-db-1"]
    assert screen.statuses("Container shop-db-1")[-2:] == ["Waiting", status]
    assert engine.states()["shop-web-1"] == "running"


FAILED = "dependency failed to start: container shop-db-1"


@pytest.mark.parametrize(
    ("condition", "program", "message"),
    [
        (HEALTHY, Program(health=("starting", "unhealthy")), f"{FAILED} is unhealthy"),
        (HEALTHY, Program(exit_code=3), f"{FAILED} exited (3)"),
        (HEALTHY, Program(), f"{FAILED} has no healthcheck configured"),
        (COMPLETED, Program(exit_code=3), 'service "db" didn\'t complete successfully: exit 3'),
    ],
)
def test_a_failed_dependency_blocks_its_dependent(
    compose, engine, depend, condition, program, message
):
    depend(condition, program)
    screen = compose("up -d", code=1)
    assert screen.stderr.splitlines()[-1] == message
    assert screen.statuses("Container shop-db-1")[-1] == "Error"
    assert engine.states()["shop-web-1"] == "created"


@pytest.mark.parametrize("line", ["up -d", "start", "run -d web"])
def test_an_optional_dependency_may_fail(compose, engine, depend, line):
    depend(HEALTHY, Program(health=("unhealthy",)), required="false")
    assert compose(line).statuses("Container shop-db-1")[-1] == "Skipped"
    assert len(engine.names("start")) == 2


def test_the_hint_shows_the_last_health_check(compose, depend):
    depend(HEALTHY, Program(health=("unhealthy",), probe_output="no\nresponse\n"))
    hints = compose("up -d", code=1).hints
    assert hints == ["its last health check `pg_isready -q` exited with 1: no response"]


@pytest.mark.parametrize("command", ["up", "start"])
def test_wait_returns_when_everything_is_running_or_healthy(compose, engine, depend, command):
    depend("service_started", BECOMES_HEALTHY)
    compose(f"{command} --wait --wait-timeout 60")
    assert engine.actions[-1] == ("healthy", "shop-db-1")


@pytest.mark.parametrize("command", ["up", "start"])
def test_wait_gives_up_after_the_timeout(compose, depend, command):
    depend("service_started", Program(health=("starting",)))
    screen = compose(f"{command} --wait --wait-timeout 5", code=1)
    assert screen.stderr.splitlines()[-1] == "application not healthy after 5s"
    assert screen.hints == ["its health check `pg_isready -q` has not finished yet"]


def test_wait_fails_for_a_container_that_exits(compose, depend):
    depend("service_started", Program(exit_code=0))
    assert compose.error("up --wait") == "container shop-db-1 exited (0)"
