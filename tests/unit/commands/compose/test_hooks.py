"""The lifecycle hooks `pre_start`, `post_start` and `pre_stop`.

Follows 05-services.md of the Compose Specification, and pkg/compose/hook.go and pre_start.go of
docker/compose.
"""

import pytest

from tests.unit.commands.compose.memory_engine import Program

HOOKS = (
    "services: {web: {image: app, post_start: [{command: greet}], pre_stop: [{command: flush}]}}"
)
SETTINGS = "user: admin, working_dir: /srv, privileged: true, environment: [A=1, NOT_SET_ANYWHERE]"


def verbs(engine):
    return [verb for verb, _ in engine.actions]


def test_hooks_run_after_each_start_and_before_each_stop(compose, engine):
    compose.up(HOOKS)
    assert verbs(engine) == ["create", "start", "greet"]
    compose("restart")
    assert verbs(engine) == ["flush", "die", "start", "restart", "greet"]
    compose("stop")
    assert verbs(engine) == ["flush", "die", "stop"]
    compose("down")
    assert "flush" not in verbs(engine)


def test_a_hook_has_its_own_user_directory_and_environment(compose, engine):
    compose.up(f"services: {{web: {{image: app, post_start: [{{command: greet, {SETTINGS}}}]}}}}")
    [(_, config)] = engine.execs
    assert (config["User"], config["WorkingDir"], config["Privileged"]) == ("admin", "/srv", True)
    assert config["Env"] == ["A=1"]


def test_a_failed_hook_fails_the_command_with_its_output(compose, engine):
    engine.programs["greet"] = Program(stderr="no audience\n", exit_code=3)
    compose.write(HOOKS)
    screen = compose("up -d", code=1)
    assert "hook `greet` in shop-web-1 exited with status 3" in screen.stderr
    assert screen.hints == ["no audience"]


def test_a_detached_one_off_container_runs_post_start(compose, engine):
    compose.write(HOOKS)
    compose("run -d web")
    assert verbs(engine) == ["create", "start", "greet"]


@pytest.fixture
def with_pre_start(compose, engine):
    def write(hook="", exit_code=0):
        engine.programs["migrate"] = Program(stdout="table exists\n", exit_code=exit_code)
        compose.write(f"""
            services:
              web:
                image: app
                user: www
                working_dir: /www
                environment: {{A: '0', B: '2'}}
                networks: [front, back]
                pre_start: [{{command: migrate, {hook}}}]
            networks: {{front: , back: }}
        """)

    return write


def hook_requests(engine):
    requests = engine.sent("POST", "/containers/create")
    return [request.json for request in requests if request.json.get("Cmd") == ["migrate"]]


def test_pre_start_runs_once_before_the_first_replica(compose, engine, with_pre_start):
    with_pre_start()
    compose("up -d --scale web=2")
    assert verbs(engine)[2:] == ["create", "start", "die", "destroy", "start", "start"]
    compose("up -d --scale web=3")
    assert hook_requests(engine) == []


def test_pre_start_shares_the_services_surroundings(compose, engine, with_pre_start):
    with_pre_start()
    compose("up -d")
    [hook], web = hook_requests(engine), engine.containers["shop-web-1"]
    assert (hook["Image"], hook["Env"]) == (web.image_id, ["A=0", "B=2"])
    assert (hook["User"], hook["WorkingDir"]) == ("www", "/www")
    assert hook["HostConfig"]["VolumesFrom"] == [web.id]
    assert hook["HostConfig"]["NetworkMode"] == "shop_back"
    assert [r.path for r in engine.sent("POST", "/connect")] == ["/networks/shop_front/connect"]


def test_pre_start_may_have_its_own_image_and_settings(compose, engine, with_pre_start):
    engine.registry.add("tools:1")
    with_pre_start(f"image: 'tools:1', {SETTINGS}")
    compose("up -d")
    [hook] = hook_requests(engine)
    assert (hook["Image"], hook["User"], hook["WorkingDir"]) == ("tools:1", "admin", "/srv")
    assert (hook["Env"], hook["HostConfig"]["Privileged"]) == (["A=1", "B=2"], True)


def test_a_failed_pre_start_keeps_every_replica_from_starting(compose, engine, with_pre_start):
    with_pre_start(exit_code=3)
    screen = compose("up -d --scale web=2", code=1)
    assert 'service "web" pre_start[0] exited with code 3' in screen.stderr
    assert screen.hints == ["table exists"]
    assert "running" not in engine.states().values()


def test_per_replica_is_refused(compose, with_pre_start):
    with_pre_start("per_replica: true")
    assert "pre_start[0]: per_replica is not yet supported" in compose.error("up -d")
