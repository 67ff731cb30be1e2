"""`%lab elections`: the measurement, its histogram and its sliders."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft_simulation import election_times
from labkit.commands.lab.elections import measure_elections
from labkit.jupyter.magics.elections import election_sliders
from labkit.jupyter.magics.results import Rows
from tests.support.fake_lab import FakeLab, Request

pytestmark = pytest.mark.long

pyplot = pytest.importorskip("matplotlib.pyplot")
pyplot.switch_backend("agg")


def elections(request: Request) -> list[dict[str, Any]]:
    settings = {name: int(value) for name, value in request.query.items()}
    return [sample._asdict() for sample in election_times.measure_elections(**settings)]


CLIENT = FakeLab({"/v1/raft/elections": elections}).lab_client()


def test_short_timeouts_elect_sooner_but_split_more_votes() -> None:
    rows = Rows(measure_elections(CLIENT, ["50", "300"], servers=5, latency_ms=15, runs=40))
    short, long = rows
    assert int(short["SPLIT VOTES"][:-1]) > int(long["SPLIT VOTES"][:-1])
    assert min(long["durations_ms"]) > 200 > min(short["durations_ms"])
    axes = rows.plot()
    assert [sum(bar.get_height() for bar in bars) for bars in axes.containers] == [40, 40]
    pyplot.close(axes.figure)


@pytest.mark.parametrize("timeout", ["soon", "20"])
def test_an_unusable_timeout_is_refused(timeout: str) -> None:
    with pytest.raises(InvalidParameter, match="cannot measure elections"):
        measure_elections(CLIENT, [timeout], servers=5, latency_ms=15, runs=1)


def test_a_slider_repeats_the_measurement() -> None:
    first = measure_elections(CLIENT, [150], servers=3, latency_ms=15, runs=5)
    controls, status, chart = election_sliders(CLIENT, first).children
    timeout, before = controls.children[0], chart.value
    timeout.value = 20
    assert "too short" in status.value
    assert chart.value == before
    timeout.value = 60
    assert status.value.startswith("5 elections: median")
    assert chart.value != before
