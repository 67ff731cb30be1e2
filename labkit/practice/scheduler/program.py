"""The functions of a learner's file, called from another process. No response is trusted."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import PurePath
from typing import Any

from labkit.base.types import JsonDict
from labkit.controller import KubeError, View, Write
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.program import Program, ProgramTimeout
from labkit.lessons.checks.state.world import World
from labkit.practice.scheduler import worker

ENDLESS = (
    "Look for a loop that never ends, or a `sleep`. Each function makes one pass and returns; "
    "labkit calls it again."
)
_HINTS = {
    "CallStuck": ENDLESS,
    "KeyError": "The API leaves out a field that is empty. Read an optional one with a default, "
    'as in `spec.get("taints", [])`, and check its spelling and its place in the object.',
    "KubeError": "The API server refused a request. Compare its path and body with stage 1.",
}
_ANY_ERROR = "Correct that error. `%lab judge` also shows what your file prints."
_START_TIMEOUT_S = 30.0
_TOTAL_TIMEOUT_S = 60.0
"""The wall time of all calls. A busy machine can use it up, so it gives no verdict."""

Handler = Callable[[str, str, Any], Any]
"""Serves a method, a path and a body. Raises KubeError."""


class SchedulerMistake(Exception):
    """What the learner's program did wrong. `rule` names its kind, and `pod` is a Pod's key."""

    def __init__(self, message: str, hint: str, *, rule: str = "", pod: str = "") -> None:
        super().__init__(message)
        self.message, self.hint, self.rule, self.pod = message, hint, rule, pod


class LearnerProgram:
    """A running worker. Its methods raise SchedulerMistake."""

    def __init__(self, program: Program, file: str) -> None:
        self._program, self._file = program, file
        self._used_s = 0.0
        names = self._call({"call": "load"})
        self.functions = names if isinstance(names, list) else []

    @property
    def output(self) -> str:
        """The end of what the file has printed."""
        return self._program.stderr

    def schedule(self, handler: Handler) -> None:
        """Call `schedule` once, and let `handler` serve its requests."""
        self._require("schedule", "api")
        self._call({"call": "schedule"}, handler)

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        """Call `reconcile` once."""
        self._require("reconcile", "view, key, now")
        objects = [obj for kind in view.kinds() for obj in view.every(kind)]
        result = self._call({"call": "reconcile", "objects": objects, "key": key, "now": now})
        writes = []
        for item in result if isinstance(result, list) else [None]:
            match item:
                case [str(), dict() | None, int() | None]:
                    writes.append(Write(*item))
                case [str(), dict() | None, str()]:
                    raise SchedulerMistake(
                        "`reconcile` returned a Write whose third argument is text.",
                        "Pass `NEW` without quotes, or `view.get(key).revision`, which is the "
                        "`resourceVersion` as a number.",
                    )
                case _:
                    raise SchedulerMistake(
                        "`reconcile` did not return a list of valid Writes.",
                        "Every path returns a list, if only `[]`. A Write takes a key as text, "
                        "a dictionary or `None`, and optionally `NEW` or a `.revision`.",
                    )
        return writes

    def _require(self, name: str, parameters: str) -> None:
        if name not in self.functions:
            hint = f"Write `def {name}({parameters}):`, and save the file."
            raise SchedulerMistake(f"{self._file} has no function `{name}`.", hint)

    def _call(self, request: JsonDict, handler: Handler | None = None) -> Any:
        subject = f"Loading {self._file}" if request["call"] == "load" else f"`{request['call']}`"
        self._program.send(request)
        while True:
            match self._receive(subject):
                case {"result": result}:
                    return result
                case {"error": str(text), "type": str(rule)}:
                    hint = _HINTS.get(rule, _ANY_ERROR)
                    raise SchedulerMistake(f"{subject} failed: {text[:600]}", hint, rule=rule)
                case {"method": str(method), "path": str(path), "body": body} if handler:
                    try:
                        self._program.send({"body": handler(method, path, body)})
                    except KubeError as error:
                        self._program.send({"refusal": error.status, "code": error.code})
                case _:
                    hint = "Only `schedule` may use `api`; `reconcile` returns Writes."
                    raise SchedulerMistake(f"{subject} sent an unexpected message.", hint)

    def _receive(self, subject: str) -> Any:
        start = time.monotonic()
        try:
            return self._program.receive(_TOTAL_TIMEOUT_S - self._used_s)
        except ProgramTimeout:
            raise CannotJudge(
                f"the calls of {self._file} took over {_TOTAL_TIMEOUT_S:g} s",
                hint="remove any `sleep` from it, or try again when the machine is less busy",
            ) from None
        except Missing as error:
            hint = "The process must not exit, and every loop must end."
            raise SchedulerMistake(f"{subject} failed: {error.found}", hint) from None
        finally:
            self._used_s += time.monotonic() - start


@contextmanager
def start_program(world: World, file: str) -> Iterator[LearnerProgram]:
    """Load a file in a process that ends with the block. Raises Missing or SchedulerMistake."""
    with world.start(file, "-m", worker.__name__, PurePath(file).name) as program:
        try:
            program.receive(_START_TIMEOUT_S)  # none of the learner's code has run yet
        except Missing as error:
            raise CannotJudge(f"cannot start the process for {file}: {error.found}") from None
        yield LearnerProgram(program, file)
