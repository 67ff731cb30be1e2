"""Health: the comparison of what is wanted with what runs, for Docker, Compose and Swarm.

The comparison knows no causes, and does not depend on the rules that do. An object is healthy
exactly if it has no difference. `kube_health` compares Kubernetes' objects in the same terms.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.base.dockerapi.task_states import (
    ENDED_STATES,
    is_desired,
    is_unschedulable,
    slot_of,
    state_of,
)
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import COMPOSE_SERVICE, Container, Engines, Service
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Finding, Severity, Subject, ago, quoted, unix_time
from labkit.client.diagnosis.model import listed

START_S = 60
"""How long an object may take to start or change, beyond the delays that its own settings allow."""
_PROBATION_MIN_S, _PROBATION_ONCE_S, _PROBATION_MAX_S = 10, 30, 600


class Difference(NamedTuple):
    """One way in which an object is not as it is wanted. `command` shows it on any system."""

    text: str
    command: str
    is_converging: bool = False
    """True while the object is starting or changing, so that waiting may end the difference."""
    is_effect: bool = False
    """True if it is worth showing beside its cause, as the number of replicas is."""

    def finding_on(self, subject: Subject) -> Finding:
        severity = Severity.UNSETTLED if self.is_converging else Severity.FAULT
        return subject.finding(severity, DockerKind.DIFFERENCE, self.text, self.command)


def is_recent(at_s: float, allowance_s: float = 0) -> bool:
    """Return whether something that began at this time may still be under way."""
    return time.time() - at_s < START_S + allowance_s


def is_on_probation(started_s: float, previous_run_s: float, restarts: int) -> bool:
    """Return whether a restarted program has yet to outlive its previous run by a clear margin.

    Until then, a crash loop looks like a recovery. A single restart is soon taken for an accident.
    """
    limit_s = _PROBATION_MAX_S if restarts > 1 else _PROBATION_ONCE_S
    probation_s = min(_PROBATION_MIN_S + 1.5 * previous_run_s, limit_s)
    return restarts > 0 and time.time() - started_s < probation_s


# -- containers and Compose ----------------------------------------------------------------------


def has_just_restarted(container: Container) -> bool:
    """Return whether a container's restart policy has started it again, and it is on probation."""
    restarts = container.details.get("RestartCount") or 0
    started_s = unix_time(container.details["State"]["StartedAt"])
    mean_run_s = (started_s - unix_time(container.details["Created"])) / max(restarts, 1)
    return is_on_probation(started_s, mean_run_s, restarts)


def container_differences(
    engines: Engines, container: Container, *, was_stopped: bool
) -> Iterator[Difference]:
    """Compare a container with this: it runs and passes its check, has finished, or was stopped."""
    state, name = container.details["State"], container.title
    inspect = f"{container.docker} inspect {container.name}"
    if container.state != "running":
        has_failed = bool(state["ExitCode"] or state.get("Error")) and not was_stopped
        if has_failed or container.state not in ("created", "exited"):
            is_leaving = container.state == "removing"
            yield Difference(
                f"{name} {container.condition}", f"{container.docker} ps -a", is_leaving
            )
        return
    if engines.has_lost_network(container):
        owner = engines.owner(container)
        other = "another container" if owner is container else owner.title
        text = (
            f"{name} has joined the network of {other}, which has stopped or restarted since. It "
            f"stays in the old network namespace until it is started again after {other}"
        )
        yield Difference(text, inspect, is_effect=True)
    health = state.get("Health") or {}
    if health.get("Status") == "starting":
        interval_s = ((container.config.get("Healthcheck") or {}).get("Interval") or 30e9) / 1e9
        text = f"{name} has not passed its health check yet, whose interval is {interval_s:g} s"
        yield Difference(text, inspect, is_converging=True)
    elif health.get("Status") == "unhealthy" or health.get("FailingStreak"):
        yield Difference(f"the latest health check of {name} has failed", inspect)
    if has_just_restarted(container):
        text = f"{name} exited, and was restarted {ago(unix_time(state['StartedAt']))}"
        yield Difference(text, inspect, is_converging=True)


def project_differences(
    containers: Sequence[Container],
    defined: Collection[str],
    was_stopped: Callable[[Container], bool],
    command: str,
) -> Iterator[Difference]:
    """Compare a Compose project that is up with this: all has started, and dependencies run."""
    live = [container for container in containers if container.is_live]
    for container in containers:
        if live and container.state == "created":
            is_new = is_recent(unix_time(container.details["Created"]))
            yield Difference(f"{container.title} has not started", command, is_new)
    for container in live:
        for dependency in parse_dependencies(container.label("com.docker.compose.depends_on")):
            service = dependency["service"]
            if service not in defined or dependency["condition"].endswith("successfully"):
                continue
            replicas = [item for item in containers if item.label(COMPOSE_SERVICE) == service]
            if all(map(was_stopped, replicas)):
                state = "was stopped" if replicas else "has no container"
                yield Difference(f"{container.title} depends on {service}, which {state}", command)


# -- Swarm ---------------------------------------------------------------------------------------


def is_job(service: Service) -> bool:
    """Return whether a service's tasks are meant to complete."""
    return any(mode.endswith("Job") for mode in service.details["Spec"]["Mode"])


def current_tasks(service: Service) -> list[Json]:
    """Return the tasks that the orchestrator wants to run, now or after a delay, newest first."""
    return [task for task in service.tasks if is_desired(task)]


def latest_tasks(service: Service) -> list[Json]:
    """Return the newest task of each slot."""
    return list({slot_of(task): task for task in reversed(service.tasks)}.values())


def completed_tasks(service: Service) -> list[Json]:
    """Return the tasks that have ended without an error, if the service does not restart those."""
    if restart_policy(service).get("Condition", "any") == "any":
        return []
    return [task for task in latest_tasks(service) if state_of(task) == "complete"]


def restart_policy(service: Service) -> Json:
    return service.details["Spec"]["TaskTemplate"].get("RestartPolicy") or {}


def service_differences(engines: Engines, service: Service) -> Iterator[Difference]:
    """Compare a Swarm service's tasks, containers and update with its specification."""
    manager = engines.manager
    tasks_command = f"{manager} service ps --no-trunc {service.name}"
    for task in service.tasks:
        is_wanted = task["DesiredState"] in ("running", "ready", "complete")
        if is_wanted and is_unschedulable(task):
            text = f"a task of {service.name} is pending with {quoted(task['Status']['Err'])}"
            yield Difference(text, tasks_command)
            break
    yield from _update_differences(service, f"{manager} service inspect --pretty {service.name}")
    if is_job(service):
        yield from _job_differences(service, tasks_command)
    else:
        yield from _replica_differences(service, tasks_command)
    yield from _surplus_containers(engines, service)
    yield from _unseen_containers(engines, service, tasks_command)


def _unseen_containers(engines: Engines, service: Service, command: str) -> Iterator[Difference]:
    """Yield a task that began to run after the lab's containers were listed."""
    live = {item.label("com.docker.swarm.task.id") for item in engines.containers if item.is_live}
    for task in service.running_tasks if engines.nodes.rows else ():
        is_new = time.time() - unix_time(task["Status"]["Timestamp"]) < _PROBATION_MIN_S
        if is_new and task["ID"] not in live:
            text = f"a task of {service.name} has just started, and its container was not examined"
            yield Difference(text, command, is_converging=True)
            return


def _surplus_containers(engines: Engines, service: Service) -> Iterator[Difference]:
    """Yield the containers that run although their task has ended."""
    statuses = {task["ID"]: task["Status"] for task in service.tasks}
    for container in engines.containers:
        status = statuses.get(container.label("com.docker.swarm.task.id"))
        if container.is_live and status and status["State"] in (*ENDED_STATES, "shutdown"):
            text = (
                f"{container.name} runs on {container.node}, although its task has ended, so Swarm "
                "neither counts nor updates it"
            )
            # The containers were listed a moment before the tasks.
            has_just_ended = time.time() - unix_time(status["Timestamp"]) < _PROBATION_MIN_S
            yield Difference(text, f"{container.docker} ps", has_just_ended)


def _update_differences(service: Service, command: str) -> Iterator[Difference]:
    update = service.details.get("UpdateStatus") or {}
    state = update.get("State", "completed")
    # A rollback on request keeps the specification that it left; one after a failure drops it.
    spec = service.details["Spec"]
    was_requested = (
        state == "rollback_completed" and service.details.get("PreviousSpec", spec) != spec
    )
    if state != "completed" and not was_requested:
        text = f"the last update of {service.name} is not in effect on all its tasks"
        text += f": {quoted(update.get('Message') or state)}"
        yield Difference(text, command, state in ("updating", "rollback_started"), is_effect=True)


def _job_differences(service: Service, command: str) -> Iterator[Difference]:
    latest: dict[object, Json] = {}
    iteration = service.details.get("JobStatus", {}).get("JobIteration")
    for task in service.tasks:
        if task.get("JobIteration", iteration) == iteration:
            latest.setdefault(slot_of(task), task)
    for task in latest.values():
        state = state_of(task)
        if state not in ("running", "complete"):
            text = f"the job {service.name} has not completed, and a task’s state is {state}"
            yield Difference(text, command, state not in ENDED_STATES)
            return


def wanted_replicas(service: Service) -> int:
    """Return how many tasks of a service should run."""
    # In global mode, a node whose last task was given up on still wants one.
    slots = set(map(slot_of, current_tasks(service)))
    for task in latest_tasks(service):
        is_current = task["Spec"] == service.tasks[0]["Spec"]
        if is_current and state_of(task) in ENDED_STATES:
            slots.add(slot_of(task))
    return int(service.details["Spec"]["Mode"].get("Replicated", {}).get("Replicas", len(slots)))


def _replica_differences(service: Service, command: str) -> Iterator[Difference]:
    current, wanted = current_tasks(service), wanted_replicas(service)
    running = [task for task in current if state_of(task) == "running"]
    served = set(map(slot_of, [*running, *completed_tasks(service)]))
    if len(served) < wanted:
        changes = [service.details["UpdatedAt"], *(task["CreatedAt"] for task in current)]
        # A pull and a health check take as long as they take; the container shows a failing one.
        is_busy = any(state_of(task) in ("preparing", "starting") for task in current)
        is_converging = is_busy or is_recent(max(map(unix_time, changes)))
        text = f"{service.name} runs {len(running)} of {wanted} tasks"
        yield Difference(text, command, is_converging, is_effect=True)
    for task in running:
        if ended := _predecessors_on_probation(service, task):
            status = ended[0]["Status"]
            text = f"a task of {service.name} ended {ago(unix_time(status['Timestamp']))}"
            text += f" with {quoted(status['Err'])}" if status.get("Err") else ""
            yield Difference(f"{text}, and Swarm has replaced it", command, is_converging=True)
            return


def _predecessors_on_probation(service: Service, task: Json) -> list[Json]:
    """Return the tasks that ended by themselves before this one, unless it has outlived them."""
    ended = []
    for other in service.tasks:
        is_alike = slot_of(other) == slot_of(task) and other["Spec"] == task["Spec"]
        if is_alike and state_of(other) in ("complete", "failed"):
            ended.append(other)
    if not ended:
        return []
    ended_s = unix_time(ended[0]["Status"]["Timestamp"])
    run_s = ended_s - unix_time(ended[0]["CreatedAt"])
    return ended if is_on_probation(ended_s, run_s, len(ended)) else []


def swarm_differences(engines: Engines, nodes: Sequence[Json]) -> Iterator[Difference]:
    """Compare a swarm with this: it has a quorum, and each member is up and has its role."""
    command = f"{engines.manager} node ls"
    if engines.is_swarm_unseen:
        text = "no manager has listed the services; that needs a majority of them, the quorum"
        yield Difference(text, command, is_effect=True)
        return
    names = {node["ID"]: node.get("Description", {}).get("Hostname", node["ID"]) for node in nodes}
    ready = {names[node["ID"]] for node in nodes if node["Status"]["State"] == "ready"}
    unreachable, down = [], []
    for node in nodes:
        name, manager = names[node["ID"]], node.get("ManagerStatus") or {}
        state = node["Status"]["State"]
        # A node that has joined again leaves its old entry behind, and a drained one may be off.
        is_missed = name not in ready and node["Spec"]["Availability"] != "drain"
        if manager.get("Reachability") == "unreachable":
            unreachable.append(name)
        if is_missed and state == "down":
            down.append(name)
        elif is_missed:
            is_new = is_recent(unix_time(node["UpdatedAt"]))
            yield Difference(f"the swarm lists {name} as {state.capitalize()}", command, is_new)
        elif state == "ready" and (node["Spec"]["Role"] == "manager") != bool(manager):
            is_new = is_recent(unix_time(node["UpdatedAt"]))
            yield Difference(f"{name} has not become a {node['Spec']['Role']} yet", command, is_new)
    if down:
        yield Difference(f"the swarm lists {listed(down)} as Down", command, is_effect=True)
    if unreachable:
        managers = sum(bool(node.get("ManagerStatus")) for node in nodes)
        text = (
            f"the leader cannot reach {listed(unreachable)}, which still counts among the "
            f"{managers} managers, of which the quorum needs {managers // 2 + 1}"
        )
        yield Difference(text, command, is_effect=True)
