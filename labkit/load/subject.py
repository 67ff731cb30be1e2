"""The targets of the load generator: a Swarm service or a Kubernetes Deployment."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from shlex import quote
from typing import Any, NamedTuple, Protocol

from labkit.base.errors import Conflict, NotFound
from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.crash_loop import is_crash_looping
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import labels_of, owners_of
from labkit.base.kubeapi.pods import is_ready_for_traffic
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.names import SubjectName
from labkit.load.record import Replica

_ENDED_STATES = ("complete", "shutdown", "failed", "rejected", "orphaned", "remove")
_SWARM_GRACE_NS = 10**10


class _SwarmApi(Protocol):
    @property
    def namespace(self) -> int | None: ...
    async def ask(self, method: str, path: str) -> Any: ...


class _KubeApi(Protocol):
    async def objects(self, resource: str) -> list[JsonDict]: ...


class RolloutSample(NamedTuple):
    """The state of a service at one moment."""

    replicas: Mapping[str, int]
    """The number of ready replicas, by version."""
    phase: str
    """The orchestrator's status of an update in progress, or "" if there is none."""


class Observation(NamedTuple):
    """A service's rollout phase, and the state of each of its replicas."""

    phase: str = ""
    states: Sequence[Replica] = ()
    desired: int = 0
    uid: str = ""
    generation: int = 0
    """A number that changes with the workload's specification."""
    is_switched_off: bool = False
    """Whether it is scaled to zero or was removed."""

    @property
    def replicas(self) -> Counter[str]:
        """The number of ready replicas, by version."""
        return Counter(replica.version for replica in self.states if replica.is_ready)


class LoadSubject(Protocol):
    """A service that receives the requests and whose rollout is observed."""

    name: str
    namespace: int | None
    """The network namespace from which requests are sent."""

    async def target(self, port: int, path: str) -> Target:
        """Return the address for requests; `port` 0 is the first. Raises Conflict if
        unreachable.
        """

    async def observe(self) -> Observation:
        """Return the current state. Raises LabkitError if the orchestrator does not respond."""

    async def sample(self) -> RolloutSample:
        """Return the totals of `observe`."""
        observation = await self.observe()
        return RolloutSample(observation.replicas, observation.phase)


class _Versions:
    """Short names for versions: the image, plus a number if only other settings changed."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}

    def name(self, image: str, spec: Any) -> str:
        key = spec if isinstance(spec, str) else json.dumps(spec, sort_keys=True)
        if key not in self._names:
            image = image.partition("@")[0].removeprefix("docker.io/library/")
            count = sum(existing.partition(" #")[0] == image for existing in self._names.values())
            self._names[key] = f"{image} #{count + 1}" if count else image
        return self._names[key]


class ServiceSubject(LoadSubject):
    """A Swarm service, reached through the routing mesh at a node's own address."""

    def __init__(self, member: _SwarmApi, name: str) -> None:
        self._member = member
        self.name = name
        self.namespace = member.namespace
        self._hostnames: dict[str, str] = {"": ""}
        self._ingress_ids: set[str] = set()
        self._task_versions: dict[str, str] = {}
        self._versions = _Versions()

    async def target(self, port: int, path: str) -> Target:
        service = await self._member.ask("GET", f"/services/{self.name}")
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
                return Target("127.0.0.1", published["PublishedPort"], path, self.name)
        raise Conflict(
            f"service {self.name} publishes no such TCP port",
            hint=f"docker service update --publish-add {quote(f'{port or 80}')} {quote(self.name)}",
        )

    async def observe(self) -> Observation:
        service = await self._member.ask("GET", f"/services/{self.name}")
        filters = json.dumps({"service": [self.name]})
        tasks = await self._member.ask("GET", f"/tasks?filters={filters}")
        if any(task.get("NodeID", "") not in self._hostnames for task in tasks):
            self._hostnames |= {task.get("NodeID", ""): "" for task in tasks}  # it may be removed
            for node in await self._member.ask("GET", "/nodes"):
                self._hostnames[node["ID"]] = node["Description"].get("Hostname", "")
        tasks.sort(key=lambda task: str(task["CreatedAt"]))
        states = [self._replica_of(task) for task in tasks]
        wanted = sum(task["DesiredState"] not in _ENDED_STATES for task in tasks)
        replicas = service["Spec"]["Mode"].get("Replicated", {}).get("Replicas")
        desired = wanted if replicas is None else replicas
        phase = (service.get("UpdateStatus") or {}).get("State", "")
        generation = service["Version"]["Index"]
        return Observation(phase, states, desired, service["ID"], generation, replicas == 0)

    def _replica_of(self, task: JsonDict) -> Replica:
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
            self._task_versions[task["ID"]] = self._versions.name(
                spec["ContainerSpec"]["Image"], spec
            )
        return Replica(
            name=f"{self.name}.{task.get('Slot') or task.get('NodeID')}.{task['ID'][:12]}",
            node=self._hostnames[task.get("NodeID", "")],
            address=address,
            version=self._task_versions.get(task["ID"], ""),
            is_ready=status["State"] == task["DesiredState"] == "running",
            is_stopping=not is_wanted and not has_crashed,
            is_gone=has_ended or not (is_wanted or task.get("NodeID")),
            crashes=int(has_crashed),
            exit_code=container.get("ExitCode") if has_ended else None,
            grace_s=spec["ContainerSpec"].get("StopGracePeriod", _SWARM_GRACE_NS) / 1e9,
            container=container.get("ContainerID", ""),
        )


class DeploymentSubject(LoadSubject):
    """A Deployment, reached through the Service that was named, or the first that selects it."""

    def __init__(self, cluster: _KubeApi, space: str, name: str, namespace: int | None) -> None:
        self._cluster = cluster
        self._kube_namespace = space
        self._deployment_name = name
        self._service_name = ""
        self.name = f"deployment/{name}"
        self.namespace = namespace
        self._target_port: int | str = 0
        self._versions = _Versions()

    async def resolve(self, named: SubjectName) -> None:
        """Find the Deployment that a name means, which may be a Service's. Raises LabkitError."""
        deployments = {_name_of(item): item for item in await self._objects("deployments.apps")}
        services = {_name_of(item): item for item in await self._objects("services")}
        is_service = named.name in services and named.name not in deployments
        if named.kind == "deployment" or not (named.kind or is_service):
            await self._get_deployment()
            return
        if named.name not in services:
            raise NotFound(
                f'services "{named.name}" not found in namespace {self._kube_namespace}',
                hint="kubectl get services -A",
            )
        names = [name for name, item in deployments.items() if _selects(services[named.name], item)]
        if len(names) != 1:
            selected = f"the Deployments {', '.join(names)}" if names else "no Deployment"
            raise Conflict(
                f"cannot test Service {named.name}: load watches one Deployment, and that Service "
                f"selects {selected}",
                hint=f"write deployment/{names[0]}" if names else "kubectl get services -o wide",
            )
        self._service_name, self._deployment_name = named.name, names[0]
        self.name = f"deployment/{names[0]}"

    async def _get_deployment(self) -> JsonDict:
        for deployment in await self._objects("deployments.apps"):
            if deployment["metadata"]["name"] == self._deployment_name:
                return deployment
        raise NotFound(
            f'deployments.apps "{self._deployment_name}" not found in namespace '
            f"{self._kube_namespace}",
            hint="kubectl get deployments -A",
        )

    async def _objects(self, resource: str) -> list[JsonDict]:
        objects = await self._cluster.objects(resource)
        return [obj for obj in objects if obj["metadata"].get("namespace") == self._kube_namespace]

    async def target(self, port: int, path: str) -> Target:
        deployment = await self._get_deployment()
        for service in await self._objects("services"):
            spec = service["spec"]
            if self._service_name not in ("", _name_of(service)) or not _selects(
                service, deployment
            ):
                continue
            for service_port in spec.get("ports") or ():
                is_requested = port in (0, service_port["port"], service_port.get("nodePort"))
                if is_requested and spec.get("clusterIP") not in (None, "", "None"):
                    self._target_port = service_port.get("targetPort") or service_port["port"]
                    return Target(
                        spec["clusterIP"], service_port["port"], path, service["metadata"]["name"]
                    )
        if self._service_name:
            raise Conflict(
                f"Service {self._service_name} has no cluster IP with port {port or 'any'}",
                hint=f"kubectl get service {self._service_name}",
            )
        raise Conflict(
            f"no Service exposes port {port or 'any'} of {self.name}",
            hint=f"kubectl expose {self.name} --port 80",
        )

    async def observe(self) -> Observation:
        deployment = await self._get_deployment()
        pods = [pod for pod in await self._objects("pods") if _belongs_to(pod, deployment)]
        pods.sort(key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
        states = [self._replica_of(pod) for pod in pods]
        return Observation(
            _phase(deployment),
            states,
            deployment["spec"].get("replicas", 1),
            deployment["metadata"]["uid"],
            deployment["metadata"].get("generation", 0),
            deployment["spec"].get("replicas") == 0,
        )

    def _replica_of(self, pod: JsonDict) -> Replica:
        metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
        name, port = self._server_of(pod)
        statuses = {entry["name"]: entry for entry in status.get("containerStatuses") or ()}
        container = statuses.get(name, {})
        state = container.get("state") or {}
        is_stopping = "deletionTimestamp" in metadata
        crashes, ending = container.get("restartCount", 0), state.get("terminated")
        if not is_stopping:
            is_backing_off = state.get("waiting", {}).get("reason") == "CrashLoopBackOff"
            crashes += bool(ending or is_backing_off)  # restartCount rises only at the restart
            ending = ending or (container.get("lastState") or {}).get("terminated")
        image = spec["containers"][0]["image"]
        grace_s = spec.get("terminationGracePeriodSeconds", 30)
        return Replica(
            name=metadata["name"],
            node=spec.get("nodeName", ""),
            address=status.get("podIP", ""),
            version=self._versions.name(image, metadata["labels"]["pod-template-hash"]),
            is_ready=is_ready_for_traffic(pod),
            is_stopping=is_stopping,
            is_gone=status.get("phase") in ("Failed", "Succeeded"),
            crashes=crashes,
            exit_code=ending["exitCode"] if ending else None,
            grace_s=metadata.get("deletionGracePeriodSeconds") or grace_s,
            port=port,
            container=container.get("containerID", "").rpartition("/")[2],
            is_backing_off=is_crash_looping(container) and not is_stopping,
        )

    def _server_of(self, pod: JsonDict) -> tuple[str, int]:
        """Return the container that declares the Service's port, or the first, and that port."""
        containers = pod["spec"]["containers"]
        for container in containers:
            for port in container.get("ports") or ():
                if self._target_port in (port["containerPort"], port.get("name")):
                    return container["name"], port["containerPort"]
        return containers[0]["name"], self._target_port if isinstance(self._target_port, int) else 0


def _name_of(obj: JsonDict) -> str:
    return str(obj["metadata"]["name"])


def _selects(service: JsonDict, deployment: JsonDict) -> bool:
    selector = service["spec"].get("selector") or {}
    labels = deployment["spec"]["template"]["metadata"].get("labels") or {}
    return bool(selector) and selector.items() <= labels.items()


def _belongs_to(pod: JsonDict, deployment: JsonDict) -> bool:
    """Return whether a Deployment controls a Pod. Its selector may match a canary's Pods too."""
    labels = labels_of(pod)
    replica_set = f"{deployment['metadata']['name']}-{labels.get('pod-template-hash')}"
    owners = [owner["name"] for owner in owners_of(pod)]
    return replica_set in owners and matches(deployment["spec"]["selector"], labels)


def _phase(deployment: JsonDict) -> str:
    status, desired = deployment.get("status") or {}, deployment["spec"].get("replicas", 1)
    current = (status.get("updatedReplicas", 0), status.get("replicas", 0),
               status.get("availableReplicas", 0))  # fmt: skip
    is_observed = status.get("observedGeneration") == deployment["metadata"].get("generation")
    if is_observed and current == (desired, desired, desired):
        return ""
    reasons = [condition.get("reason") for condition in conditions_of(status)]
    is_rolled_out = "NewReplicaSetAvailable" in reasons and current[0] == current[1]
    return "replicas unavailable" if is_observed and is_rolled_out else "rolling out"
