"""What the differential suite types at two engines goes here through two clients, to one engine."""

from __future__ import annotations

import io
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from tests.differential.compare import plain
from tests.differential.engines import Answer, Engine
from tests.differential.scenarios import SCENARIOS

from .conftest import Lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here"),
]
# Stacks and plugins are not in ours. History is longer the second time; removals are told
# in the order in which they end; an archive's dates are the files' own.
OTHERWISE = (
    *("plugin ", "stack "),
    *("events ", "cp c1:/d/one -", "rm -f c1 c2"),
)


@pytest.fixture
def engine(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    instance = Engine("labkit", lab.paths.docker_socket, tmp_path / "labkit")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{instance.socket}")
    monkeypatch.setenv("DOCKER_CONFIG", str(instance.folder / "config"))
    yield instance
    _fresh(instance)


def _fresh(engine: Engine) -> None:
    """The state each scenario begins with, the same both times."""
    shutil.rmtree(engine.folder, ignore_errors=True)
    engine.folder.mkdir()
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
    client = Client(f"unix://{engine.socket}")
    try:
        code = main(args, client=client, surface=surface, cwd=Path.cwd())
    finally:
        client.close()
    return Answer(code, surface.stdout, surface.stderr)


def _normalized(answer: Answer) -> tuple[int, str, str]:
    return answer.code, plain(answer.out), plain(answer.err)


@pytest.mark.parametrize("name", SCENARIOS)
def test_both_clients_give_the_same_output(engine: Engine, name: str) -> None:
    from tests.differential.__main__ import command_words

    differences = []
    _fresh(engine)
    theirs = [engine.docker(*command_words(engine, line)) for line in SCENARIOS[name]]
    _fresh(engine)
    for line, expected in zip(SCENARIOS[name], theirs, strict=True):
        actual = _ours(engine, command_words(engine, line))
        if _normalized(actual) != _normalized(expected) and not line.startswith(OTHERWISE):
            differences.append((line, _normalized(expected), _normalized(actual)))
    assert not differences, "\n".join(map(repr, differences))
