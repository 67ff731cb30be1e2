"""Which of a view's actions stand for the commands of a step."""

from types import SimpleNamespace

import pytest

from labkit.tutor.view_steps import ViewSteps
from labkit.views.common.actions import ActionResult

BREAK, PING = "labkit host ip link set tunnel0 down", "labkit capture -- ping bob"
TUNNEL = ("host * down", "capture * ping *")


def completions(patterns, commands):
    """Return for each command whether it completes a step with these patterns."""
    step = SimpleNamespace(id="step", part=1, gap=None, actions=patterns, unexpected=lambda _: [])
    state = SimpleNamespace(
        journal=SimpleNamespace(last_step=""),
        current_part=1,
        lesson=SimpleNamespace(steps=[step]),
        shell=SimpleNamespace(user_ns={}),
    )
    steps = ViewSteps(state)
    return [bool(steps.note(ActionResult(command, 0, ""))) for command in commands]


def test_a_capture_from_before_the_change_is_not_its_evidence():
    assert completions(TUNNEL, [PING, BREAK, PING]) == [False, False, True]


@pytest.mark.parametrize("nodes", ["ab", "ba"])
def test_the_commands_of_one_program_may_come_in_any_order(nodes):
    commands = [f"labkit chaos kill {node}" for node in nodes]
    assert completions(("chaos kill a", "chaos kill b"), commands) == [False, True]
