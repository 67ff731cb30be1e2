"""Before each cell the lab settles, and no wait counts against the limits (docs/grading.md)."""

from labkit.grading.replay.session import ReplaySession
from labkit.grading.replay.transitions import Transition
from labkit.grading.replay.upgrade_pasted_ids import PastedIds
from labkit.grading.sandbox.session import CellOutcome
from tests.unit.grading.replay.test_settling import VirtualLab


class Shell:
    """A shell in which each cell takes four seconds and prints a container's ID."""

    def __init__(self, lab):
        self.lab, self.cells = lab, []

    def run(self, source, timeout_s, on_check):
        self.cells.append((source, timeout_s, int(self.lab.now)))
        return CellOutcome([{"text": "b" * 64}], ok=True, count=1, seconds=4)


def test_cells_run_in_a_settled_lab_with_the_replays_ids_until_the_time_is_used_up():
    lab = VirtualLab((Transition("rollout", 30), 20))
    shell, ids = Shell(lab), PastedIds({"docker run": ["a" * 64]})
    session = ReplaySession(shell, lab.judge(lambda: False), ids, remaining_s=7)
    endings = [session.run(source, 5).ending for source in ("docker run", "stop aaaaaa", "late")]
    assert shell.cells == [("docker run", 5, 20), ("stop bbbbbb", 3, 20)]
    assert endings == ["", "", "timeout"]
