"""Whether every part of an application runs: each container, Pod and Job is a member.

A member may crash until its database is up. So a crash counts only if that run began after
everything else was ready, or if the member keeps crashing.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Literal, NamedTuple

from labkit.base.dockerapi.task_states import FAILED_STATES, state_of
from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.pod_containers import containers_of
from labkit.base.kubeapi.pods import available_at, has_ended, phase
from labkit.base.types import JsonDict
from labkit.client.diagnosis.findings import unix_time
from labkit.lessons.checks.state.engine_view import Container

State = Literal["done", "running", "starting", "crashed", "failed"]
"""A member that has `crashed` will be tried again, and one that has `failed` will not."""
_STEADY_S, _STEADY_AGAIN_S = 2.0, 6.0
"""How long a member must have run, and one that has crashed before."""
_MARGIN_S = 3.0
_CRASHES_MAX = 4
_HOPELESS = re.compile("ImagePull|ErrImage|ConfigError|Invalid")
"""The reasons of a waiting container that only a change of the project can start."""


class Member(NamedTuple):
    """A part of an application."""

    name: str
    state: State
    since: float = 0.0
    """When it became ready or ended, or else when the run that has crashed began."""
    crashes: int = 0


def unsettled(members: Sequence[Member], now: float) -> list[Member]:
    """Return the members that have neither completed nor run for long enough."""

    def is_steady(member: Member) -> bool:
        needed_s = _STEADY_AGAIN_S if member.crashes else _STEADY_S
        return member.state == "running" and now - member.since >= needed_s

    return [member for member in members if member.state != "done" and not is_steady(member)]


def broken(members: Sequence[Member]) -> list[Member]:
    """Return the members for which waiting will not help."""
    crashed = [member for member in members if member.state == "crashed"]
    ready_at = max((m.since for m in members if m.state in ("done", "running")), default=0.0)
    is_starting = any(member.state == "starting" for member in members)
    had_all = not is_starting and all(member.since > ready_at + _MARGIN_S for member in crashed)
    return [
        member
        for member in members
        if member.state == "failed"
        or (member.state == "crashed" and (had_all or member.crashes >= _CRASHES_MAX))
    ]


def member_of_container(container: Container) -> Member:
    """Return the state of a container that Docker itself restarts, if anyone does."""
    state = container.details["State"]
    if container.state == "created":
        return Member(container.name, "starting")
    if container.state == "exited" and not container.exit_code:
        return Member(container.name, "done", unix_time(state["FinishedAt"]))
    states: dict[str, State] = {"running": "running", "restarting": "crashed"}
    is_unhealthy = (state.get("Health") or {}).get("Status") == "unhealthy"
    name = "crashed" if is_unhealthy else states.get(container.state, "failed")
    # Docker retries within a fraction of a second at first, so its count says little.
    crashes = min(container.restart_count, 1)
    return Member(container.name, name, unix_time(container.started_at), crashes)


def member_of_task(service: str, tasks: Sequence[JsonDict]) -> Member:
    """Return the state of one slot of a Swarm service, from its tasks."""
    tasks = sorted(tasks, key=lambda task: unix_time(task["CreatedAt"]))
    failed = [task for task in tasks if state_of(task) in FAILED_STATES]
    status = tasks[-1]["Status"]
    if status["State"] in ("running", "complete"):
        state: State = "running" if status["State"] == "running" else "done"
        return Member(service, state, unix_time(status["Timestamp"]), len(failed))
    if failed:
        return Member(service, "crashed", unix_time(failed[-1]["CreatedAt"]), len(failed))
    return Member(service, "starting")


def member_of_pod(pod: JsonDict) -> Member:
    """Return the state of a Pod that no Job owns."""
    name, containers = f"pod/{pod['metadata']['name']}", containers_of(pod)
    crashes = max((container.restarts for container in containers), default=0)
    if has_ended(pod):
        return Member(name, "done" if phase(pod) == "Succeeded" else "failed")
    if (ready_since := available_at(pod, 0)) is not None:
        return Member(name, "running", ready_since, crashes)
    for container in containers:
        if _HOPELESS.search(container.waiting_reason):
            return Member(name, "failed")
        is_backing_off = container.waiting_reason == "CrashLoopBackOff"
        last = container.last_termination if is_backing_off else container.termination
        if last.get("startedAt") and not container.is_ready:
            return Member(name, "crashed", unix_time(last["startedAt"]), crashes + 1)
    return Member(name, "starting")


def member_of_job(job: JsonDict, pods: Sequence[JsonDict]) -> Member:
    """Return the state of a Job, given its Pods."""
    name = f"job/{job['metadata']['name']}"
    for condition in conditions_of(job.get("status") or {}):
        if condition["status"] == "True" and condition["type"] in ("Complete", "Failed"):
            state: State = "done" if condition["type"] == "Complete" else "failed"
            return Member(name, state, unix_time(condition["lastTransitionTime"]))
    if job["spec"].get("suspend"):
        return Member(name, "done")
    if not pods:
        return Member(name, "starting")
    newest = max(pods, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
    if phase(newest) == "Failed":
        return Member(
            name, "crashed", unix_time(newest["metadata"]["creationTimestamp"]), len(pods)
        )
    member = member_of_pod(newest)
    is_in_trouble = member.state in ("crashed", "failed")
    return member._replace(name=name) if is_in_trouble else Member(name, "starting")
