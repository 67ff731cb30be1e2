"""The evaluation of a Job's podFailurePolicy and successPolicy."""

from __future__ import annotations

from typing import NamedTuple

from labkit.base.kubeapi.conditions import condition
from labkit.base.types import Json
from labkit.cluster.kube.index_set import IndexSet


class FailureAction(NamedTuple):
    """What a failed pod means for its Job: Count, Ignore, FailIndex or FailJob, and why."""

    action: str
    message: str = ""


def failure_action(job_spec: Json, pod: Json) -> FailureAction:
    """Return the action of the first podFailurePolicy rule that matches a failed pod."""
    status = pod.get("status") or {}
    name = f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
    for index, rule in enumerate((job_spec.get("podFailurePolicy") or {}).get("rules") or ()):
        matching = f"matching {rule.get('action')} rule at index {index}"
        if match := _matching_exit(rule.get("onExitCodes") or {}, status):
            cause = f"Container {match[0]} for pod {name} failed with exit code {match[1]}"
            return FailureAction(rule.get("action", "Count"), f"{cause} {matching}")
        for pattern in rule.get("onPodConditions") or ():
            current = condition(status, pattern.get("type", "")) or {}
            if current.get("status") == pattern.get("status", "True"):
                cause = f"Pod {name} has condition {pattern['type']}"
                return FailureAction(rule.get("action", "Count"), f"{cause} {matching}")
    return FailureAction("Count")


def _matching_exit(requirement: Json, status: Json) -> tuple[str, int] | None:
    """Return the first container whose non-zero exit code meets the requirement, with that code."""
    for field in ("containerStatuses", "initContainerStatuses") if requirement else ():
        for container in status.get(field) or ():
            code = ((container.get("state") or {}).get("terminated") or {}).get("exitCode")
            is_listed = code in (requirement.get("values") or ())
            if (
                code
                and requirement.get("containerName") in (None, container["name"])
                and is_listed == (requirement.get("operator") == "In")
            ):
                return container["name"], code
    return None


def success_message(job_spec: Json, completed: IndexSet) -> str:
    """Return the message for the first successPolicy rule that the indexes meet, or ""."""
    for index, rule in enumerate((job_spec.get("successPolicy") or {}).get("rules") or ()):
        required = IndexSet.parse(rule.get("succeededIndexes"))
        count = completed.count_common(required) if required else len(completed)
        if count and count >= (rule.get("succeededCount") or len(required)):
            return f"Matched rules at index {index}"
    return ""
