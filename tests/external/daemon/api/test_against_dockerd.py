"""Every command line of the comparison, as a test where Docker Engine is installed."""

from __future__ import annotations

import pytest

from tests.support.differential.__main__ import run
from tests.support.differential.engines import missing


@pytest.mark.timeout(1200)  # some 900 command lines, on two engines
def test_every_difference_from_docker_engine_has_a_reason(
    capsys: pytest.CaptureFixture[str],
) -> None:
    reason = missing()
    if reason:
        pytest.skip(reason)
    assert run("", verbose=False) == 0, capsys.readouterr().out
