"""A terminal's line with the running steps."""

import io
import re

import pytest

from labkit.base.output import status_line
from labkit.base.output.status_line import running_step
from labkit.base.polling import wait_until


class Stream(io.StringIO):
    is_terminal = False

    def isatty(self):
        return self.is_terminal


def stream_for(monkeypatch, *, is_terminal):
    stream = Stream()
    stream.is_terminal = is_terminal
    monkeypatch.setattr("sys.stderr", stream)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr(status_line, "_REDRAW_S", 0.01)
    monkeypatch.setattr(status_line, "_REPEAT_S", 0.01)
    return stream


def test_a_log_gets_plain_lines_with_every_running_step(monkeypatch):
    log = stream_for(monkeypatch, is_terminal=False)
    both = re.compile(r"^labkit: apt \(\d+ s\), pip \(\d+ s\)$", re.MULTILINE)
    with running_step("apt"), running_step("pip"):
        assert wait_until(lambda: both.search(log.getvalue()), 30)
    assert not {"\r", "\x1b"} & set(log.getvalue())


def test_a_terminals_line_fits_and_is_erased_also_after_an_error(monkeypatch):
    terminal = stream_for(monkeypatch, is_terminal=True)

    def fail():
        with running_step("x" * 200):
            assert wait_until(terminal.getvalue, 30)
            raise KeyError

    with pytest.raises(KeyError):
        fail()
    *drawn, last = terminal.getvalue().split("\r")
    assert set(drawn) == {f"labkit: {'x' * 71}\x1b[K"}
    assert last == "\x1b[K"
