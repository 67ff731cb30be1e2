# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""The examination of a Swarm service, and of the lab's nodes."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence

from labkit.base.dockerapi.task_states import (
    ENDED_STATES,
    is_unschedulable,
    slot_of,
    state_of,
)
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container, Engines, Service, docker_command
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.docker_ports import reach_tasks
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    Severity,
    Subject,
    quoted,
    unix_time,
)
from labkit.client.diagnosis.health import (
    Difference,
    completed_tasks,
    current_tasks,
    is_job,
    latest_tasks,
    restart_policy,
    service_differences,
    swarm_differences,
    wanted_replicas,
)
from labkit.client.diagnosis.health_checks import describe_check
from labkit.client.diagnosis.model import BROWSER, Destination, Diagnosis, listed
from labkit.client.diagnosis.patterns import first_match
from labkit.client.diagnosis.processes import Process, explain_failure
from labkit.commands.explain.containers import failure_findings
from labkit.commands.explain.context import Context
from labkit.commands.explain.observation import Observation

MACHINES = "machines/"
NODES = Subject("nodes", "the nodes")
_TASKS_MAX, _LOOP_S = 3, 30
_TASK_ID = "com.docker.swarm.task.id"
_TASK_ERRORS = (
    (r"scheduling constraints not satisfied", "no available node meets its constraints: `%docker node update --label-add KEY=VALUE NODE` adds a label, and `service update --constraint-rm` drops a constraint"),
    (r"insufficient resources", "it reserves more CPU or memory than any node has left: lower the reservation"),
    (r"host-mode port already in use", "a port in host mode allows one task on each node: use fewer replicas, or the routing mesh"),
    (r"max replicas per node", "it has more replicas than its limit for each node allows"),
    (r"no suitable node \(\d+ nodes? not available", "every node is drained, paused or down: `%docker node update --availability active NODE`"),
    (r"(?:No such image:|cannot pull|pull access denied for) ([^\s,]*[^\s,:])", "its node neither has nor can pull {0}. Each node has its own images: check the name, and push an image of yours to a registry"),
    (r"bind source path does not exist: (\S+)", "a bind mount’s source must exist on the task’s node, and {0} does not"),
)  # fmt: skip


def examine_machines(context: Context) -> Section:
    """Return the section on nodes that do not run or get no tasks, and on faulty links."""
    engines = context.facts.engines
    section, rows = Section("the nodes"), engines.nodes.rows
    has_swarm = any(row["is_manager"] for row in rows.values())
    command = f"{engines.manager} node ls" if has_swarm else "kubectl get nodes"
    for name, row in rows.items():
        if row["status"] != "running":
            text = f"node {name} is {row['status']}"
            section.findings.append(
                Subject("node", name).fault(DockerKind.NODE_DOWN, text, command)
            )
        elif row["is_manager"] and context.facts.is_locked(name):
            finding = Subject("node", name).fault(
                DockerKind.LOCKED_MANAGER,
                f"manager {name} is locked, and takes no part in the swarm until it gets the unlock key",
                f"{docker_command(name)} info",
                next_command=f"{docker_command(name)} swarm unlock",
            )
            section.findings.append(finding)
    if has_swarm and engines.is_swarm_unseen:
        section.findings += _departed_managers(context)
    for is_cut, fault in ((True, "a partition cuts"), (False, "loss or delay was injected into")):
        links = [link for link in engines.nodes.links if bool(link["cut"]) == is_cut]
        if pairs := [" – ".join(sorted((link["from"], link["to"]))) for link in links]:
            text = f"{fault} the links {listed(pairs)}"
            section.findings.append(NODES.fault(DockerKind.FAULTY_LINK, text, command))
    for node in swarm_nodes(context):
        name = node.get("Description", {}).get("Hostname", node["ID"])
        if node["Spec"]["Availability"] != "active":
            text = f"the swarm gives {name} no new tasks: {node['Spec']['Availability']}"
            section.findings.append(
                Subject("node", name).note(DockerKind.NODE_UNAVAILABLE, text, command)
            )
    return section


def _departed_managers(context: Context) -> Iterator[Finding]:
    """Yield the nodes that are no managers any more, and that the quorum still counts."""
    engines = context.facts.engines
    rows, manager = engines.nodes.rows, engines.manager_node
    names = {row["address"]: name for name, row in rows.items()}
    addresses = context.facts.known_managers(manager)
    members = [names[address] for address in addresses if address in names]
    running = [name for name in members if rows[name]["status"] == "running"]
    departed = [name for name in running if not rows[name]["is_manager"]]
    departed = sorted(name for name in departed if not context.facts.is_locked(name))
    if not departed:
        return
    quorum = len(addresses) // 2 + 1
    text = (
        f"{listed(departed)} left the swarm, but {manager} still counts {len(addresses)} managers, "
        f"of which the quorum needs {quorum}"
    )
    if len(addresses) - len(departed) < quorum:
        text += (
            f". No node can join without a quorum: `{engines.manager} swarm init "
            f"--force-new-cluster` makes {manager} the only manager, and keeps the services"
        )
    yield NODES.fault(DockerKind.DEPARTED_MANAGER, text, f"{engines.manager} info")


def swarm_nodes(context: Context) -> list[Json]:
    """Return the members of the swarm, if a manager lists them."""
    engines = context.facts.engines
    return (
        [] if engines.is_swarm_unseen else list(context.engine(engines.manager_node).get("/nodes"))
    )


def compare_swarm(context: Context) -> Iterator[Difference]:
    """Yield the differences of the swarm's members and quorum, if there is a swarm."""
    engines = context.facts.engines
    if context.facts.has_swarm or not engines.is_swarm_unseen:
        yield from swarm_differences(engines, swarm_nodes(context))


def examine_service(context: Context, service: Service) -> Section:
    """Return a service's section. It needs the containers of a failed task and of some that run."""
    engines, spec = context.facts.engines, service.details["Spec"]
    section = Section(f"service {service.name}", needs=[MACHINES], aspects=["tasks", "updates"])
    command = f"{engines.manager} service ps --no-trunc {service.name}"
    current = current_tasks(service)
    running = [task for task in current if state_of(task) == "running"]
    tasks = running[:_TASKS_MAX]
    if failed := _failed_task(engines, service):
        tasks = [failed, *tasks]
        section.findings.append(_failure_finding(context, service, failed))
    if completed_tasks(service) and not is_job(service):
        text = (
            f"{service.name} runs {len(running)} of {wanted_replicas(service)} tasks: its command "
            "has ended without an error, and its restart condition, "
            f"{restart_policy(service)['Condition']}, starts no new task for that"
        )
        section.findings.append(service.subject.doubt(DockerKind.NO_TASKS, text, command))
    elif not (failed or current or is_job(service)):
        if "Global" in spec["Mode"]:
            text = f"{service.name} is global, and no active node meets its constraints"
            section.findings.append(service.subject.doubt(DockerKind.NO_TASKS, text, command))
        elif not spec["Mode"]["Replicated"].get("Replicas"):
            text = f"{service.name} is scaled to 0 replicas"
            section.findings.append(service.subject.note(DockerKind.NO_TASKS, text, command))
    section.findings += _ports(engines, service) if running else ()
    section.findings += _local_volumes(service, running, command)
    identifiers = {task["ID"] for task in tasks if "unhealthy" not in task["Status"].get("Err", "")}
    identifiers.update(task["ID"] for task in current if state_of(task) == "starting")
    for container in engines.containers:
        if container.label(_TASK_ID) in identifiers and container.state != "created":
            section.needs.append(container.key)
    return section


def task_failure(context: Context, name: str) -> Iterator[Finding]:
    """Yield the task that shows why a service lacks others, and then why its container exited."""
    engines = context.facts.engines
    for service in engines.services:
        task = _failed_task(engines, service) if service.name == name else None
        if task is None:
            continue
        yield _failure_finding(context, service, task)
        container = _container_of(engines, task)
        if container and _has_failed_itself(task):
            yield from failure_findings(Observation(context, container))


def _container_of(engines: Engines, task: Json) -> Container | None:
    return next((item for item in engines.containers if item.label(_TASK_ID) == task["ID"]), None)


def _has_failed_itself(task: Json) -> bool:
    """Return whether a task's program has exited with an error, so that its container tells why."""
    error = task["Status"].get("Err", "")
    return "non-zero exit" in error and "unhealthy" not in error


def _was_stopped_as_unhealthy(context: Context, task: Json, container: Container) -> bool:
    if "unhealthy" in task["Status"].get("Err", ""):
        return True
    # A server that exits with 0 on SIGTERM leaves a task that is complete, without an error.
    is_failing = (container.details["State"].get("Health") or {}).get("FailingStreak")
    return bool(state_of(task) == "complete" and is_failing and context.was_stopped(container))


def _task_cause(context: Context, task: Json) -> str | None:
    error, container = task["Status"].get("Err", ""), _container_of(context.facts.engines, task)
    if container and _was_stopped_as_unhealthy(context, task, container):
        may_quote = Observation(context, container).may_quote
        return (
            f"Swarm stopped it because {describe_check(container.details, with_output=may_quote)}"
        )
    if "unhealthy" in error:
        return "Swarm stopped it because its health check failed"
    if state_of(task) == "complete":
        return "its command ends without an error, but a service needs one that keeps running; for work that ends, use `--mode replicated-job`"
    if _has_failed_itself(task):
        return None
    return first_match(_TASK_ERRORS, error) or explain_failure(Process((), error))


def _failure_finding(context: Context, service: Service, task: Json) -> Finding:
    """Return what has happened to a task, why, and the settings that have acted."""
    spec, status = service.details["Spec"], task["Status"]
    error, state = status.get("Err", ""), status["State"]
    text = f"a task of {service.name} {'has' if state == 'failed' else 'is'} {state}"
    text += f" with {quoted(error)}" if error else ""
    if cause := _task_cause(context, task):
        text += f": {cause}"
    if "constraints" in error:
        text += f". Its constraints: {listed(task['Spec']['Placement']['Constraints'])}"
    if "unhealthy" in error:
        text += ". If the program is only slow to start, raise `--health-start-period`"
    is_updating = (service.details.get("UpdateStatus") or {}).get("State") == "updating"
    starts_first = is_updating and spec.get("UpdateConfig", {}).get("Order") == "start-first"
    if starts_first and re.search("host-mode port|max replicas|insufficient", error):
        text += (
            ". In the update order `start-first`, the old task keeps its place until the new one "
            "runs: use `stop-first`"
        )
    policy = restart_policy(service)
    if state != "pending" and task in latest_tasks(service):
        attempts = sum(slot_of(other) == slot_of(task) for other in service.tasks) - 1
        if policy.get("Condition") == "none":
            text += ". Its restart condition is none, so no task replaces it"
        elif 0 < policy.get("MaxAttempts", 0) <= attempts:
            text += f". Swarm has given up at `--restart-max-attempts {policy['MaxAttempts']}`"
    command = f"{context.facts.engines.manager} service ps --no-trunc {service.name}"
    return service.subject.fault(DockerKind.FAILED_TASK, text, command)


def _failed_task(engines: Engines, service: Service) -> Json | None:
    """Return the task that shows why a service differs from its specification, if one does."""
    if not any(service_differences(engines, service)):
        return None
    current = current_tasks(service)
    must_run = not is_job(service) and restart_policy(service).get("Condition", "any") == "any"
    update = service.details.get("UpdateStatus") or {}
    has_update_failed = update.get("State") in ("paused", "rollback_paused", "rollback_completed")
    slots: dict[object, list[Json]] = {}
    for task in service.tasks:
        slots.setdefault(slot_of(task), []).append(task)

    def has_failed(task: Json) -> bool:
        state = state_of(task)
        return state in ENDED_STATES and (state != "complete" or must_run)

    for task in service.tasks:
        history = slots[slot_of(task)]
        if is_unschedulable(task) and task["DesiredState"] not in ("shutdown", "remove"):
            return task
        if not has_failed(task):
            continue
        if has_update_failed:
            return task
        successors = history[: history.index(task)]
        if any(other["Spec"] != task["Spec"] or not _is_short_lived(other) for other in successors):
            continue
        is_replaced = any(
            other in current and other in service.running_tasks for other in successors
        )
        # One failure in a slot is an accident that Swarm has repaired; a second is a loop.
        is_looping = (
            sum(has_failed(other) and other["Spec"] == task["Spec"] for other in history) > 1
        )
        if is_looping or not is_replaced:
            return task
    return None


def _is_short_lived(task: Json) -> bool:
    """Return whether a replacement has yet to show that the failure before it is over."""
    state = state_of(task)
    age_s = time.time() - unix_time(task["Status"]["Timestamp"])
    return age_s < _LOOP_S if state == "running" else state not in ("complete", "shutdown")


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
            severity = Severity.FAULT if all(failures) else Severity.NOTE
            yield service.subject.finding(severity, DockerKind.DEAD_PORT, hop.finding, hop.command)


def _local_volumes(service: Service, running: Sequence[Json], command: str) -> Iterator[Finding]:
    nodes = sorted({task["NodeName"] for task in service.tasks} - {""})
    for mount in service.details["Spec"]["TaskTemplate"]["ContainerSpec"].get("Mounts") or ():
        options = mount.get("VolumeOptions", {}).get("DriverConfig", {}).get("Options")
        if running and nodes[1:] and mount.get("Type") == "volume" and not options:
            yield service.subject.note(
                DockerKind.LOCAL_VOLUME,
                f"{service.name} has had tasks on {listed(nodes)}, and each node has its own "
                f"volume for {mount['Target']}: data is not shared, and does not follow a task",
                command,
            )
