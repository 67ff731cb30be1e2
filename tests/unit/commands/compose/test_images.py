"""Pulling, building and pushing the images of services.

Follows build.md and "pull_policy" in the Compose Specification, and pkg/compose/pull.go and
push.go of docker/compose. Builds and pushes are handed to the Docker CLI.
"""

from datetime import UTC, datetime, timedelta

import pytest

from labkit.commands.compose.output import progress
from tests.unit.commands.compose.surfaces import Cell


@pytest.fixture(autouse=True)
def images(engine):
    """`local:1` and `app` are on the engine and in the registry; `remote:1` only there."""
    engine.registry |= {"app:latest", "local:1", "remote:1"}
    tagged = datetime.now(UTC) - timedelta(hours=2)
    engine.add_image("local:1", Metadata={"LastTagTime": tagged.isoformat()})


def write_web(compose, keys, rest=""):
    compose.write(f"services:\n  web: {{{keys}}}\n{rest}")


def pulled(engine):
    return sorted(engine.names("pull"))


def built(compose):
    return [command.options["tag"][0] for command in compose.docker if command.name == "build"]


@pytest.mark.parametrize(
    ("keys", "line", "pulls", "builds"),
    [
        ("image: 'local:1'", "create", [], []),
        ("image: 'remote:1'", "create", ["remote:1"], []),
        ("image: app", "create --pull always", ["app:latest"], []),
        ("image: app", "run -d --pull always web", ["app:latest"], []),
        ("image: 'local:1', pull_policy: always", "create", ["local:1"], []),
        ("image: 'local:1', pull_policy: always", "create --pull missing", [], []),
        ("image: 'local:1', pull_policy: every_1h", "create", ["local:1"], []),
        ("image: 'local:1', pull_policy: daily", "create", [], []),
        (
            "image: 'local:1', pull_policy: refresh, pull_refresh_after: 1h",
            "create",
            ["local:1"],
            [],
        ),
        ("build: .", "create", [], ["shop-web"]),
        ("build: .", "create --pull always", [], ["shop-web"]),
        ("build: ., image: app", "create", [], []),
        ("build: ., image: app", "create --build", [], ["app"]),
        ("build: ., image: app", "run -d --build web", [], ["app"]),
        ("build: ., image: app", "create --build --pull always", [], ["app"]),
        ("build: ., image: app, pull_policy: build", "create", [], ["app"]),
        ("build: ., image: app, pull_policy: build", "create --no-build", [], []),
        ("build: ., image: 'remote:1', pull_policy: always", "create", ["remote:1"], []),
        ("build: ., image: 'remote:1'", "create --no-build", ["remote:1"], []),
        ("image: 'local:1'", "pull", ["local:1"], []),
        ("image: 'local:1'", "pull --policy missing", [], []),
        ("image: 'remote:1'", "pull --policy missing", ["remote:1"], []),
        ("image: app", "pull --policy missing", ["app:latest"], []),
        ("image: 'local:1', pull_policy: missing", "pull", [], []),
        ("image: 'local:1', pull_policy: never", "pull", [], []),
        ("image: 'local:1', pull_policy: never", "pull --policy always", ["local:1"], []),
        ("build: .", "pull", [], []),
        ("build: ., image: 'remote:1'", "pull", ["remote:1"], []),
        ("build: ., image: 'remote:1'", "pull --ignore-buildable", [], []),
    ],
)
def test_the_policy_decides_what_is_pulled_or_built(compose, engine, keys, line, pulls, builds):
    write_web(compose, keys)
    screen = compose(line)
    assert (pulled(engine), built(compose)) == (pulls, builds)
    if line.startswith("pull"):
        assert screen.statuses("web")[-1].startswith("Pulled" if pulls else "Skipped")


@pytest.mark.parametrize(
    ("keys", "option", "name"),
    [("image: 'remote:1'", "--pull never", "remote:1"), ("build: .", "--no-build", "shop-web")],
)
def test_an_image_that_may_not_be_fetched_must_be_present(compose, engine, keys, option, name):
    write_web(compose, keys)
    assert compose.error(f"create {option}").endswith(f"No such image: {name}")
    assert pulled(engine) == []


@pytest.mark.parametrize("command", ["create", "pull"])
def test_an_image_of_two_services_is_pulled_once(compose, engine, command):
    write_web(compose, "image: 'remote:1', platform: linux/arm64", "  worker: {image: 'remote:1'}")
    screen = compose(command)
    [request] = engine.sent("POST", "/images/create")
    assert request.query["platform"] == "linux/arm64"
    assert "X-Registry-Auth" in request.headers
    assert screen.statuses("web") == ["Pulling", "Pulled"]
    assert ("Skipped - Image is already being pulled" in screen.stderr) is (command == "pull")


def test_an_image_that_another_service_builds_is_not_pulled(compose, engine):
    write_web(compose, "image: own", "  builder: {image: own, build: .}")
    compose("create")
    assert (pulled(engine), built(compose)) == ([], ["own"])


@pytest.mark.parametrize(("option", "names"), [("", []), ("--include-deps", ["remote:1"])])
def test_pull_includes_dependencies_on_request(compose, engine, option, names):
    write_web(compose, "image: app, depends_on: [db]", "  db: {image: 'remote:1'}")
    compose(f"pull {option} web")
    assert pulled(engine) == ["app:latest", *names]


@pytest.mark.parametrize(("option", "code"), [("", 1), ("--ignore-pull-failures", 0)])
def test_a_failed_pull_is_an_error_unless_ignored(compose, option, code):
    write_web(compose, "image: 'absent:1'")
    screen = compose(f"pull {option}", code=code)
    assert "Error response from daemon: manifest for absent:1 not found" in screen.stderr
    assert screen.statuses("web") == ["Pulling", "Error"]


@pytest.mark.parametrize(
    ("line", "shares"),
    [
        ("pull", [0.25, 0.25, 0.4375]),
        ("pull --quiet", []),
        ("create --quiet-pull", []),
        ("run -d --quiet-pull web", []),
    ],
)
def test_a_pull_shows_the_share_of_all_layers(compose, monkeypatch, line, shares):
    monkeypatch.setattr(progress, "_REDRAW_INTERVAL_S", 0)
    write_web(compose, "image: 'remote:1'")
    frames = compose(line, screen=Cell()).frames
    assert [frame["web"][1] for frame in frames if frame.get("web", ("", None))[1]] == shares


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("tags: [extra]", {"tag": ["shop-web", "extra"]}),
        ("args: [A=1, NOT_SET_ANYWHERE]", {"build-arg": ["A=1"]}),
        ("labels: {a: b}", {"label": ["a=b"]}),
        ("target: test, network: none", {"target": "test", "network": "none"}),
        ("no_cache: true, pull: true", {"no-cache": True, "pull": True}),
        ("cache_from: [old]", {"cache-from": ["old"]}),
        ("no_cache_filter: [deps]", {"no-cache-filter": ["deps"]}),
        ("ulimits: {nofile: {soft: 1, hard: 2}}", {"ulimit": ["nofile=1:2"]}),
        ("platforms: [linux/arm64]", {"platform": "linux/arm64"}),
        ("extra_hosts: [db=10.0.0.1]", {"add-host": ["db:10.0.0.1"]}),
        (
            "additional_contexts: {base: 'docker-image://app'}",
            {"build-context": ["base=docker-image://app"]},
        ),
        (
            "secrets: [token, {source: key, target: id}]",
            {"secret": ["id=token,env=TOKEN", "id=id,src=/key"]},
        ),
    ],
)
def test_build_keys_become_options_of_docker_build(compose, keys, expected):
    write_web(
        compose, f"build: {{{keys}}}", "secrets: {token: {environment: TOKEN}, key: {file: /key}}"
    )
    compose("build")
    [build] = compose.docker
    assert {name: build.options.get(name) for name in expected} == expected


def test_the_dockerfile_is_relative_to_the_context(compose):
    write_web(compose, "build: {context: src, dockerfile: dev.Dockerfile}")
    compose("build")
    [build], context = compose.docker, compose.directory / "src"
    assert (build.operands, build.options["file"]) == ([str(context)], f"{context}/dev.Dockerfile")


def test_an_inline_dockerfile_is_the_builds_input(compose):
    write_web(compose, "build: {dockerfile_inline: FROM app}")
    compose("build")
    assert (compose.docker[0].options["file"], compose.docker[0].stdin) == ("-", b"FROM app")


def test_the_command_line_overrides_the_build_section(compose, monkeypatch):
    monkeypatch.setenv("B", "shell")
    write_web(
        compose,
        "platform: linux/arm64, build: {args: {A: file}, platforms: [linux/amd64, linux/arm64]}",
    )
    compose("build --build-arg A=line --build-arg B --no-cache -m 1m")
    options = compose.docker[0].options
    assert options["build-arg"] == ["A=line", "B=shell"]
    assert (options["no-cache"], options["memory"], options["platform"]) == (
        True,
        1 << 20,
        "linux/arm64",
    )


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("build api", ["shop-api"]),
        ("build --with-dependencies api", ["shop-db", "shop-api"]),
        ("run -d --build api", ["shop-db", "shop-api"]),
    ],
)
def test_dependencies_are_built_first_on_request(compose, engine, line, names):
    engine.add_image("shop-db")
    compose.write("services: {api: {build: ., depends_on: [db]}, db: {build: .}}")
    compose(line)
    assert built(compose) == names


def test_a_service_that_is_a_context_is_built_first(compose):
    write_web(compose, "build: {additional_contexts: {base: 'service:base'}}", "  base: {build: .}")
    compose("build web")
    assert built(compose) == ["shop-base", "shop-web"]
    assert compose.docker[1].options["build-context"] == ["base=docker-image://shop-base"]


@pytest.mark.parametrize(
    ("keys", "line", "message"),
    [
        ("build: {additional_contexts: {a: 'service:web'}}", "build", "cycle: web -> web"),
        (
            "build: {additional_contexts: {a: 'service:db'}}",
            "build",
            "declares db as an additional",
        ),
        ("build: {platforms: [linux/amd64, linux/arm64]}", "build", "lists several platforms"),
        ("platform: linux/arm64, build: {platforms: [linux/amd64]}", "build", "linux/arm64"),
        ("build: {ssh: [default]}", "build", "build.ssh is not supported"),
        ("build: .", "build --print", "--print is not supported"),
    ],
)
def test_an_impossible_build_is_refused(compose, keys, line, message):
    write_web(compose, keys, "  db: {image: app}")
    assert message in compose.error(line)
    assert compose.docker == []


@pytest.mark.parametrize(
    ("keys", "line", "message"),
    [
        ("image: app", "build", "No services to build"),
        ("build: {sbom: true}", "build", "services.web.build.sbom has no effect"),
        ("build: .", "push", "web has no `image:` to push to"),
    ],
)
def test_what_has_no_effect_is_reported(compose, keys, line, message):
    write_web(compose, keys)
    assert message in compose(line).stderr


def test_a_failed_build_creates_no_container(compose, engine):
    write_web(compose, "build: .")
    compose.docker_exit_code = 1
    assert compose.error("up -d") == 'failed to build service "web"'
    assert engine.containers == {}


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("push web", ["me/web", "me/web:1"]),
        ("push --include-deps web", ["me/db", "me/web", "me/web:1"]),
        ("build --push db", ["me/db"]),
        ("push cache", []),
    ],
)
def test_push_sends_every_tag_of_the_built_services(compose, line, names):
    compose.write("""
        services:
          web: {image: me/web, build: {tags: ['me/web:1']}, depends_on: [db]}
          db: {image: me/db, build: .}
          cache: {image: app}
    """)
    compose(line)
    assert sorted(c.operands[0] for c in compose.docker if c.name == "push") == names


@pytest.mark.parametrize(("option", "code"), [("", 1), ("--ignore-push-failures", 0)])
def test_a_failed_push_is_an_error_unless_ignored(compose, option, code):
    write_web(compose, "image: me/web, build: .")
    compose.docker_exit_code = 1
    compose(f"push --quiet {option}", code=code)
    assert compose.docker[0].options == {"quiet": True}


@pytest.mark.parametrize("error", [{"error": "denied"}, {"errorDetail": {"message": "denied"}}])
def test_either_field_of_the_stream_reports_a_failed_pull(compose, engine, error):
    write_web(compose, "image: 'absent:1'")
    engine.pull_error = {**error, "hint": "log in first"}
    screen = compose("pull", code=1)
    assert screen.stderr.endswith("Error response from daemon: denied\n")
    assert screen.hints == ["log in first"]


def test_a_builds_output_starts_below_the_finished_pulls(compose):
    write_web(compose, "build: .", "  db: {image: 'remote:1'}")
    frames = compose("create", screen=Cell()).frames
    assert {"db": ("Pulled", None)} in frames
    assert "db" not in frames[-1]
