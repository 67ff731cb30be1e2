"""Stack files get Docker's verdict.

stack_verdicts.json pairs each file with the error of `docker stack config -c -` from the Docker CLI
29.5.2, or with null if it was accepted. The variables were N=3 and T=true.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.nodes import ComposeFileError, Source
from labkit.commands.docker.stack.schema import validate
from tests.support.differential.engines import own_client

VERDICTS = json.loads(Path(__file__).with_name("stack_verdicts.json").read_text())
LONG_PORT_IN_3_1 = "services.a.ports.0 must be a string or number"


def error_of(text: str) -> ComposeFileError | None:
    try:
        validate(parse(Source("stack.yml", text))[0])
    except ComposeFileError as error:
        return error
    return None


@pytest.mark.parametrize(("text", "expected"), VERDICTS)
def test_verdict_and_message_match_docker(text: str, expected: str | None) -> None:
    error = error_of(text)
    if expected == LONG_PORT_IN_3_1:  # labkit names the key, and the version that it needs
        assert error is not None
        assert "needs version 3.2" in error.advice
    else:
        assert (error and error.reason) == expected


@pytest.mark.parametrize(
    ("setting", "advice"),
    [
        ("depends_on: {b: {condition: service_healthy}}", "starts all services at once"),
        ("profiles: [tools]", "second file"),
        ("extends: b", "YAML anchor"),
        ("develop: {}", "only Compose reads"),
        ("imagee: x", "did you mean 'image'"),
        ("environment: {DEBUG: true}", "in quotes"),
        ("deploy: {replicas: '3'}", "without quotes"),
        ("stop_grace_period: 10", "10s"),
    ],
)
def test_error_has_position_and_advice(setting: str, advice: str) -> None:
    error = error_of(f"services:\n  a:\n    {setting}\n")
    assert error is not None
    assert advice in error.advice
    assert "stack.yml:3:" in error.message


@pytest.mark.parametrize(
    ("setting", "message"),
    [("env_file: gone.env", "gone.env not found"), ("command: echo $(date)", "escape any $")],
)
def test_a_file_that_cannot_be_resolved_is_refused(
    setting: str, message: str, tmp_path: Path
) -> None:
    (tmp_path / "s.yml").write_text(f"services:\n  a:\n    image: x\n    {setting}\n")
    result = own_client(tmp_path / "no.sock", tmp_path, "stack", "config", "-c", "s.yml")
    assert (result.code, message in result.err) == (1, True), result.err
