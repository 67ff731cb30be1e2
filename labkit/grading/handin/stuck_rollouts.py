"""Check's remark on a Deployment whose rollout is unfinished, so that older Pods still run.

A check that reads those Pods reports settings which the student has already corrected.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.client.diagnosis.kube_facts import cluster_of
from labkit.client.diagnosis.kube_waits import condition_message, old_replicas, stuck_workload
from labkit.lessons.checks.card import Remark
from labkit.lessons.checks.report import Report
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from labkit.records.help_policy import HelpPolicy


def with_stuck_rollouts(report: Report, world: World, policy: HelpPolicy) -> Report:
    """Add a remark for each unfinished rollout in a namespace that an unmet check has read."""
    namespaces = set()
    for result in report.leading:
        for read in result.reads if result.outcome == "unmet" else ():
            if read.startswith("namespace "):
                namespaces.add(read.removeprefix("namespace "))
    remarks = []
    with suppress(Missing, LabkitError):  # the checks have reported a cluster that is gone
        for namespace in sorted(namespaces):
            for deployment in world.objects("deployments.apps", namespace):
                is_incident = policy.is_practised(namespace, deployment["metadata"]["name"])
                if not is_incident and (remark := describe_rollout(deployment)):
                    remarks.append(remark)
    return replace(report, rollouts=tuple(remarks))


def describe_rollout(deployment: JsonDict) -> Remark | None:
    """Return a remark with the controller's own reason, or None if no older Pod is left."""
    deployment = {"kind": "Deployment", **deployment}  # the items of a list lack their kind
    if old_replicas(deployment) <= 0:
        return None
    metadata = deployment["metadata"]
    findings = stuck_workload(cluster_of([]), deployment)
    reasons = [finding.text for finding in findings if finding.is_fault]
    if deadline := condition_message(deployment, "Progressing", "False"):
        reasons.append(deadline)
    command = f"%kubectl -n {metadata['namespace']} describe deployment {metadata['name']}"
    return Remark(
        f"The rollout of {metadata['name']} {'is stuck' if reasons else 'has not finished'}, so "
        f"Pods of an earlier template still run. See `{command}`.",
        "\n".join(reasons),
    )
