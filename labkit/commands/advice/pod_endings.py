"""Why a Pod's container ended, from its status, the Pod's events and its log."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from shlex import join

from labkit.base.types import Json
from labkit.client.diagnosis.findings import quoted
from labkit.commands.advice.endings import describe_code
from labkit.commands.advice.processes import Process, explain_failure

Read = Callable[[str], str]
"""A function that returns the body of a GET request to the API server."""

_RECENT_S = 120
_STOPPED = (0, 137, 143)


def explain_millibytes(quantity: str) -> str | None:
    """Explain an amount of memory that is written as for Docker."""
    if not re.fullmatch(r"\d+m", quantity):
        return None
    return f"in Kubernetes, m means thousandths, here of a byte: write `{quantity[:-1]}Mi`"


def _ended_containers(pod: Json) -> Iterator[tuple[Json, Json, bool]]:
    """Yield each container's spec and last termination, and whether it runs again."""
    for kind in ("initContainer", "container"):
        specs = {spec["name"]: spec for spec in pod["spec"].get(f"{kind}s") or ()}
        for status in (pod.get("status") or {}).get(f"{kind}Statuses") or ():
            state = status.get("state", {})
            ended = state.get("terminated") or status.get("lastState", {}).get("terminated")
            if ended and ("running" not in state or _is_recent(ended)):
                yield specs[status["name"]], ended, "running" in state


def _is_recent(ended: Json) -> bool:
    if not ended.get("finishedAt"):
        return False
    age = datetime.now(UTC) - datetime.fromisoformat(ended["finishedAt"])
    return age.total_seconds() < _RECENT_S


def _memory_cause(pod: Json, container: Json) -> str:
    """Return the limit for which a process of a pod's container is killed, as a predicate."""
    for owner, whose in ((container, ""), (pod["spec"], "the Pod’s ")):
        if limit := ((owner.get("resources") or {}).get("limits") or {}).get("memory"):
            return f"exceeded {whose}`resources.limits.memory` ({limit})"
    return "was running when the lab or the machine ran out of memory"


def explain_kill(pod: Json, read: Read) -> str | None:
    """Return why the kernel or the kubelet ended a container, which its log cannot show."""
    name = pod["metadata"]["name"]
    for spec, ended, _ in _ended_containers(pod):
        limit = ((spec.get("resources") or {}).get("limits") or {}).get("memory", "")
        if advice := explain_millibytes(limit):
            return f"the memory limit of {name} is {limit}; {advice}"
        if ended.get("reason") == "OOMKilled":
            return (
                f"{spec['name']} {_memory_cause(pod, spec)}, and was killed: "
                f"`kubectl describe pod {name}` shows OOMKilled"
            )
        if kill := _kubelet_kill(pod, spec, ended, read):
            return f"{kill}: `kubectl describe pod {name}` shows the events"
    return None


def _kubelet_kill(pod: Json, spec: Json, ended: Json, read: Read) -> str | None:
    if {"livenessProbe", "startupProbe", "lifecycle"}.isdisjoint(spec):
        return None
    metadata = pod["metadata"]
    selector = f"fieldSelector=involvedObject.uid%3D{metadata['uid']}"
    events = json.loads(read(f"/api/v1/namespaces/{metadata['namespace']}/events?{selector}"))
    messages, verb = "", "has probably killed"
    for event in sorted(events["items"], key=lambda event: event.get("lastTimestamp") or ""):
        is_own = event["involvedObject"].get("fieldPath", "").endswith(f"{{{spec['name']}}}")
        is_current = (event.get("lastTimestamp") or "") >= (ended.get("startedAt") or "")
        # The kubelet throttles repeated events, so the last kill may have none of its own.
        if is_own and (is_current or ended["exitCode"] in _STOPPED):
            messages += f"{event['message']}\n"
            if is_current and event.get("reason") in ("Killing", "FailedPostStartHook"):
                verb = "has killed"
    lead = f"the kubelet {verb} {spec['name']} because"
    if probes := re.findall(r"failed (liveness|startup) probe", messages):
        failures = re.findall(rf"(?i){probes[-1]} probe failed: *(\S.*)", messages)
        detail = f" with {quoted(failures[-1])}" if failures else ""
        return f"{lead} its {probes[-1]} probe failed{detail}"
    return f"{lead} its postStart hook failed" if "FailedPostStartHook" in messages else None


def explain_crash(pod: Json, read: Read) -> str | None:
    """Return the log that shows why a container is down, or what is known if it has none."""
    name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
    for spec, ended, is_running in _ended_containers(pod):
        is_init = spec not in pod["spec"]["containers"]
        must_run = not is_init and pod["spec"].get("restartPolicy") == "Always"
        if is_running or not (ended["exitCode"] or must_run):
            continue
        argv = [*spec.get("command", ()), *spec.get("args", ())]
        if ended.get("reason") == "StartError":
            process = Process(argv, ended.get("message", ""), "a container’s `command` or `args`")
            cause = explain_failure(process) or f"`kubectl describe pod {name}` gives the reason"
            return f"{name} could not start, so it has no log: {cause}"
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/log?container={spec['name']}"
        if read(f"{path}&tailLines=40&limitBytes=4096").strip():
            option = "" if spec == pod["spec"]["containers"][0] else f" -c {spec['name']}"
            author = "init container" if is_init else "program"
            return f"`kubectl logs {name}{option}`: the {author}'s output before it exited"
        command = f"`{join(argv)[:200]}`" if argv else "its image’s"
        advice = (
            f"{spec['name']} of {name} exited with {describe_code(ended['exitCode'])} and printed "
            f"nothing; its command was {command}"
        )
        return (
            advice if ended["exitCode"] else f"{advice}, and this Pod needs one that keeps running"
        )
    return None
