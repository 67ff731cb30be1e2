"""Our docker command line does what the real client was recorded doing: output, code, requests."""

from __future__ import annotations

import io
import json
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from tests.support.help_shape import help_shape
from tests.unit.commands.docker.record_transcripts import lines, questions, without
from tests.unit.commands.fake_engine import world

pytestmark = pytest.mark.long

RECORDED: dict[str, Any] = json.loads(
    (Path(__file__).with_name("transcripts.json")).read_text(encoding="utf-8")
)
# What the client asks beside the point: a wait that `run -d` drops at once.
SUPERFLUOUS = {"run -d alpine", "run --rm -d alpine"}


@pytest.fixture(autouse=True)
def _as_recorded(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    """The zone, the configuration and the minute of the recording."""
    monkeypatch.setenv("TZ", "UTC")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "config"))
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_API_VERSION", "C"):
        monkeypatch.delenv(name, raising=False)
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.parametrize(
    ("line", "args", "given"), lines(), ids=[line[:70] for line, _, _ in lines()]
)
def test_a_command_gives_the_recorded_output_and_requests_of_the_real_client(
    line: str,
    args: list[str],
    given: str,
    short_tmp: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    expected = RECORDED["lines"][line]
    monkeypatch.setattr(
        "labkit.commands.docker.formatter.rows.time.time", lambda: RECORDED["recorded_at"]
    )
    engine = world()
    surface = BufferSurface(
        stdin=io.BytesIO(given.encode()), answers=[given.strip()] if given else None
    )
    code = main(args, client=engine.client(), surface=surface, cwd=short_tmp)
    output = (surface.stdout, surface.stderr)
    if "VirtualSize" not in expected["out"]:
        # The client 29 has dropped this field from `images`, but released programs may read it.
        output = (re.sub(r',"VirtualSize":"[^"]*"', "", surface.stdout), surface.stderr)
    recorded = (expected["out"], expected["err"])
    if any("Usage:  docker" in text and "Options:" in text for text in recorded) or (
        "Run 'docker COMMAND --help'" in recorded[1] or "Commands:\n" in "".join(recorded)
    ):  # help explains in words of our own
        assert [help_shape(text) for text in output] == [help_shape(text) for text in recorded]
    else:
        assert output == recorded
    assert code == expected["code"]
    requests = questions(engine.requests)
    for item in requests:
        if item[1] == "/containers/create":
            item[3] = without(item[3], RECORDED["create"])
    desired = expected["asked"]
    if line in SUPERFLUOUS:
        desired = [item for item in desired if not item[1].endswith("/wait")]
    if "logs --since 5m" in line:  # a moment that passes
        desired, requests = ([[*item[:2]] for item in side] for side in (desired, requests))
    assert json.loads(json.dumps(requests)) == desired


def test_every_recorded_command_is_still_tested() -> None:
    assert set(RECORDED["lines"]) - {"create alpine"} <= {line for line, _, _ in lines()}
