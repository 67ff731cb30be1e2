"""The check of a learner's Raft. The simulator runs here, and the learner's file in the lab."""

from __future__ import annotations

import time
from dataclasses import replace
from functools import partial
from pathlib import PurePath
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.program import ProgramTimeout
from labkit.lessons.checks.state.world import World
from labkit.practice.raft.history import EDITION, PROPERTIES, History, RaftStage
from labkit.practice.raft.search import examine

_STAGE_TIMEOUT_S = 90.0
"""The driver fails a call that is stuck much earlier, so reaching this proves nothing."""


def simulate_raft(world: World, file: str, stage: int, edition: int = EDITION) -> History:
    """Run a stage's scenarios on a learner's file. Raises Missing if its process ends."""
    deadline = time.monotonic() + _STAGE_TIMEOUT_S
    with world.start(file, "-m", "labkit.practice.raft.driver", PurePath(file).name) as program:

        def call(request: dict[str, Any]) -> Any:
            program.send(request)
            try:
                return program.receive(deadline - time.monotonic())
            except ProgramTimeout:
                raise CannotJudge(
                    f"the simulation of {file} took over {_STAGE_TIMEOUT_S:.0f} s: either its "
                    "functions are very slow, or this machine is busy"
                ) from None
            except Missing as error:
                function = request["function"]
                subject = file if function == "on_start" else f"{function} in {file}"
                raise Missing(f"a response from {subject}", found=error.found) from None

        return examine(call, RaftStage(stage), edition)


def show_raft(history: History, file: str, stage: int) -> None:
    from labkit.practice.raft.view import show_history

    show_history(history, f"Raft: {file}, stage {stage}")


def expect_raft(world: World, file: str, stage: int, edition: int = 1) -> Verdict:
    """Simulate the student's `file` under faults, for a stage (1 to 8) of the exercise build-raft.

    After a failure, `%check` opens the Raft view on a short history that breaks a property.
    The checks of the first `edition` name none.
    """
    try:
        history = simulate_raft(world, file, stage, edition)
    except Missing as error:
        hint = f"{file} must be beside the notebook, and must neither loop forever nor exit."
        return expect(False, expected=error.expected, found=error.found, hint=hint, final=True)
    violation = history.violation
    if violation is None:
        return expect(True, expected="no property is broken", found="none is")
    verdict = expect(
        False,
        expected=f"{violation.name}: {PROPERTIES[violation.name]}",
        found=f"{history.explanation} {violation.facts}".strip(),
        look=f"%lab view raft {file} stage={stage}",
        hint=history.advice,
        final=True,
    )
    if not history.steps:
        return replace(verdict, look="")
    return replace(verdict, show=partial(show_raft, history, file, stage))
