"""Each variant of an incident in a real lab: it shows, keeps its secret, and can be repaired."""

import contextlib
import re

import pytest

from labkit.base.kubeapi.programs import installed_programs
from labkit.base.polling import wait_until
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.variants import Offer
from tests.support.kustomize import need_kustomize_for

from .drill_advice import assert_advice_agrees
from .test_drills import in_lab, lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.slow]


def drill_with(incident, variant):
    offer = Offer(incident, tuple(incident.variants))
    return offer.drill(offer.seed_of(variant))


# Those that only an earlier edition lists are still graded.
VARIANTS = {
    name: drill_with(incident, name)
    for incident in INCIDENTS.values()
    for name in incident.variants
}


@contextlib.contextmanager
def own_control_plane(runner):
    """A cluster outlives its drill, and cannot change its kind of control plane."""

    def delete_cluster():  # a drill's own commands may not do that
        if "upstream-kubernetes" in runner.drill.needs:
            with contextlib.closing(
                LabClient(Selection.from_environment(), timeout_s=None)
            ) as client:
                if client.json("GET", "/v1/kube")["state"] != "absent":
                    client.json("DELETE", "/v1/kube")

    delete_cluster()
    try:
        yield
    finally:
        delete_cluster()


@pytest.mark.release
@pytest.mark.online  # test_incident_levels.py and test_lazy_repairs.py use the stand-ins
@pytest.mark.timeout(400)
@pytest.mark.parametrize("name", VARIANTS)
def test_a_variant_shows_its_evidence_and_is_repaired(name, tmp_path):
    """This is also how `drill --like` builds it: without the exercise's other cells."""
    drill = VARIANTS[name]
    need_kustomize_for(drill)
    if "upstream-kubernetes" in drill.needs and not installed_programs():
        pytest.skip("needs the upstream Kubernetes programs")
    evidence = evidence_of(drill)
    answer = re.compile(rf"(?:(?<!\w)|(?=/)){re.escape(evidence.answer)}(?!\w)")
    with (
        contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner,
        own_control_plane(runner),
    ):
        runner.ensure_unused()
        try:
            runner.build()
            [verdict] = judge_drill(runner.world, drill)
            assert not verdict.passed
            assert not answer.search(f"{verdict.expected} {verdict.found} {runner.observation}")
            assert runner.diagnose(drill.faults[0])
            assert answer.search(runner.run(evidence.command, check=False))
            assert_advice_agrees(runner)
            runner.repair()
            wait_until(lambda: drill.is_solved(runner.world), 60, every_s=0.5)
            [verdict] = judge_drill(runner.world, drill)
            assert verdict.passed, verdict
        finally:
            runner.remove()
