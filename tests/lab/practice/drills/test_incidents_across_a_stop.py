"""After a break, an incident on Docker or Swarm still shows its evidence, and keeps its repair."""

from contextlib import ExitStack, closing

import pytest

from labkit.base.polling import wait_until
from labkit.client.lesson_labs import use
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.runner import Runner

from .test_drills_across_a_stop import own, practice  # noqa: F401  # fixtures
from .test_incidents import VARIANTS

pytestmark = [pytest.mark.namespaces, pytest.mark.id_range, pytest.mark.slow]

BATCHES = {
    "one-host": ("isolation", "lifecycle", "confinement", "layers", "builds"),
    "volumes": ("volumes",),
    "networks": ("registries", "delivery", "window", "checkout", "monitoring"),
    "compose": ("settings", "routine", "bookings", "consensus-second-vote"),
    "placement": ("placement",),
    "overlays": ("discovery", "tunnel-entry"),
    "rollouts": ("rollouts",),
}
"""The variants that share a lab and its stops, by the start of their names."""


def shows_evidence(runner):
    """Nothing is judged here, because a check's request would itself leave a trace."""
    evidence = evidence_of(runner.drill)
    is_shown = evidence.answer in runner.run(evidence.command, check=False)
    return is_shown and runner.diagnose(runner.drill.faults[0])


def is_solved(runner):
    return runner.drill.is_solved(runner.world)


def failing(runners, condition, wait_s):
    return [
        kind
        for kind, runner in runners.items()
        if not wait_until(lambda runner=runner: condition(runner), wait_s, every_s=0.5)
    ]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("batch", BATCHES)
def test_the_evidence_and_the_repair_outlast_a_stop(batch, practice, tmp_path):  # noqa: F811
    with ExitStack() as stack:
        runners = {}
        for name, drill in VARIANTS.items():
            if name.startswith(BATCHES[batch]):
                runner = stack.enter_context(
                    closing(Runner(drill, tmp_path, Selection.from_environment()))
                )
                runner.build()
                runners[name] = runner
        take_down(practice.paths)
        use(practice)
        without_evidence = failing(runners, shows_evidence, 20)
        healed = [kind for kind, runner in runners.items() if is_solved(runner)]
        assert (without_evidence, healed) == ([], [])
        for runner in runners.values():
            runner.repair()
        assert failing(runners, is_solved, 60) == []
        for runner in runners.values():
            runner.relapses.watch([])  # as Check does
        take_down(practice.paths)
        use(practice)
        assert failing(runners, is_solved, 30) == []
