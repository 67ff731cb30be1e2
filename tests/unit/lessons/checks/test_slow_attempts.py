"""A wait does not end on what a slow attempt saw long before the deadline."""

from types import SimpleNamespace

import pytest

from labkit.lessons.checks.state import waiting


@pytest.mark.parametrize(("wait_s", "attempts"), [(0, 1), (30, 2)])
def test_an_attempt_that_outlasts_the_wait_is_repeated_once(monkeypatch, wait_s, attempts):
    clock = SimpleNamespace(now=0, monotonic=lambda: clock.now, sleep=lambda _: None)
    monkeypatch.setattr(waiting, "time", clock)
    wait = waiting.CheckWait(wait_s)
    clock.now += 40
    while wait.pause():
        clock.now += 40
    assert clock.now == 40 * attempts
