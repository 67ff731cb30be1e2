"""Pods fail as they did on the nodes of a real cluster."""

import shutil

import pytest

from tests.support.differential import recording
from tests.support.differential.nodes.agreement import RECORDED, differences, unexplained
from tests.support.differential.nodes.runner import IMAGE, play_all, read_cases

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]

SAMPLE = ("read-only-root", "post-start-fails", "readiness-without-curl", "claim-fs-group")


@pytest.fixture(scope="module")
def kubeconfig(lab):
    lab.ok("pull", "-q", IMAGE)
    status, answer = lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)
    assert status == 200, answer
    return lab.paths.kubeconfig


def replay(kubeconfig, cases):
    """Return the differences that occur twice. A busy node can merge two quick statuses."""
    for _ in range(2):
        lines = unexplained(differences(recording.read(RECORDED), play_all(kubeconfig, cases)))
        cases = {name: cases[name] for name in {line.partition(":")[0] for line in lines}}
        if not cases:
            break
    return lines


def test_a_crash_a_hook_a_probe_and_a_claim_agree_with_the_recording(kubeconfig):
    cases = read_cases()
    assert replay(kubeconfig, {name: cases[name] for name in SAMPLE}) == []


@pytest.mark.slow
@pytest.mark.alone
@pytest.mark.timeout(1200)
def test_every_difference_from_the_recording_has_a_reason(kubeconfig):
    cases = {name: case for name, case in read_cases().items() if name not in SAMPLE}
    assert replay(kubeconfig, cases) == []
