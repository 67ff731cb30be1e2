"""Fixtures that run `docker compose` in this process, against an in-memory engine."""

import os
import shlex
from dataclasses import dataclass
from textwrap import dedent

import pytest

from labkit.client.selection import Selection
from labkit.commands.compose import main
from labkit.commands.compose.execution import conditions, convergence, executor
from labkit.commands.compose.output import log_follower
from labkit.commands.compose.subcommands import up_attached
from labkit.commands.docker import dispatch
from labkit.commands.grammar.flags import parse_flags
from tests.unit.commands.compose.memory_engine import MemoryEngine
from tests.unit.commands.compose.surfaces import Screen


@dataclass
class DockerCommand:
    """A command that Compose handed to the Docker CLI, as that CLI parses it."""

    name: str
    options: dict
    operands: list
    stdin: bytes | None = None


class Compose:
    """The project `shop`. Calling it runs a command line, which must exit with `code`."""

    def __init__(self, engine, directory):
        self.engine = engine
        self.directory = directory
        self.docker = []
        self.docker_exit_code = 0

    def write(self, text, name="compose.yaml"):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(dedent(text))
        return path

    def __call__(self, line, *, code=0, screen=None):
        screen = screen or Screen()
        self.engine.actions.clear()
        self.engine.requests.clear()
        self.docker.clear()
        result = main(shlex.split(line), client=self.engine, surface=screen, cwd=self.directory)
        assert result == code, screen.stdout + screen.stderr
        return screen

    def up(self, text, arguments=""):
        self.write(text)
        return self(f"up -d {arguments}")

    def error(self, line):
        """Return the message of a command that must fail."""
        return self(line, code=1).stderr.splitlines()[-1]

    def run_docker(self, words, *, client, surface, cwd):
        """Record a docker command, and leave on the engine what a build or a start would."""
        command = dispatch.COMMANDS.index[words[0]]
        flags, operands = parse_flags(command.table, words[1:], interspersed=command.interspersed)
        options = {name: flags[name] for name in flags.changed}
        stdin = surface.stdin.read() if surface.stdin else None
        self.docker.append(DockerCommand(words[0], options, operands, stdin))
        if words[0] == "build" and not self.docker_exit_code:
            if old := client.images.get(f"{options['tag'][0]}:latest"):
                client.images[old["Id"]] = {**old, "RepoTags": []}
            client.add_image(options["tag"][0])
        elif words[0] == "start":
            client.request("POST", f"/containers/{operands[0]}/start")
        return self.docker_exit_code


@pytest.fixture
def engine():
    """An engine that has the image `app`."""
    engine = MemoryEngine()
    engine.add_image("app")
    return engine


@pytest.fixture
def compose(engine, tmp_path, monkeypatch):
    for name in [name for name in os.environ if "COMPOSE_" in name]:
        monkeypatch.delenv(name)
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path))
    engine.selection = Selection.from_environment()
    for module in (conditions, convergence, executor):
        monkeypatch.setattr(module, "time", engine.clock)
    monkeypatch.setattr(conditions, "_INITIAL_POLL_S", 0)
    monkeypatch.setattr(up_attached, "_POLL_INTERVAL_S", 0)
    monkeypatch.setattr(log_follower, "_POLL_INTERVAL_S", 0.005)
    (tmp_path / "shop").mkdir()
    compose = Compose(engine, tmp_path / "shop")
    monkeypatch.setattr(dispatch, "main", compose.run_docker)
    return compose
