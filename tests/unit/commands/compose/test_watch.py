"""`watch` and `up --watch`. Follows develop.md of the Compose Specification."""

import shutil

import pytest

from labkit.commands.compose.subcommands import watch as watch_module
from tests.unit.commands.compose.surfaces import Screen, press_ctrl_c

SYNC = "path: src, action: sync, target: /app"
WEB = "shop-web-1"


@pytest.fixture
def watch(compose, engine, monkeypatch):
    """Watch `web` with one rule, make the edits one after another, and press Ctrl-C."""
    compose.write("old", "src/page")

    def watch(rule, *edits, keys="image: app", arguments=""):
        compose.write(f"services: {{web: {{{keys}, develop: {{watch: [{{{rule}}}]}}}}}}")
        # A change is applied after one scan in which nothing else changed.
        steps = iter([*(step for edit in edits for step in (edit, lambda: None)), press_ctrl_c])
        monkeypatch.setattr(watch_module, "time", Pauses(steps, engine.clock))
        return compose(f"watch {arguments}", code=130)

    return watch


class Pauses:
    """A `time` module in which the next step happens during each sleep."""

    def __init__(self, steps, clock):
        self.sleep = lambda _: next(steps)()
        self.time = self.monotonic = clock.time


def saving(compose, *names):
    return lambda: [compose.write("new text", name) for name in names]


def synced(engine):
    return {path: file.text for path, file in engine.containers[WEB].files.items()}


def test_only_changed_files_are_synced(compose, engine, watch):
    screen = watch(SYNC, saving(compose, "src/deep/new", "outside"))
    assert synced(engine) == {"/app/deep": None, "/app/deep/new": "new text"}
    assert "Watch enabled" in screen.stdout
    assert "Syncing service web" in screen.stdout
    assert engine.names("restart") == engine.execs == []


def test_initial_sync_copies_what_is_already_there(compose, engine, watch):
    (compose.directory / "src/link").symlink_to("page")
    (compose.directory / "src/page").chmod(0o750)
    watch(f"{SYNC}, initial_sync: true")
    files = engine.containers[WEB].files
    assert (files["/app/page"].text, files["/app/page"].entry.mode) == ("old", 0o750)
    assert files["/app/link"].entry.linkname == "page"


def test_a_single_file_is_synced_to_the_target_itself(compose, engine, watch):
    watch("path: src/page, action: sync, target: /index", saving(compose, "src/page"))
    assert synced(engine) == {"/index": "new text"}


def test_a_deleted_directory_is_removed_from_the_container(compose, engine, watch):
    compose.write("x", "src/deep/file")
    watch(SYNC, lambda: shutil.rmtree(compose.directory / "src/deep"))
    assert engine.actions[-1] == ("rm -rf -- /app/deep", WEB)


@pytest.mark.parametrize(
    ("patterns", "names"),
    [
        ("ignore: ['*.log', cache/]", ["main.py"]),
        ("include: ['*.log']", ["debug.log"]),
        ("ignore: ['*', '!cache/data']", ["cache/data"]),
    ],
)
def test_patterns_select_the_files(compose, engine, watch, patterns, names):
    files = ("main.py", "debug.log", "cache/data", ".git/HEAD", "main.py~", ".main.py.swp")
    watch(f"{SYNC}, {patterns}", saving(compose, *(f"src/{name}" for name in files)))
    assert list(synced(engine)) == [f"/app/{name}" for name in names]


@pytest.mark.parametrize("ignore_file", [".dockerignore", "dev.Dockerfile.dockerignore"])
def test_the_builds_ignore_file_applies(compose, engine, watch, ignore_file):
    compose.write("**/*.key", ignore_file)
    keys = "build: {dockerfile: dev.Dockerfile}"
    watch(SYNC, saving(compose, "src/tls.key", "src/page"), keys=keys)
    assert list(synced(engine)) == ["/app/page"]


@pytest.mark.parametrize(("volume", "paths"), [("./src:/app", []), ("./src:/other", ["/app/page"])])
def test_files_that_a_bind_mount_shows_are_not_synced(compose, engine, watch, volume, paths):
    watch(SYNC, saving(compose, "src/page"), keys=f"image: app, volumes: ['{volume}']")
    assert list(synced(engine)) == paths


@pytest.mark.parametrize(
    ("action", "last_action", "paths"),
    [
        ("restart", "restart", []),
        ("sync+restart, target: /app", "restart", ["/app/page"]),
        ("sync+exec, target: /app, exec: {command: reload}", "reload", ["/app/page"]),
    ],
)
def test_an_action_can_restart_or_run_a_command(compose, engine, watch, action, last_action, paths):
    screen = watch(f"path: src, action: {action}", saving(compose, "src/page"))
    assert ("service web restarted" in screen.stdout) is (last_action == "restart")
    assert (engine.actions[-1], list(synced(engine))) == ((last_action, WEB), paths)


@pytest.mark.parametrize(("arguments", "images"), [("", 2), ("--prune=false", 3)])
def test_rebuild_replaces_the_image_and_the_container(compose, engine, watch, arguments, images):
    edit = saving(compose, "src/page")
    screen = watch("path: src, action: rebuild", edit, keys="build: .", arguments=arguments)
    assert engine.names("start") == [WEB, WEB]
    assert engine.containers[WEB].image_id == engine.images["shop-web:latest"]["Id"]
    assert (len(compose.docker), len(engine.images)) == (2, images)
    assert "Rebuilding service web" in screen.stdout
    assert "successfully built" in screen.stdout


def test_watch_builds_first_unless_told_not_to_start(compose, engine, watch):
    watch(SYNC, keys="build: ., image: app", arguments="--no-up")
    assert compose.docker == engine.actions == []
    watch(SYNC, keys="build: ., image: app")
    assert [command.name for command in compose.docker] == ["build"]


def test_watching_goes_on_after_an_error(compose, engine, watch):
    engine.fail("PUT", "/archive")
    screen = watch(SYNC, saving(compose, "src/first"), saving(compose, "src/second"))
    assert "Error handling changed files: disk on fire" in screen.stderr
    assert list(synced(engine)) == ["/app/second"]


def test_up_can_watch_while_it_is_attached(compose, engine):
    compose.write("old", "src/page")
    compose.write(f"services: {{web: {{build: ., image: app, develop: {{watch: [{{{SYNC}}}]}}}}}}")
    screen = Screen(when={"Watch enabled": saving(compose, "src/page"), "Syncing": press_ctrl_c})
    compose("up --watch", code=130, screen=screen)
    assert [command.name for command in compose.docker] == ["build"]


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ("", "none of the selected services is configured for watch"),
        ("{path: ., action: rebuild}", "with action rebuild without a build context"),
        ("{path: ., action: sync}", "target"),
    ],
)
def test_rules_that_cannot_work_are_refused(compose, engine, monkeypatch, rules, message):
    monkeypatch.setattr(watch_module, "time", Pauses(iter([press_ctrl_c]), engine.clock))
    compose.write(f"services: {{web: {{image: app, develop: {{watch: [{rules}]}}}}}}")
    assert message in compose("watch", code=1).stderr
    assert engine.containers == {}
