"""The targets of the load generator: a Swarm service or a Kubernetes Deployment."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping
from shlex import quote
from typing import Any, NamedTuple, Protocol

from labkit.base.errors import Conflict, NotFound
from labkit.base.types import JsonDict
from labkit.load.sender import Target

__all__ = [
    "DeploymentSubject",
    "LoadSubject",
    "RolloutSample",
    "ServiceSubject",
]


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


class LoadSubject(Protocol):
    """A service that receives the requests and whose rollout is observed."""

    name: str
    namespace: int | None
    """The network namespace from which requests are sent."""

    async def target(self, port: int, path: str) -> Target:
        """Return the address for requests; `port` 0 is the first. Raises Conflict if
        unreachable.
        """

    async def sample(self) -> RolloutSample:
        """Return the current state. Raises LabkitError if the orchestrator does not respond."""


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


class ServiceSubject:
    """A Swarm service, reached through the routing mesh at a node's own address."""

    def __init__(self, member: _SwarmApi, name: str) -> None:
        self._member = member
        self.name = name
        self.namespace = member.namespace
        self._versions = _Versions()

    async def target(self, port: int, path: str) -> Target:
        service = await self._member.ask("GET", f"/services/{self.name}")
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

    async def sample(self) -> RolloutSample:
        filters = json.dumps({"service": [self.name], "desired-state": ["running"]})
        tasks = await self._member.ask("GET", f"/tasks?filters={filters}")
        service = await self._member.ask("GET", f"/services/{self.name}")
        running: Counter[str] = Counter()
        for task in sorted(tasks, key=lambda entry: str(entry["CreatedAt"])):
            spec = task["Spec"]
            version = self._versions.name(spec["ContainerSpec"]["Image"], spec)
            running[version] += task["Status"]["State"] == "running"
        return RolloutSample(+running, (service.get("UpdateStatus") or {}).get("State", ""))


class DeploymentSubject:
    """A Deployment, reached through the first Service that selects its pods."""

    def __init__(self, cluster: _KubeApi, space: str, name: str, namespace: int | None) -> None:
        self._cluster = cluster
        self._kube_namespace = space
        self._deployment_name = name
        self.name = f"deployment/{name}"
        self.namespace = namespace
        self._versions = _Versions()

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
        labels = (await self._get_deployment())["spec"]["template"]["metadata"].get("labels") or {}
        for service in await self._objects("services"):
            spec = service["spec"]
            selector = spec.get("selector") or {}
            if not selector or not selector.items() <= labels.items():
                continue
            for service_port in spec.get("ports") or ():
                is_requested = port in (0, service_port["port"], service_port.get("nodePort"))
                if is_requested and spec.get("clusterIP") not in (None, "", "None"):
                    return Target(
                        spec["clusterIP"], service_port["port"], path, service["metadata"]["name"]
                    )
        raise Conflict(
            f"no Service exposes port {port or 'any'} of {self.name}",
            hint=f"kubectl expose {self.name} --port 80",
        )

    async def sample(self) -> RolloutSample:
        deployment = await self._get_deployment()
        selector = deployment["spec"]["selector"].get("matchLabels") or {}
        ready: Counter[str] = Counter()
        pods = await self._objects("pods")
        for pod in sorted(pods, key=lambda entry: str(entry["metadata"]["creationTimestamp"])):
            labels = pod["metadata"].get("labels") or {}
            if not selector.items() <= labels.items():
                continue
            image = pod["spec"]["containers"][0]["image"]
            version = self._versions.name(image, labels.get("pod-template-hash", image))
            ready[version] += _is_ready(pod)
        return RolloutSample(+ready, _phase(deployment))


def _is_ready(pod: JsonDict) -> bool:
    conditions = (pod.get("status") or {}).get("conditions") or ()
    is_ready = any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions
    )
    return is_ready and "deletionTimestamp" not in pod["metadata"]


def _phase(deployment: JsonDict) -> str:
    status, desired = deployment.get("status") or {}, deployment["spec"].get("replicas", 1)
    current = (status.get("updatedReplicas", 0), status.get("replicas", 0),
               status.get("availableReplicas", 0))  # fmt: skip
    is_observed = status.get("observedGeneration") == deployment["metadata"].get("generation")
    return "" if is_observed and current == (desired, desired, desired) else "rolling out"
