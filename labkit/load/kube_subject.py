"""A Kubernetes workload as the subject of a load run, with the others of its namespace."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from typing import Protocol

from labkit.base.errors import Conflict, LabkitError, NotFound
from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.gateway_api import GATEWAYS, HTTP_ROUTES, INSTALL_HINT
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import is_owned_by, labels_of, owners_of
from labkit.base.kubeapi.pod_containers import PodContainer, containers_of
from labkit.base.kubeapi.pods import has_ended, is_ready_for_traffic
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.names import SubjectName
from labkit.load.record import Orchestrator, Replica, Scope
from labkit.load.routes import (
    RouteEntry,
    addresses_of,
    entry_of,
    gateway_service,
    parent_of,
    routes_of_ingress,
)
from labkit.load.subject import JobState, LoadSubject, Observation, Versions

_RESOURCES = {
    "deployment": "deployments.apps",
    "statefulset": "statefulsets.apps",
    "daemonset": "daemonsets.apps",
    "pod": "pods",
}
_INGRESSES = "ingresses.networking.k8s.io"
_VOLUME_SCOPES: dict[str, Scope | None] = {
    "emptyDir": "replica",
    "ephemeral": "replica",
    "hostPath": "node",
    **dict.fromkeys(("configMap", "secret", "projected", "downwardAPI", "image")),
}
"""Every other type of volume is lasting. Those with None cannot hold an application's data."""


class KubeObjects(Protocol):
    """The objects of a cluster."""

    async def objects(self, resource: str, namespace: str) -> list[JsonDict]:
        """Return a resource's objects in one namespace, or with "" in all. Raises LabkitError."""


class KubeSubject(LoadSubject):
    """A workload, reached through a route, the Service that was named, or the first one for it."""

    orchestrator: Orchestrator = "kubernetes"

    def __init__(self, cluster: KubeObjects, namespace: str) -> None:
        self._cluster, self._namespace = cluster, namespace
        self.name = self.route = self._service_name = ""
        self._kinds: list[str] = []
        """The kinds of workload that are polled."""
        self._route: RouteEntry | None = None
        self._ingress: JsonDict | None = None
        self._target_port: int | str = 0
        self._versions: defaultdict[str, Versions] = defaultdict(Versions)
        self._uids: defaultdict[str, list[str]] = defaultdict(list)

    async def resolve(self, named: SubjectName, path: str, host: str) -> None:
        """Find the workload that a name means, for requests with this path. Raises LabkitError."""
        workloads = await self._discover(named.kind)
        services = {_name_of(item): item for item in await self._objects("services")}
        kind, name = named.kind, named.name
        if kind in ("httproute", "gateway"):
            self._route = await self._find_route(named, path, host)
            self.route, kind, name = f"httproute/{self._route.name}", "service", self._route.service
        elif kind == "ingress":
            self._ingress = await self._find_ingress(name)
            self._route = entry_of(routes_of_ingress(self._ingress), path, host, kind)
            self.route, kind, name = f"ingress/{name}", "service", self._route.service
        elif not kind:
            kinds = [kind for kind in _RESOURCES if f"{kind}/{name}" in workloads]
            kind = kinds[0] if kinds else "service" if name in services else "deployment"
        self.name = f"{kind}/{name}"
        if self.name not in workloads and (kind != "service" or name not in services):
            resource = _RESOURCES.get(kind, "services")
            raise NotFound(
                f'{resource} "{name}" not found in namespace {self._namespace}',
                hint=f"kubectl get {kind}s -A",
            )
        if kind == "service":
            names = [key for key, item in workloads.items() if _selects(services[name], item)]
            if len(names) != 1:
                raise Conflict(
                    f"cannot test Service {name}: load sends its requests to one workload, and "
                    f"that Service selects {', '.join(names) or 'none'}",
                    hint=f"write {names[0]}" if names else "kubectl get services -o wide",
                )
            self._service_name, self.name = name, names[0]

    async def _discover(self, named_kind: str) -> dict[str, JsonDict]:
        """Return the namespace's workloads, and choose the kinds to poll from now on."""
        workloads: dict[str, JsonDict] = {}
        for kind, resource in _RESOURCES.items():
            is_needed = kind in (named_kind, "deployment", "pod")
            with suppress(*(() if is_needed else (LabkitError,))):  # RBAC may hide the others
                found = _workloads_in(kind, await self._objects(resource))
                workloads |= found
                self._kinds += [kind] if found or is_needed else []
        return workloads

    async def _find_route(self, named: SubjectName, path: str, host: str) -> RouteEntry:
        try:
            routes = await self._objects(HTTP_ROUTES)
        except LabkitError as error:
            raise NotFound(f"cannot list HTTPRoutes: {error.message}", hint=INSTALL_HINT) from None
        if named.kind == "httproute":
            routes = [route for route in routes if _name_of(route) == named.name]
        else:
            routes = [route for route in routes if parent_of(route)["name"] == named.name]
        if not routes:
            raise NotFound(
                f"there is no route for {named.kind}/{named.name} in namespace {self._namespace}",
                hint="kubectl get httproutes -A",
            )
        return entry_of(routes, path, host)

    async def _find_ingress(self, name: str) -> JsonDict:
        for ingress in await self._objects(_INGRESSES):
            if _name_of(ingress) == name:
                return ingress
        raise NotFound(
            f'{_INGRESSES} "{name}" not found in namespace {self._namespace}',
            hint="kubectl get ingresses -A",
        )

    async def _controller_of(self, ingress: JsonDict, port: int, host: str) -> Target:
        """Return the address of the controller that has taken an Ingress."""
        addresses = addresses_of(ingress)
        if not addresses:
            raise Conflict(
                f"cannot send requests to {self.route}: no controller has given it an address",
                hint=f"wait a moment, or check its class: kubectl describe {self.route}",
            )
        with suppress(LabkitError):  # RBAC may hide other namespaces
            for service in await self._cluster.objects("services", ""):
                if addresses[0] in addresses_of(service):
                    return await self._address_of(service, port, host)
        return Target(addresses[0], port, host)

    async def _objects(self, resource: str) -> list[JsonDict]:
        return await self._cluster.objects(resource, self._namespace)

    async def target(self, port: int) -> Target:
        if self._route is None:
            service, service_port = await self._own_service(port)
            self._target_port = service_port.get("targetPort") or service_port["port"]
            return await self._address_of(service, service_port["port"], _name_of(service))
        if self._ingress:
            host = self._route.hostname.replace("*", "any") or self._route.name
            return await self._controller_of(self._ingress, port or 80, host)
        namespace = self._route.parent.get("namespace") or self._namespace
        gateways = await self._cluster.objects(GATEWAYS, namespace)
        services = await self._cluster.objects("services", namespace)
        return await self._address_of(*gateway_service(self._route, gateways, services, port))

    async def _address_of(self, service: JsonDict, port: int, host: str) -> Target:
        """Return the address at which the sender reaches a Service."""
        return Target(service["spec"]["clusterIP"], port, host)

    async def _own_service(self, port: int) -> tuple[JsonDict, JsonDict]:
        kind = self.name.partition("/")[0]
        workload = _workloads_in(kind, await self._objects(_RESOURCES[kind])).get(self.name)
        services = [
            service
            for service in await self._objects("services")
            if workload and _selects(service, workload)
            if self._service_name in ("", _name_of(service))
        ]
        for service in services:
            for service_port in service["spec"].get("ports") or ():
                is_requested = port in (0, service_port["port"], service_port.get("nodePort"))
                if is_requested and service["spec"].get("clusterIP") not in (None, "", "None"):
                    return service, service_port
        if services:
            missing = f"port {port}" if port else "a port"
            raise Conflict(
                f"no Service of {self.name} has a cluster IP with {missing}",
                hint=f"kubectl get service {_name_of(services[0])}",
            )
        raise Conflict(
            f"cannot send requests to {self.name}: no Service selects its Pods",
            hint=f"kubectl expose {self.name} --port 80; to disturb a worker, send the requests to "
            f"the application's Service, and add --aim {self.name}",
        )

    async def observe(self) -> dict[str, Observation]:
        listings = {kind: await self._objects(_RESOURCES[kind]) for kind in self._kinds}
        pods = sorted(listings["pod"], key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
        self.jobs = _jobs_of(pods)
        observations = {}
        for kind, listing in listings.items():
            for name, workload in _workloads_in(kind, listing).items():
                own = [pod for pod in pods if _belongs_to(pod, kind, workload)]
                desired = workload["spec"].get("replicas", 1)
                if kind == "daemonset":
                    desired = (workload.get("status") or {}).get("desiredNumberScheduled", 0)
                observations[name] = Observation(
                    _phase(workload) if kind == "deployment" else _set_phase(workload, desired),
                    [self._replica_of(name, pod) for pod in own],
                    desired,
                    workload["metadata"]["uid"],
                    workload["metadata"].get("generation", 0),
                    desired == 0,
                )
        return observations

    def _replica_of(self, workload: str, pod: JsonDict) -> Replica:
        metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
        server, port = self._server_of(workload, pod)
        unreported = PodContainer(role="container", spec=server, status={}, must_run=True)
        reported = {container.name: container for container in containers_of(pod)}
        container = reported.get(server["name"], unreported)
        is_stopping = "deletionTimestamp" in metadata
        crashes, ending = container.restarts, container.termination
        if not is_stopping:
            is_backing_off = container.waiting_reason == "CrashLoopBackOff"
            crashes += bool(ending or is_backing_off)  # restartCount rises only at the restart
            ending = container.last_termination
        image = spec["containers"][0]["image"]
        labels = labels_of(pod)
        revision = labels.get("pod-template-hash") or labels.get("controller-revision-hash", "")
        grace_s = spec.get("terminationGracePeriodSeconds", 30)
        return Replica(
            name=self._unique_name(pod),
            node=spec.get("nodeName", ""),
            address=status.get("podIP", ""),
            version=self._versions[workload].name(image, revision),
            is_ready=is_ready_for_traffic(pod),
            is_stopping=is_stopping,
            is_gone=status.get("phase") in ("Failed", "Succeeded"),
            crashes=crashes,
            exit_code=ending["exitCode"] if ending else None,
            grace_s=metadata.get("deletionGracePeriodSeconds") or grace_s,
            port=port,
            container=container.status.get("containerID", "").rpartition("/")[2],
            is_backing_off=container.is_crash_looping and not is_stopping,
            mounts=_mounts_of(pod, server),
            cannot_start=any(item.cannot_start for item in reported.values()),
        )

    def _unique_name(self, pod: JsonDict) -> str:
        name, uid = _name_of(pod), pod["metadata"]["uid"]
        if uid not in self._uids[name]:
            self._uids[name].append(uid)
        index = self._uids[name].index(uid)
        return f"{name} #{index + 1}" if index else name

    def _server_of(self, workload: str, pod: JsonDict) -> tuple[JsonDict, int]:
        """Return the container that has the Service's port, or a volume, and that port."""
        containers = pod["spec"]["containers"]
        if workload != self.name or self._route:
            return max(containers, key=lambda item: bool(_mounts_of(pod, item))), 0
        for container in containers:
            for port in container.get("ports") or ():
                if self._target_port in (port["containerPort"], port.get("name")):
                    return container, port["containerPort"]
        return containers[0], self._target_port if isinstance(self._target_port, int) else 0


def _name_of(obj: JsonDict) -> str:
    return str(obj["metadata"]["name"])


def _workloads_in(kind: str, objects: list[JsonDict]) -> dict[str, JsonDict]:
    """Return objects by KIND/NAME. A Pod is a workload only if it runs, and nothing controls it."""
    if kind == "pod":
        objects = [pod for pod in objects if not (owners_of(pod) or has_ended(pod))]
    return {f"{kind}/{_name_of(obj)}": obj for obj in objects}


def _jobs_of(pods: list[JsonDict]) -> dict[str, JobState]:
    """Return the state of each Job that has Pods, from the newest of them."""
    states: dict[str, JobState] = {"Succeeded": "complete", "Failed": "failed"}
    return {
        f"job/{owner['name']}": states.get((pod.get("status") or {}).get("phase", ""), "running")
        for pod in pods
        for owner in owners_of(pod)
        if owner.get("kind") == "Job"
    }


def _selects(service: JsonDict, workload: JsonDict) -> bool:
    selector = service["spec"].get("selector") or {}
    labels = labels_of(workload["spec"].get("template", workload))
    return bool(selector) and selector.items() <= labels.items()


def _belongs_to(pod: JsonDict, kind: str, workload: JsonDict) -> bool:
    """Return whether a workload controls a Pod. Its selector may match a canary's Pods too."""
    if kind != "deployment":
        return pod is workload or is_owned_by(pod, workload)
    labels = labels_of(pod)
    replica_set = f"{_name_of(workload)}-{labels.get('pod-template-hash')}"
    owners = [owner["name"] for owner in owners_of(pod)]
    return replica_set in owners and matches(workload["spec"]["selector"], labels)


def _mounts_of(pod: JsonDict, container: JsonDict) -> tuple[tuple[str, Scope], ...]:
    scopes = {}
    for volume in pod["spec"].get("volumes") or ():
        volume_type = next((key for key in volume if key != "name"), "emptyDir")
        scopes[volume["name"]] = _VOLUME_SCOPES.get(volume_type, "lasting")
    mounts = [mount for mount in container.get("volumeMounts") or () if not mount.get("readOnly")]
    return tuple(
        (item["mountPath"], scope) for item in mounts if (scope := scopes.get(item["name"]))
    )


def _set_phase(workload: JsonDict, desired: int) -> str:
    """Return the phase of a StatefulSet, a DaemonSet or a Pod."""
    strategy = workload["spec"].get("updateStrategy")
    if not strategy or strategy.get("type") == "OnDelete":
        return ""
    status = workload.get("status") or {}
    updated = status.get("updatedReplicas", status.get("updatedNumberScheduled", 0))
    held_back = (strategy.get("rollingUpdate") or {}).get("partition", 0)
    is_observed = status.get("observedGeneration") == workload["metadata"].get("generation")
    return "" if is_observed and updated >= desired - held_back else "rolling out"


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
