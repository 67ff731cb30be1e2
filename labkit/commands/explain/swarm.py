"""The examination of a Swarm service, and of the lab's nodes."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from labkit.base.types import Json
from labkit.commands.advice.swarm import explain_task
from labkit.commands.explain.context import Context
from labkit.diagnosis.docker_facts import Engines, Service, docker_command
from labkit.diagnosis.docker_ports import reach_tasks
from labkit.diagnosis.findings import Finding, Section, ago, note, quoted, unix_time
from labkit.diagnosis.model import BROWSER, Destination, Diagnosis, listed

MACHINES = "machines/"
_TASKS_MAX, _LOOP_S = 3, 30


def examine_machines(context: Context) -> Section:
    """Return the section on nodes that do not run, faulty links and a swarm without a leader."""
    engines = context.facts.engines
    section, rows = Section("the nodes"), engines.nodes.rows
    has_swarm = any(row["is_manager"] for row in rows.values())
    command = f"{engines.manager} node ls" if has_swarm else "kubectl get nodes"
    for name, row in rows.items():
        if row["status"] != "running":
            section.findings.append(Finding(f"node {name} is {row['status']}", command))
        elif row["is_manager"] and context.facts.is_locked(name):
            text = (
                f"manager {name} is locked, and takes no part in the swarm until "
                f"`{docker_command(name)} swarm unlock` gives it the unlock key"
            )
            section.findings.append(Finding(text, f"{docker_command(name)} info"))
    for is_cut, fault in ((True, "a partition cuts"), (False, "loss or delay was injected into")):
        links = [link for link in engines.nodes.links if bool(link["cut"]) == is_cut]
        if pairs := [" – ".join(sorted((link["from"], link["to"]))) for link in links]:
            section.findings.append(Finding(f"{fault} the links {listed(pairs)}", command))
    if has_swarm and engines.is_swarm_unseen:
        text = "no manager has listed the services; that needs a majority of them, the quorum"
        section.findings.append(Finding(text, command, bool(section.findings)))
    elif has_swarm:
        for node in context.engine(engines.manager_node).get("/nodes"):
            states = {node["Status"]["State"], node["Spec"]["Availability"]} - {"ready", "active"}
            if states:
                name = node["Description"]["Hostname"]
                text = f"the swarm gives {name} no new tasks: {listed(sorted(states))}"
                section.findings.append(note(text, command))
    return section


def examine_service(context: Context, service: Service) -> Section:
    """Return a service's section. It needs the containers of a failed task and of some that run."""
    engines, spec = context.facts.engines, service.details["Spec"]
    section = Section(f"service {service.name}", needs=[MACHINES], aspects=["tasks", "updates"])
    command = f"{engines.manager} service ps --no-trunc {service.name}"
    inspect = f"{engines.manager} service inspect --pretty {service.name}"
    current = [task for task in service.tasks if task["DesiredState"] in ("running", "ready")]
    running = [task for task in current if task["Status"]["State"] == "running"]
    desired = spec["Mode"].get("Replicated", {}).get("Replicas", len(current))
    is_job = any(mode.endswith("Job") for mode in spec["Mode"])
    update = service.details.get("UpdateStatus") or {}
    is_stalled = update.get("State", "completed") not in ("completed", "updating")
    tasks = running[:_TASKS_MAX]
    failed = _last_failure(service, is_job=is_job, of_any_spec=is_stalled)
    recent = _recent_failures(service)
    # One failure in a slot is an accident that Swarm has repaired; a second is a loop.
    slots = [task.get("Slot") or task.get("NodeID") for task in recent]
    is_looping = len(set(slots)) < len(slots)
    if failed and (len(running) < desired or is_looping or is_stalled or is_job):
        tasks = [failed, *tasks]
        error = failed["Status"].get("Err", "")
        state = failed["Status"]["State"]
        text = f"a task of {service.name} {'has' if state == 'failed' else 'is'} {state}"
        text += f" with {quoted(error)}" if error else ""
        if "non-zero exit" not in error or "unhealthy" in error:  # else its container tells why
            cause = explain_task(failed, service.name, context.engine(engines.manager_node))
            text += f": {cause}" if cause else ""
        if "constraints" in error:
            text += f". Its constraints: {listed(failed['Spec']['Placement']['Constraints'])}"
        policy = spec["TaskTemplate"].get("RestartPolicy", {}).get("Condition", "any")
        if error or policy == "any":
            section.findings.append(Finding(text, command))
    elif recent and running:
        status = recent[0]["Status"]
        text = f"a task of {service.name} ended {ago(unix_time(status['Timestamp']))}"
        text += f" with {quoted(status['Err'])}" if status.get("Err") else ""
        section.findings.append(note(f"{text}, and Swarm has replaced it", command))
    if is_stalled:
        text = f"the last update of {service.name} is not in effect on all its tasks"
        text += f": {quoted(update.get('Message') or update['State'])}"
        section.findings.append(Finding(text, inspect, "paused" in update["State"]))
    if not is_job and (len(running) < desired or not desired):
        text = f"{service.name} runs {len(running)} of {desired} tasks"
        section.findings.append(note(text, command))
    section.findings += _ports(engines, service) if running else ()
    section.findings += _local_volumes(service, running, command)
    identifiers = {task["ID"] for task in tasks if "unhealthy" not in task["Status"].get("Err", "")}
    identifiers.update(task["ID"] for task in current if task["Status"]["State"] == "starting")
    for container in engines.containers:
        if (
            container.label("com.docker.swarm.task.id") in identifiers
            and container.state != "created"
        ):
            section.needs.append(container.key)
    return section


def _recent_failures(service: Service) -> list[Json]:
    """Return the tasks of the current specification that have just ended by themselves."""
    failures = []
    for task in service.tasks:
        status = task["Status"]
        has_ended = status.get("Err") or status["State"] == "complete"
        is_recent = time.time() - unix_time(status["Timestamp"]) < _LOOP_S
        if has_ended and is_recent and task["Spec"] == service.tasks[0]["Spec"]:
            failures.append(task)
    return failures


def _last_failure(service: Service, *, is_job: bool, of_any_spec: bool) -> Json | None:
    for task in service.tasks:
        status = task["Status"]
        if is_job and status["State"] == "complete":
            return None
        is_relevant = of_any_spec or task["Spec"] == service.tasks[0]["Spec"]
        if is_relevant and (status.get("Err") or status["State"] == "complete"):
            return task
    return None


def _ports(engines: Engines, service: Service) -> Iterator[Finding]:
    failures = []
    for port in service.ports:
        to = Destination(service.name, port["TargetPort"], port["Protocol"])
        path = Diagnosis(BROWSER, to)
        lead = f"the published port {port.get('PublishedPort')} leads to port {to.port}, and "
        if port.get("PublishMode") != "host":
            reach_tasks(path, engines, "", service, "", to, lead)
            failures.append(path.failure)
    for hop in filter(None, failures):
        if hop.name != "node":  # the nodes have their own section
            yield Finding(hop.finding, hop.command, all(failures))


def _local_volumes(service: Service, running: Sequence[Json], command: str) -> Iterator[Finding]:
    nodes = sorted({task["NodeName"] for task in service.tasks} - {""})
    for mount in service.details["Spec"]["TaskTemplate"]["ContainerSpec"].get("Mounts") or ():
        options = mount.get("VolumeOptions", {}).get("DriverConfig", {}).get("Options")
        if running and nodes[1:] and mount.get("Type") == "volume" and not options:
            yield note(
                f"{service.name} has had tasks on {listed(nodes)}, and each node has its own "
                f"volume for {mount['Target']}: data is not shared, and does not follow a task",
                command,
            )
