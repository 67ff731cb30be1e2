"""An incident on Kubernetes can be taken up again: after a stop of the lab, and after damage."""

import tomllib
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from labkit.base.kubeapi.programs import installed_programs
from labkit.base.polling import wait_until
from labkit.client.lesson_labs import use
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.model import App
from labkit.practice.drills.runner import Runner
from tests.lab.client.test_lesson_labs import own  # noqa: F401  # a fixture
from tests.support.kustomize import need_kustomize_for

from .test_drills_across_a_stop import practice  # noqa: F401  # a fixture
from .test_incidents import VARIANTS

pytestmark = [pytest.mark.namespaces, pytest.mark.id_range, pytest.mark.slow]

SETTLE_S = 90
IN_LOGS_OR_EVENTS = {
    "pods": ["pod-shared-volume", "pod-liveness-port", "release-failed-job", "release-stuck"],
    "requests": ["service-selector", "storage-secret-encoding", "release-mount-path"],
    "events": ["scheduling-limit-range", "access-admission", "start-volume", "start-memory"],
    "votes": ["election-two-queues", "election-old-password"],
    "upstream": ["control-plane-webhook"],
    "static-pod": ["control-plane-program"],
}
"""Variants whose evidence or diagnosis is in something that a stop may remove, by shared stop."""

MANIFESTS = "labkit host --node kube-1 sed -i.bak {} /etc/kubernetes/manifests/{}.yaml"
FALSE_STARTS = tomllib.loads(
    (Path(__file__).parents[3] / "course/exercises/false_starts/kube.toml").read_text()
)
OUTSIDE = {
    "storage-unknown-class": "kubectl create -f - <<EOF\napiVersion: storage.k8s.io/v1\n"
    "kind: StorageClass\nmetadata: {name: <storage_class>}\nprovisioner: labkit.io/folder\nEOF",
    "start-node-label": "kubectl taint nodes --all <app>.test/pool=<pool>:NoSchedule",
    "control-plane-webhook": MANIFESTS.format("s/enable-admission/no-admission/", "kube-apiserver"),
    **{
        FALSE_STARTS[name]["variant"]: FALSE_STARTS[name]["script"]
        for name in ("connection", "ready-pods", "access", "scheduling", "control-plane")
    },
}
"""Attempts that leave something behind outside the incident's namespaces."""


def build(stack, variant, parent):
    drill = VARIANTS[variant]
    need_kustomize_for(drill)
    if "upstream-kubernetes" in drill.needs and not installed_programs():
        pytest.skip("needs the upstream Kubernetes programs")
    runner = stack.enter_context(closing(Runner(drill, parent, Selection.from_environment())))
    runner.ensure_unused()
    runner.build()
    return runner


def shows_evidence(runner):
    evidence = evidence_of(runner.drill)
    return evidence.answer in runner.run(evidence.command, check=False)


def shows_cause(runner):
    return bool(runner.diagnose(runner.drill.faults[0]))


def is_solved(runner):
    return runner.drill.is_solved(runner.world)


def without(predicate, runners):
    """Return the variants for which a predicate does not come to hold."""
    pending = list(runners)

    def holds_for_all():
        pending[:] = [runner for runner in pending if not predicate(runner)]
        return not pending

    wait_until(holds_for_all, SETTLE_S / 2, every_s=1.0)
    return [runner.drill.names[0] for runner in pending]


@pytest.mark.timeout(600)
@pytest.mark.parametrize("group", IN_LOGS_OR_EVENTS)
def test_the_evidence_and_the_repair_outlast_a_stop(group, practice, tmp_path):  # noqa: F811
    with ExitStack() as stack:
        runners = [build(stack, variant, tmp_path) for variant in IN_LOGS_OR_EVENTS[group]]
        take_down(practice.paths)
        use(practice)
        assert (without(shows_evidence, runners), without(shows_cause, runners)) == ([], [])
        assert not any(map(is_solved, runners))
        for runner in runners:
            runner.repair()
        assert without(is_solved, runners) == []
        take_down(practice.paths)
        use(practice)
        assert without(is_solved, runners) == []


@pytest.mark.timeout(600)
@pytest.mark.parametrize("variant", OUTSIDE)
def test_a_new_start_undoes_damage_outside_the_namespace(variant, practice, tmp_path):  # noqa: F811
    with ExitStack() as stack:
        runner = build(stack, variant, tmp_path)
        drill = runner.drill
        assert drill.scene.loss(App(runner.world, drill.scene, drill.values)) == ""
        runner.run(OUTSIDE[variant])
        assert runner.remove() == []
        runner.ensure_unused()
        runner.build()
        assert without(shows_evidence, [runner]) == []
        runner.repair()
        assert without(is_solved, [runner]) == []
