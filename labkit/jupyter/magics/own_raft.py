"""`%lab view raft FILE.py`: a learner's own Raft in the simulator."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.grading.handin.instant import local_world
from labkit.lessons.checks.state.errors import Missing
from labkit.practice.raft.check import show_raft, simulate_raft
from labkit.practice.raft.history import History, PropertyViolation, RaftStage
from labkit.records.exam_journal import refuse_during_exam


def view_own_raft(file: str, args: Sequence[str], selection: Selection) -> None:
    """Show a run of the learner's Raft that breaks a property, or a correct run if none does.

    `stage=N` in `args` selects the properties. The default is the last stage.
    """
    refuse_during_exam("the Raft simulator", selection.paths)
    stages = {f"stage={stage}": stage for stage in RaftStage}
    if len(args) > 1 or not stages.keys() >= set(args):
        raise InvalidParameter(
            f"cannot read '{' '.join(args)}' after {file}: "
            f"it takes stage=1 to stage={max(RaftStage)}",
            hint=f"%lab view raft {file} stage=2",
        )
    stage = stages[args[0]] if args else max(RaftStage)
    try:
        history = simulate_raft(local_world("build-raft", selection=selection), file, stage)
    except Missing as error:
        # An error would end Run All and papermill at a cell that is meant to show a failure.
        facts = f"Expected {error.expected}; observed: {error.found}"
        history = History(0, (), PropertyViolation("Valid Calls", facts))
    show_raft(history, file, stage)
