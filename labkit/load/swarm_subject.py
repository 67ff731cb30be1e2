"""A Swarm service as the subject of a load run, with the other services of its stack."""

from __future__ import annotations

import json
from collections import defaultdict
from shlex import quote
from typing import Any, Protocol

from labkit.base.dockerapi.task_states import is_serving, slot_of
from labkit.base.errors import Conflict
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.record import Orchestrator, Replica, Scope
from labkit.load.subject import LoadSubject, Observation, Versions

_ENDED_STATES = ("complete", "shutdown", "failed", "rejected", "orphaned", "remove")
_SWARM_GRACE_NS = 10**10
_STACK = "com.docker.stack.namespace"


class _SwarmApi(Protocol):
    async def ask(self, method: str, path: str) -> Any: ...


class ServiceSubject(LoadSubject):
    """A Swarm service, reached through the routing mesh at a node's own address."""

    orchestrator: Orchestrator = "swarm"
    route = ""

    def __init__(self, member: _SwarmApi, name: str) -> None:
        self._member = member
        self.name = name
        self._stack = ""
        self._hostnames: dict[str, str] = {"": ""}
        self._ingress_ids: set[str] = set()
        self._task_versions: dict[str, str] = {}
        self._versions: defaultdict[str, Versions] = defaultdict(Versions)

    async def target(self, port: int) -> Target:
        service = await self._member.ask("GET", f"/services/{self.name}")
        self.name, self._stack = service["Spec"]["Name"], _stack_of(service)
        networks = await self._member.ask("GET", "/networks")
        self._ingress_ids = {network["Id"] for network in networks if network.get("Ingress")}
        ports = (service.get("Endpoint") or {}).get("Ports") or ()
        for published in ports:
            is_requested = port in (0, published["TargetPort"], published.get("PublishedPort"))
            if (
                is_requested
                and published.get("Protocol", "tcp") == "tcp"
                and published.get("PublishMode") != "host"
            ):
                return Target("127.0.0.1", published["PublishedPort"], self.name)
        raise Conflict(
            f"service {self.name} publishes no such TCP port",
            hint=f"docker service update --publish-add {quote(f'{port or 80}')} {quote(self.name)}",
        )

    async def observe(self) -> dict[str, Observation]:
        listing = await self._member.ask("GET", "/services")
        services = [service for service in listing if _stack_of(service) == self._stack]
        filters = json.dumps({"service": [service["ID"] for service in services]})
        tasks = await self._member.ask("GET", f"/tasks?filters={filters}") if services else []
        if any(task.get("NodeID", "") not in self._hostnames for task in tasks):
            self._hostnames |= {task.get("NodeID", ""): "" for task in tasks}  # it may be removed
            for node in await self._member.ask("GET", "/nodes"):
                self._hostnames[node["ID"]] = node["Description"].get("Hostname", "")
        tasks.sort(key=lambda task: str(task["CreatedAt"]))
        return {service["Spec"]["Name"]: self._observation(service, tasks) for service in services}

    def _observation(self, service: JsonDict, all_tasks: list[JsonDict]) -> Observation:
        tasks = [task for task in all_tasks if task["ServiceID"] == service["ID"]]
        states = [self._replica_of(service["Spec"]["Name"], task) for task in tasks]
        wanted = sum(task["DesiredState"] not in _ENDED_STATES for task in tasks)
        replicas = service["Spec"]["Mode"].get("Replicated", {}).get("Replicas")
        desired = wanted if replicas is None else replicas
        phase = (service.get("UpdateStatus") or {}).get("State", "")
        generation = service["Version"]["Index"]
        return Observation(phase, states, desired, service["ID"], generation, replicas == 0)

    def _replica_of(self, service: str, task: JsonDict) -> Replica:
        spec, status = task["Spec"], task["Status"]
        container = status.get("ContainerStatus") or {}
        address = ""
        for attachment in task.get("NetworksAttachments") or ():
            if attachment["Network"]["ID"] in self._ingress_ids and attachment.get("Addresses"):
                address = attachment["Addresses"][0].partition("/")[0]
        is_wanted = task["DesiredState"] not in _ENDED_STATES
        has_ended = status["State"] in _ENDED_STATES
        has_crashed = status["State"] in ("failed", "complete")
        if is_wanted:  # the tasks of earlier updates must not use up the versions' numbers
            self._task_versions[task["ID"]] = self._versions[service].name(
                spec["ContainerSpec"]["Image"], spec
            )
        return Replica(
            name=task_name(service, task),
            node=self._hostnames[task.get("NodeID", "")],
            address=address,
            version=self._task_versions.get(task["ID"], ""),
            is_ready=is_serving(task),
            is_stopping=not is_wanted and not has_crashed,
            is_gone=has_ended or not (is_wanted or task.get("NodeID")),
            crashes=int(has_crashed),
            exit_code=container.get("ExitCode") if has_ended else None,
            grace_s=spec["ContainerSpec"].get("StopGracePeriod", _SWARM_GRACE_NS) / 1e9,
            container=container.get("ContainerID", ""),
            mounts=_mounts_of(spec["ContainerSpec"]),
        )


def task_name(service: str, task: JsonDict) -> str:
    """Return the name that a task has in a run's record."""
    return f"{service}.{slot_of(task)}.{task['ID'][:12]}"


def _stack_of(service: JsonDict) -> str:
    return str((service["Spec"].get("Labels") or {}).get(_STACK, ""))


def _mounts_of(container: JsonDict) -> tuple[tuple[str, Scope], ...]:
    """Return a task's volumes. A named one stays on its node, unless a driver shares it."""
    mounts: list[tuple[str, Scope]] = []
    for mount in container.get("Mounts") or ():
        driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
        is_shared = driver.get("Options") or driver.get("Name", "local") not in ("", "local")
        if mount.get("Source") and not mount.get("ReadOnly"):
            mounts.append((mount["Target"], "lasting" if is_shared else "node"))
    return tuple(mounts)
