"""A dialogue with a learner's program, which the lab runs on a throwaway host.

The program is untrusted, so every wait has a deadline and every buffer a limit.
"""

from __future__ import annotations

import json
import struct
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import PurePath
from typing import Any, Self

from labkit.base.errors import Unavailable, Unsupported
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.errors import CannotJudge, Missing, NotGradableHere

_HEADER = struct.Struct(">B3xI")
_STDOUT, _STDERR = 1, 2
_LINE_BYTES_MAX = 16 << 20
_STDERR_BYTES_MAX = 1 << 14
_QUOTED_LINES = 8
_START_TIMEOUT_S = 30.0
_SEND_TIMEOUT_S = 10.0


class ProgramTimeout(Missing):
    """A learner's program has not responded in time."""


class ProgramEnded(Missing):
    """A learner's program has exited without a response."""


class Program:
    """A running program that exchanges lines of JSON. Closing it kills all that it has started."""

    def __init__(
        self, lab: BoundedHttpClient, file: PurePath, args: Sequence[str], *, privileged: bool
    ) -> None:
        self._name = file.name
        self._frames, self._stdout, self._stderr = bytearray(), bytearray(), b""
        self.exit_code: int | None = None
        body = {"file": str(file), "args": list(args), "privileged": privileged}
        try:
            self._connection = lab.upgrade("/v1/programs", body)
        except Unsupported:
            raise NotGradableHere(
                f"cannot run {self._name}: this machine gives the lab no namespaces; "
                "`labkit doctor` says why"
            ) from None
        try:
            self._wait_until_started()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._connection.close()

    @property
    def stderr(self) -> str:
        """The end of the standard error that has arrived so far."""
        return self._stderr.decode(errors="replace")

    def send(self, message: object) -> None:
        """Write a value to the program's standard input, as one line of JSON."""
        self._connection.settimeout(_SEND_TIMEOUT_S)
        with suppress(OSError):  # `receive` reports why the program does not read
            self._connection.sendall(json.dumps(message).encode() + b"\n")

    def receive(self, timeout_s: float) -> Any:
        """Return the value on the next line of standard output. Raises Missing."""
        deadline = time.monotonic() + timeout_s
        expected = f"a response from {self._name}"
        while (end := self._stdout.find(b"\n")) < 0:
            if self.exit_code is not None:
                ending = self._with_stderr(f"it exited with status {self.exit_code}")
                raise ProgramEnded(expected, found=ending)
            if len(self._stdout) + len(self._frames) > _LINE_BYTES_MAX:
                raise Missing(expected, found="a line of more than 16 MB")
            remaining_s = deadline - time.monotonic()
            if remaining_s <= 0:
                ending = self._with_stderr(f"none within {timeout_s:.3g} s")
                raise ProgramTimeout(expected, found=ending)
            self._read(remaining_s)
        line = self._stdout[:end].decode(errors="replace")
        del self._stdout[: end + 1]
        try:
            return json.loads(line)
        except (ValueError, RecursionError):
            raise Missing(f"{expected}, as JSON", found=line[:200]) from None

    def _wait_until_started(self) -> None:
        """Read the launcher's line, which precedes all of the learner's code."""
        try:
            problems = self.receive(_START_TIMEOUT_S)
        except Missing as error:
            raise CannotJudge(f"the lab could not start {self._name}: {error.found}") from None
        if "file" in problems:
            raise Missing(f"the file {self._name}", found=problems["file"])
        if "machine" in problems:
            raise NotGradableHere(
                f"cannot isolate {self._name} on this machine: {problems['machine']}"
            )

    def _with_stderr(self, summary: str) -> str:
        lines = self.stderr.splitlines()[-_QUOTED_LINES:]
        return "\n".join([summary, *(line[:200] for line in lines)])

    def _read(self, timeout_s: float) -> None:
        self._connection.settimeout(timeout_s)
        try:
            data = self._connection.recv(1 << 18)
        except TimeoutError:
            return
        except OSError:
            data = b""
        if not data:
            raise Unavailable(f"the lab stopped while it ran {self._name}")
        self._frames += data
        while len(self._frames) >= _HEADER.size:
            stream, size = _HEADER.unpack_from(self._frames)
            end = _HEADER.size + size
            if len(self._frames) < end:
                return
            payload = bytes(self._frames[_HEADER.size : end])
            del self._frames[:end]
            if stream == _STDOUT:
                self._stdout += payload
            elif stream == _STDERR:
                self._stderr = (self._stderr + payload)[-_STDERR_BYTES_MAX:]
            else:
                self.exit_code = int(json.loads(payload)["exit_code"])
