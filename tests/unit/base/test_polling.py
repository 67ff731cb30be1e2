"""Waiting until something holds."""

from __future__ import annotations

from labkit.base.polling import wait_until


def test_the_answer_comes_as_soon_as_it_is_true() -> None:
    answers = iter([0, "", "there"])
    assert wait_until(lambda: next(answers), 60, every_s=0) == "there"


def test_when_the_time_is_over_it_is_the_last_answer() -> None:
    assert wait_until(lambda: "", 0) == ""
