"""The progress display of `docker build`, in buildx's plain and terminal forms.

The events are described in `labkit.host.image.builder.buildkit_build`.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from labkit.base.dockerapi.build_sources import rule_url
from labkit.base.output.sanitize import for_terminal, strip_ansi

_ERROR_LOG_LINES = 10
_LIVE_LOG_LINES = 6
_MAX_LINE = 1 << 16
_REDRAW_S = 0.15
_RULE = "-" * 20 + "\n"


@dataclass(slots=True)
class _Step:
    number: int
    name: str
    started: float = field(default_factory=time.monotonic)
    ended: float | None = None
    state: str = ""
    statuses: list[str] = field(default_factory=list)
    log: deque[str] = field(default_factory=lambda: deque(maxlen=_ERROR_LOG_LINES))
    partial_line: str = ""

    @property
    def elapsed_s(self) -> float:
        return (self.ended or time.monotonic()) - self.started


class BuildProgress:
    """The state of a build's steps. This class displays nothing, as `--progress=quiet`."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._steps: dict[str, _Step] = {}
        self._source: list[str] = []
        self._spans: dict[int, int] = {}
        self.checks: list[Mapping[str, Any]] = []

    def feed(self, event: Mapping[str, Any]) -> None:
        """Process one event."""
        if "dockerfile" in event:
            self._source = event["dockerfile"].replace("\r\n", "\n").split("\n")
        elif "spans" in event:
            self._spans = dict(event["spans"])
        elif "check" in event:
            self.checks.append(event["check"])
        elif "stream" in event:
            self._show_text(event["stream"])
        elif "vertex" in event:
            self._update(event)

    def _update(self, event: Mapping[str, Any]) -> None:
        name = for_terminal(event["vertex"]).replace("\n", " ")
        step = self._steps.get(name)
        if step is None:
            step = self._steps[name] = _Step(len(self._steps) + 1, name)
            self._show(step, "")
        if "status" in event:
            step.statuses.append(for_terminal(event["status"]))
            self._show(step, step.statuses[-1])
        *lines, step.partial_line = (step.partial_line + event.get("log", "")).split("\n")
        if step.partial_line and ("state" in event or len(step.partial_line) > _MAX_LINE):
            lines, step.partial_line = [*lines, step.partial_line], ""
        for line in lines:
            step.log.append(f"{step.elapsed_s:.3f} {line}")
            self._show(step, step.log[-1])
        if "state" in event:
            step.state, step.ended = event["state"], time.monotonic()
            results = {"DONE": f" {step.elapsed_s:.1f}s", "ERROR": f": {event.get('reason')}"}
            self._show(step, for_terminal(step.state + results.get(step.state, "")))

    def _show(self, step: _Step, line: str) -> None:
        """Display a new line about a step; "" means that the step has started."""

    def _show_text(self, text: str) -> None:
        """Display a warning of the engine."""

    def close(self) -> None:
        """End the display. Steps that have not ended were cancelled."""
        for step in list(self._steps.values()):
            if not step.state:
                self._update({"vertex": step.name, "state": "CANCELED"})

    def excerpt(self, first: int) -> str:
        """Return an instruction's lines, marked, among their neighbours."""
        last = self._spans.get(first, first)
        if not 0 < first <= last <= len(self._source):
            return ""
        numbers = range(max(first - 2, 1), min(last + 2, len(self._source)) + 1)
        rows = (
            f"{n:4} | {'>>>' if first <= n <= last else '   '} {self._source[n - 1]}\n"
            for n in numbers
        )
        return for_terminal(f"Dockerfile:{first}\n{_RULE}{''.join(rows)}{_RULE}")

    def failure_report(self, line: int) -> str:
        """Return the end of the failed step's output, and the instruction at `line`."""
        logs = (
            f"------\n > {step.name}:\n" + "".join(f"{row}\n" for row in step.log) + "------\n"
            for step in self._steps.values()
            if step.state == "ERROR"
        )
        return "".join(logs) + self.excerpt(line)

    def _count(self) -> str:
        return f"{len(self.checks)} warning{'s' * (len(self.checks) > 1)}"

    def warning_summary(self) -> str:
        """Return the list of warnings that ends a build."""
        if not self.checks:
            return ""
        rows = (f" - {c['rule']}: {c['message']} (line {c['line']})\n" for c in self.checks)
        title = f"\n {self._count()} found (use docker build --check to expand):\n"
        return for_terminal(title + "".join(rows))

    def check_report(self) -> str:
        """Return the output of `--check`."""
        if not self.checks:
            return "Check complete, no warnings found.\n"
        text = (
            f"Check complete, {self._count()} {'have' if self.checks[1:] else 'has'} been found!\n"
        )
        for check in self.checks:
            text += f"\nWARNING: {check['rule']} - {rule_url(check['rule'])}\n"
            text += f"{for_terminal(check['message'])}\n{self.excerpt(check['line'])}"
        return text


class PlainProgress(BuildProgress):
    """Numbered lines. A step's title is repeated when the output returns to it."""

    _current: _Step | None = None

    def _show(self, step: _Step, line: str) -> None:
        if step is not self._current:
            if self._current is not None:
                self._write("\n" if self._current.state else f"#{self._current.number} ...\n\n")
            self._write(f"#{step.number} {step.name}\n")
            self._current = step
        if line:
            self._write(f"#{step.number} {line}\n")

    def _show_text(self, text: str) -> None:
        self._write(text)


class LiveProgress(BuildProgress):
    """One row for each step, redrawn in place on a terminal of `size()` rows and columns."""

    def __init__(self, write: Callable[[str], None], size: Callable[[], tuple[int, int]]) -> None:
        super().__init__(write)
        self._size = size
        self._started = time.monotonic()
        self._drawn_rows = 0
        self._lock = threading.RLock()
        self._closed = threading.Event()
        self._clock = threading.Thread(target=self._redraw_until_closed, name="build progress")
        self._clock.start()

    def feed(self, event: Mapping[str, Any]) -> None:
        with self._lock:
            super().feed(event)

    def _show_text(self, text: str) -> None:
        self._write(self._erase() + text)

    def close(self) -> None:
        self._closed.set()
        self._clock.join()
        super().close()
        self._draw(is_final=True)

    def _redraw_until_closed(self) -> None:
        while not self._closed.wait(_REDRAW_S):
            with self._lock:
                self._draw(is_final=False)

    def _erase(self) -> str:
        rows, self._drawn_rows = self._drawn_rows, 0
        return f"\x1b[{rows}A\r\x1b[J" if rows else ""

    def _draw(self, *, is_final: bool) -> None:
        height, width = self._size()
        height, width = height or 24, max(width or 80, 20) - 1
        steps = self._steps.values()
        rows = [row for step in steps for row in _rows(step, width)]
        if not is_final:  # the cursor cannot return above the top of the screen
            rows = rows[-max(height - 2, 1) :]
        done = sum(bool(step.state) for step in steps)
        title = f"[+] Building {time.monotonic() - self._started:.1f}s ({done}/{len(steps)})"
        heading = f"{title} FINISHED" if is_final else title
        rows.insert(0, heading[:width])
        self._write(self._erase() + "".join(f"{row}\n" for row in rows))
        self._drawn_rows = len(rows)


def _rows(step: _Step, width: int) -> list[str]:
    state = "" if step.state in ("", "DONE") else f"{step.state} "
    elapsed = f" {step.elapsed_s:.1f}s"
    room = width - len(elapsed)
    rows = [f" => {state}{step.name}".expandtabs()[:room].ljust(room) + elapsed]
    rows += [f" => => {status.removesuffix(' done')}"[:width] for status in step.statuses]
    if not step.state:
        for line in list(step.log)[-_LIVE_LOG_LINES:]:
            text = strip_ansi(line.partition(" ")[2]).rstrip("\r").rpartition("\r")[2]
            rows.append(f" => => # {for_terminal(text)}".expandtabs()[:width])
    colour = {"": "", "ERROR": "\x1b[31m", "CANCELED": "\x1b[33m"}.get(step.state, "\x1b[34m")
    return [f"{colour}{row}\x1b[0m" if colour else row for row in rows]
