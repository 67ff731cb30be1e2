"""An incident refuses a repair that only looks like one, says why, and accepts other right ones."""

import contextlib
import re

import pytest

from labkit.base.kubeapi.programs import installed_programs
from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.model import App
from labkit.practice.drills.runner import Runner
from tests.support.kustomize import need_kustomize_for

from .lazy_repairs import Damage, Lazy, docker, kube, troubleshooting
from .test_drills import in_lab, lab  # noqa: F401  # fixtures
from .test_incidents import VARIANTS, own_control_plane

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.slow]

CASES = [
    pytest.param(case, id=case.id) for case in (*docker.CASES, *kube.CASES, *troubleshooting.CASES)
]
SETTLE_S = 60


def perform(step, runner):
    for name, text in step.files.items():
        path = runner.directory / runner.fill(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(runner.fill(text))
    for name, texts in step.edits.items():
        path = runner.directory / runner.fill(name)
        old, new = map(runner.fill, texts)
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))
    runner.run(step.script)
    if step.then_reference:
        runner.repair()


def message_of(verdict):
    return f"{verdict.expected}: {verdict.found}"


def assert_is_refused(attempt, runner):
    drill, world = runner.drill, runner.world
    if attempt.passed_before:
        earlier = [goal for goal in drill.requirements if not goal.added_after]
        checklist = drill.evaluate(world, earlier, SETTLE_S)
        assert checklist.outcome == "met", checklist.text
    verdict = None

    def gives_the_reason():
        nonlocal verdict
        [verdict] = judge_drill(world, drill)
        return not verdict.passed and runner.fill(attempt.reason) in message_of(verdict)

    assert wait_until(gives_the_reason, SETTLE_S / 3, every_s=0.5), verdict
    print("refused:", message_of(verdict))
    answer = re.escape(evidence_of(drill).answer)
    assert not re.search(rf"(?:(?<!\w)|(?=/)){answer}(?!\w)", message_of(verdict))


def assert_names_the_loss(attempt, runner):
    drill = runner.drill
    sentence = drill.scene.loss(App(runner.world, drill.scene, drill.values))
    print("loss:", sentence)
    assert runner.fill(attempt.lost) in sentence
    assert bool(sentence) == bool(attempt.lost)


def assert_is_accepted(runner):
    wait_until(lambda: runner.drill.is_solved(runner.world), SETTLE_S, every_s=0.5)
    [verdict] = judge_drill(runner.world, runner.drill)
    assert verdict.passed, message_of(verdict)


@pytest.mark.release
@pytest.mark.timeout(500)
@pytest.mark.parametrize("case", CASES)
def test_only_a_real_repair_earns_the_mark(case, tmp_path):
    drill = VARIANTS[case.variant]
    need_kustomize_for(drill)
    if "upstream-kubernetes" in drill.needs and not installed_programs():
        pytest.skip("needs the upstream Kubernetes programs")
    with (
        contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner,
        own_control_plane(runner),
    ):
        runner.ensure_unused()
        try:
            runner.build()
            for number, step in enumerate(case.steps, 1):
                print(f"step {number} of {len(case.steps)}")
                perform(step, runner)
                if isinstance(step, Lazy):
                    assert_is_refused(step, runner)
                elif isinstance(step, Damage):
                    assert_names_the_loss(step, runner)
                else:
                    assert_is_accepted(runner)
        finally:
            runner.remove()
