"""Conversion of Swarm records to Docker API responses."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from labkit.base.types import Json
from labkit.cluster.control import Object, View
from labkit.cluster.swarm.objects import EMPTY, Cluster, Config, Node, Secret, Service, Task
from labkit.cluster.swarm.specs import mode_of
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.api.request_bodies import description, in_order
from labkit.host.engine.model.timestamps import format_time

_SECOND = 10**9
# SwarmKit's api/defaults/service.go.
_ROLLOUT = {
    "Parallelism": 1,
    "FailureAction": "pause",
    "Monitor": 5 * _SECOND,
    "MaxFailureRatio": 0,
    "Order": "stop-first",
}
_RESTART = {"Condition": "any", "Delay": 5 * _SECOND, "MaxAttempts": 0}


def _time(seconds: float) -> str:
    return format_time(round(seconds * 1e6) * 1000)


def _head(stored: Object) -> dict[str, Any]:
    value = stored.value
    return {
        "ID": value.id,
        "Version": {"Index": stored.revision},
        "CreatedAt": _time(value.created_at),
        "UpdatedAt": _time(value.updated_at),
    }


def cluster_json(found: Object, tls: Json, *, tokens: bool) -> dict[str, Any]:
    """Return the body of GET /swarm or, without the tokens, `Cluster` in GET /info."""
    cluster: Cluster = found.value
    body = {
        **_head(found),
        "Spec": cluster.spec,
        "TLSInfo": tls,
        "RootRotationInProgress": bool(cluster.root_ca.get("Rotation")),
        "DataPathPort": cluster.data_path_port,
        "DefaultAddrPool": list(cluster.address_pool),
        "SubnetSize": cluster.subnet_size,
    }
    if tokens:
        body["JoinTokens"] = cluster.tokens
    return body


def node_json(found: Object, reachability: Callable[[Node], str]) -> dict[str, Any]:
    """Return the body of GET /nodes/X. `reachability` gives a manager's status."""
    node: Node = found.value
    status: dict[str, Any] = {"State": node.state, "Addr": node.address}
    if node.message:
        status["Message"] = node.message
    body = {
        **_head(found),
        "Spec": {"Labels": {}, **node.spec},
        "Description": description(node.description),
        "Status": status,
    }
    if node.role == "manager":
        manager_status = reachability(node)
        body["ManagerStatus"] = {
            **({"Leader": True} if manager_status == "leader" else {}),
            "Reachability": "unreachable" if manager_status == "unreachable" else "reachable",
            "Addr": node.manager_address,
        }
    return body


def service_json(found: Object, *, defaults: bool = False) -> dict[str, Any]:
    """GET /services/X."""
    service: Service = found.value
    body = {
        **_head(found),
        "Spec": with_defaults(service.spec) if defaults else service.spec,
        "Endpoint": service.endpoint or {"Spec": {}},
    }
    if service.previous_spec:
        body["PreviousSpec"] = service.previous_spec
    if service.update:
        body["UpdateStatus"] = {
            name: _time(value) if name.endswith("At") else value
            for name, value in service.update.items()
        }
    if mode_of(service.spec).endswith("-job"):
        body["JobStatus"] = {
            "JobIteration": {"Index": service.iteration},
            "LastExecution": _time(service.iterated_at),
        }
    return body


def with_defaults(spec: Json) -> dict[str, Any]:
    """Return a ServiceSpec with Swarm's defaults filled in."""
    template = spec["TaskTemplate"]
    container = template.get("ContainerSpec") or EMPTY
    placement = template.get("Placement") or EMPTY
    full = {
        **spec,
        "TaskTemplate": {
            **template,
            "ContainerSpec": {"StopGracePeriod": 10 * _SECOND, "DNSConfig": {}, **container},
            "Resources": {"Limits": {}, "Reservations": {}, **(template.get("Resources") or EMPTY)},
            "RestartPolicy": {**_RESTART, **(template.get("RestartPolicy") or EMPTY)},
            "Placement": placement,
        },
        "UpdateConfig": _rollout(spec.get("UpdateConfig")),
        "RollbackConfig": _rollout(spec.get("RollbackConfig")),
        "EndpointSpec": {"Mode": "vip", **(spec.get("EndpointSpec") or EMPTY)},
    }
    return in_order(full)


def _rollout(config: Json | None) -> Json:
    """Fill in an UpdateConfig's defaults. In a given one, no parallelism means all at once."""
    if not config:
        return _ROLLOUT
    return {**_ROLLOUT, "Parallelism": 0, **{key: value for key, value in config.items() if value}}


def service_status(view: View, service: Service) -> dict[str, int]:
    """Return a service's numbers of running and desired tasks."""
    tasks: list[Task] = [stored.value for stored in view.by("tasks", "service", service.id)]
    kind = mode_of(service.spec)
    mode = next(
        (settings for settings in (service.spec.get("Mode") or EMPTY).values() if settings), EMPTY
    )
    if kind.endswith("-job"):
        tasks = [task for task in tasks if task.iteration == service.iteration]
    running = sum(task.status.state == TaskState.RUNNING for task in tasks)
    completed = sum(task.status.state == TaskState.COMPLETE for task in tasks)
    if kind == "replicated":
        desired = mode.get("Replicas", 1)
    elif kind == "replicated-job":
        desired = mode.get("MaxConcurrent", 1)
    elif kind == "global":
        desired = sum(task.desired == TaskState.RUNNING for task in tasks)
    else:  # a global job: count its unfinished tasks
        desired = sum(
            task.desired == TaskState.COMPLETE and not task.status.state.is_over for task in tasks
        )
    status = {"RunningTasks": running, "DesiredTasks": desired}
    return {**status, "CompletedTasks": completed} if kind.endswith("-job") else status


def task_json(found: Object) -> dict[str, Any]:
    """GET /tasks/X."""
    task: Task = found.value
    status: dict[str, Any] = {
        "Timestamp": _time(task.status.at),
        "State": task.status.state.word,
        "Message": task.status.message,
    }
    if task.status.err:
        status["Err"] = task.status.err
    if task.status.container_id:
        status["ContainerStatus"] = {
            "ContainerID": task.status.container_id,
            "PID": task.status.pid,
            "ExitCode": task.status.exit_code,
        }
    ports = [dict(port) for port in task.status.ports]
    status["PortStatus"] = {"Ports": ports} if ports else {}
    body = {
        **_head(found),
        "Labels": {},
        "Spec": task.spec,
        "ServiceID": task.service_id,
        "Status": status,
        "DesiredState": task.desired.word,
    }
    if task.api_slot:
        body["Slot"] = task.api_slot
    if task.node_id:
        body["NodeID"] = task.node_id
    if task.networks:
        body["NetworksAttachments"] = list(task.networks)
    if task.iteration is not None:
        body["JobIteration"] = {"Index": task.iteration}
    return body


def file_json(found: Object) -> dict[str, Any]:
    """Return the API form of a config, or of a secret without its data."""
    record: Secret | Config = found.value
    spec = {**record.spec, "Data": record.data} if isinstance(record, Config) else record.spec
    return {**_head(found), "Spec": spec}
