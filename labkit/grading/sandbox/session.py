"""The client of a sandbox's kernel: it sends cells and collects their untrusted output."""

from __future__ import annotations

import codecs
import contextlib
import json
import os
import select
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal

from labkit.base.errors import Unavailable
from labkit.base.output.sanitize import replace_surrogates
from labkit.grading.sandbox.outputs import CellOutputs
from labkit.lessons.checks.state.errors import Missing

Ending = Literal["", "timeout", "died", "left", "garbage", "cancelled"]
_MAX_LINE = 16 << 20
_READ = 1 << 16
_POLL_S = 0.25
_GRACE_S = 3.0
"""The time that an interrupted cell has to finish."""


@dataclass(slots=True)
class CellOutcome:
    """The outcome of one cell. `ending` is set if the shell cannot continue.

    `timeout`: the cell took too long and did not heed the interrupt; `died`: the process is gone;
    `left`: the cell ended the notebook with exit; `garbage`: something else than a shell spoke on
    the control socket.
    """

    outputs: list[dict[str, Any]]
    ok: bool
    count: int | None
    ending: Ending = ""
    dropped_bytes: int = 0
    seconds: float = 0.0
    is_interrupted: bool = False
    exit_code: int = 0


@dataclass
class ShellSession:
    """A running shell. `control` carries JSON lines; `out` and `err` carry raw bytes.

    `cancelled` is asked a few times a second, so that an interrupt need not wait for a cell.
    """

    control: socket.socket
    out: int
    err: int
    output_bytes: int
    cancelled: Callable[[], bool] = lambda: False
    trips: list[tuple[str, str]] = field(default_factory=list)
    _buffer: bytearray = field(default_factory=bytearray)
    _number: int = 0
    _judging_s: float = 0.0

    def run(
        self, source: str, timeout_s: float | None, on_check: Callable[[], None] = lambda: None
    ) -> CellOutcome:
        """Execute one cell and wait until it is done. After `timeout_s` seconds it is interrupted,
        and the shell remains usable.

        When the cell runs `%check`, it is suspended, with its clock, while `on_check` runs.
        """
        start = self._clock()
        outputs = CellOutputs(self.output_bytes)
        done, ending = self._exchange({"op": "run", "source": source}, timeout_s, outputs, on_check)
        self._drain_raw(outputs)
        if ending == "timeout":
            outputs.error("CellTimeoutError", f"the cell ran longer than {timeout_s:g} s", [])
        elif ending == "died":
            outputs.error("DeadKernelError", "the process that runs the cells ended", [])
        outcome = CellOutcome(
            outputs=[],
            ok=bool(done.get("ok")),
            count=done.get("count") if isinstance(done.get("count"), int) else None,
            ending=ending or ("left" if done.get("leaving") else ""),
            is_interrupted=bool(done.get("interrupted")),
            exit_code=code if isinstance(code := done.get("exit"), int) else 0,
        )
        unsent = done.get("unsent")
        if isinstance(unsent, int) and unsent > 0:
            # The shell stopped sending output at the limit and only counted the rest.
            outputs.dropped_bytes += unsent
        outcome.dropped_bytes = outputs.dropped_bytes
        outcome.outputs = outputs.finished()
        outcome.seconds = self._clock() - start
        return outcome

    def wait_ready(self, timeout_s: float) -> None:
        """Wait for the kernel, whose start must not cost a cell its time. Raises Unavailable."""
        outputs = CellOutputs(self.output_bytes)
        _, ending = self._exchange({"op": "ready"}, timeout_s, outputs)
        self._drain_raw(outputs)
        if ending:
            log = "".join(output.get("text", "") for output in outputs.finished())
            raise Unavailable(f"the Jupyter kernel did not start ({ending}): {log[-500:]}")

    def decide(self, request: dict[str, Any], timeout_s: float) -> dict[str, Any]:
        """Call a controller that the notebook defines. Raises Missing if the shell does not
        respond.
        """
        outputs = CellOutputs(0)
        answer, ending = self._exchange({**request, "op": "decide"}, timeout_s, outputs)
        if ending:
            raise Missing(
                f"{request['name']}, which answers",
                found="the notebook's process has ended, or does not listen",
                look="%lab judge " + request["name"],
            )
        return answer

    def close(self) -> None:
        self.control.close()
        for descriptor in (self.out, self.err):
            if descriptor >= 0:
                os.close(descriptor)
        self.out = self.err = -1

    def _clock(self) -> float:
        return time.monotonic() - self._judging_s

    def _serve_check(self, on_check: Callable[[], None]) -> None:
        start = time.monotonic()
        on_check()
        self._judging_s += time.monotonic() - start
        with contextlib.suppress(OSError):  # the next read reports that the shell is gone
            self.control.sendall(b'{"op": "resume"}\n')

    def _exchange(
        self,
        request: dict[str, Any],
        timeout_s: float | None,
        outputs: CellOutputs,
        on_check: Callable[[], None] | None = None,
    ) -> tuple[dict[str, Any], Ending]:
        """Send a request and return the response, or the reason why there is none."""
        self._number += 1
        deadline = None if timeout_s is None else self._clock() + timeout_s + _GRACE_S
        line = json.dumps({**request, "n": self._number, "limit_s": timeout_s}).encode() + b"\n"
        self.control.settimeout(10)
        try:
            self.control.sendall(line)
        except OSError:
            return {}, "died"
        return self._gather(self._number, outputs, deadline, on_check)

    def _gather(
        self,
        number: int,
        outputs: CellOutputs,
        deadline: float | None,
        on_check: Callable[[], None] | None,
    ) -> tuple[dict[str, Any], Ending]:
        raw = {
            self.out: ("stdout", codecs.getincrementaldecoder("utf-8")("replace")),
            self.err: ("stderr", codecs.getincrementaldecoder("utf-8")("replace")),
        }
        control = self.control.fileno()
        while True:
            for line in self._lines():
                message = _parse(line)
                if message is None:
                    return {}, "garbage"
                if message["t"] == "done" and message.get("n") == number:
                    return message, ""
                if message["t"] == "check" and on_check is not None:
                    self._serve_check(on_check)
                self._handle_message(message, outputs)
            if len(self._buffer) > _MAX_LINE:
                return {}, "garbage"
            wait = _POLL_S if deadline is None else min(_POLL_S, deadline - self._clock())
            if wait <= 0:
                return {}, "timeout"
            if self.cancelled():
                return {}, "cancelled"
            ready, _, _ = select.select([control, *raw], [], [], wait)
            for descriptor in ready:
                if descriptor == control:
                    if not self._receive():
                        return {}, "died"
                    continue
                name, decoder = raw[descriptor]
                data = os.read(descriptor, _READ)
                if not data:
                    del raw[descriptor]
                outputs.stream(name, decoder.decode(data))

    def _receive(self) -> bool:
        try:
            data = self.control.recv(_READ)
        except OSError:
            return False
        self._buffer += data
        return bool(data)

    def _lines(self) -> list[bytes]:
        *lines, rest = self._buffer.split(b"\n")
        self._buffer = rest
        return [bytes(line) for line in lines]

    def _handle_message(self, message: dict[str, Any], outputs: CellOutputs) -> None:
        kind = message["t"]
        if kind == "stream" and message.get("name") in ("stdout", "stderr"):
            outputs.stream(str(message["name"]), str(message.get("text", "")))
        elif kind == "display":
            outputs.display(message)
        elif kind == "result":
            outputs.result(message)
        elif kind == "error":
            lines = message.get("traceback")
            outputs.error(
                str(message.get("ename")),
                str(message.get("evalue")),
                [str(line) for line in lines] if isinstance(lines, list) else [],
            )
        elif kind == "clear":
            outputs.clear(wait=bool(message.get("wait")))
        elif kind == "trip" and len(self.trips) < 1000:
            self.trips.append((str(message.get("kind")), str(message.get("detail"))[:300]))

    def _drain_raw(self, outputs: CellOutputs) -> None:
        """Read the output that child processes left in the pipes just before the cell ended."""
        for descriptor, name in ((self.out, "stdout"), (self.err, "stderr")):
            total = 0
            while total < _MAX_LINE and select.select([descriptor], [], [], 0)[0]:
                data = os.read(descriptor, _READ)
                if not data:
                    break
                total += len(data)
                outputs.stream(name, data.decode("utf-8", "replace"))


def _parse(line: bytes) -> dict[str, Any] | None:
    try:
        message = replace_surrogates(json.loads(line))
    except (ValueError, RecursionError):
        return None
    if not isinstance(message, dict) or not isinstance(message.get("t"), str):
        return None
    return message
