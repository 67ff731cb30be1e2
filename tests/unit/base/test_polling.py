"""Waiting until something holds."""

from __future__ import annotations

from labkit.base.polling import wait_until


def test_wait_until_returns_the_first_truthy_result() -> None:
    answers = iter([0, "", "there"])
    assert wait_until(lambda: next(answers), 60, every_s=0) == "there"


def test_wait_until_returns_the_last_result_on_timeout() -> None:
    assert wait_until(lambda: "", 0) == ""
