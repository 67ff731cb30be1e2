"""Swarm's commands have the recorded exit statuses, outputs and effects of Docker Engine."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.lab.conftest import Lab
from tests.support.differential import recording, swarm_commands
from tests.support.differential.engines import Engine, own_client

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_every_difference_from_the_recording_has_a_reason(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(lab.paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab.paths.run))
    engine = Engine("labkit", lab.paths.docker_socket, tmp_path)
    run = partial(own_client, engine.socket, tmp_path)
    expected = recording.read(swarm_commands.RECORDED)
    actual = swarm_commands.answers(engine, run, swarm_commands.all_cases())
    assert actual.keys() == expected.keys()
    differences = recording.differences(expected, actual).items()
    assert {n: pairs for n, pairs in differences if not swarm_commands.reason_of(n, pairs)} == {}
