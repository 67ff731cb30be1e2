"""What the differential suite types at two engines goes here through two clients, to one engine."""

from __future__ import annotations

import io
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab
from tests.support.differential.compare import plain
from tests.support.differential.engines import Answer, Engine
from tests.support.differential.scenarios import SCENARIOS

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here"),
]
# The starts of the lines that the two clients answer differently.
OTHERWISE = (
    *("plugin ", "stack "),
    # History is longer the second time, removals are reported in the order in which they end,
    # and each swarm has its own certificate.
    *("events ", "rm -f c1 c2", "node inspect --pretty"),
    # Our client accepts `self` wherever a node is named.
    *("node update ", "node demote self", "node inspect --format '{{.Spec.Labels}}"),
    # It refuses a malformed address itself.
    "run --rm --link-local-ip here",
)
# The help texts are labkit's own.
PRINT_HELP = ("swarm update", "service scale web")
NEW_IMAGE_TABLE = "IMAGE  ID  DISK USAGE"
LEGACY_BUILDER = re.compile(r"DEPRECATED: The legacy builder.*\n.*\n.*(\n\n?|$)")


@pytest.fixture(scope="module", autouse=True)
def _client() -> None:
    version = subprocess.run(["docker", "--version"], capture_output=True, text=True, check=True)
    if (major := re.search(r"version (\d+)", version.stdout)) and major[1] != "28":
        pytest.skip("needs docker 28, whose messages labkit's client has")


@pytest.fixture
def engine(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    instance = Engine("labkit", lab.paths.docker_socket, tmp_path / "labkit")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{instance.socket}")
    monkeypatch.setenv("DOCKER_CONFIG", str(instance.folder / "config"))
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")
    yield instance
    _fresh(instance)


def _fresh(engine: Engine) -> None:
    """The state each scenario begins with, the same both times."""
    shutil.rmtree(engine.folder, ignore_errors=True)
    engine.folder.mkdir()
    engine.docker("swarm", "leave", "--force")
    for listed, remove in (
        (("ps", "-aq"), ("rm", "-fv")),
        (("volume", "ls", "-q"), ("volume", "rm", "-f")),
        (("images", "-q"), ("rmi", "-f")),
    ):
        if names := dict.fromkeys(engine.docker(*listed).out.split()):
            engine.docker(*remove, *names)
    engine.docker("network", "prune", "-f")
    assert engine.docker("pull", "-q", "busybox").code == 0


def _ours(engine: Engine, args: list[str]) -> Answer:
    surface = BufferSurface(stdin=io.BytesIO(b""))
    client = Client(Selection.from_environment(), f"unix://{engine.socket}")
    try:
        code = main(args, client=client, surface=surface, cwd=engine.folder)
    finally:
        client.close()
    return Answer(code, surface.stdout, surface.stderr)


def _normalized(answer: Answer) -> tuple[int, str, str]:
    errors = LEGACY_BUILDER.sub("", answer.err).replace("SRun ", "Run ")  # a typo of Docker 28
    errors = errors.replace("Error: no such service", "no such service")  # 28.3 has it, 29 not
    return answer.code, plain(answer.out), plain(errors)


def _agree(line: str, theirs: Answer, ours: Answer) -> bool:
    if line.startswith(OTHERWISE):
        return True
    if line in PRINT_HELP:
        return theirs.code == ours.code
    if plain(ours.out).startswith(NEW_IMAGE_TABLE):  # ours lists images as Docker 29 does
        return (theirs.code, theirs.out.count("\n")) == (ours.code, ours.out.count("\n"))
    return _normalized(theirs) == _normalized(ours)


@pytest.mark.parametrize("name", SCENARIOS)
def test_both_clients_give_the_same_output(engine: Engine, name: str) -> None:
    from tests.support.differential.__main__ import command_words

    differences = []
    _fresh(engine)
    theirs = [engine.docker(*command_words(engine, line)) for line in SCENARIOS[name]]
    _fresh(engine)
    for line, expected in zip(SCENARIOS[name], theirs, strict=True):
        actual = _ours(engine, command_words(engine, line))
        if not _agree(line, expected, actual):
            differences.append((line, _normalized(expected), _normalized(actual)))
    assert not differences, "\n".join(map(repr, differences))
