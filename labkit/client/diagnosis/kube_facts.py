"""The objects of a Kubernetes cluster, and sentences on their state."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from functools import cached_property

from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.pod_containers import (
    PodContainer,
    containers_of,
    declared_ports,
    serving_specs,
)
from labkit.base.kubeapi.pods import NOT_IMPLEMENTED, has_ended, is_ready, is_terminating, node_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.findings import Subject
from labkit.client.diagnosis.hops import Nodes, Server
from labkit.client.diagnosis.kube_kinds import resource_of
from labkit.client.diagnosis.model import Observer, Outbound, listed
from labkit.cluster.control import View
from labkit.cluster.kube.ingress.manifests import NAMESPACE as INGRESS_NAMESPACE
from labkit.cluster.kube.kubelet.volume_files import referenced_objects
from labkit.cluster.kube.network_policy import KIND as POLICIES
from labkit.cluster.kube.selectors import selector_of

INGRESSES = "ingresses.networking.k8s.io"
BUDGETS = "poddisruptionbudgets.policy"
CLAIMS = "persistentvolumeclaims"
WORKLOADS = {
    "deployments.apps": "Deployment",
    "statefulsets.apps": "StatefulSet",
    "daemonsets.apps": "DaemonSet",
    "replicationcontrollers": "ReplicationController",
}
"""The resources that keep Pods running, and that users create themselves."""


@dataclass
class Cluster:
    """The facts for a walk through Kubernetes. `entrances` are the lab's ports on localhost."""

    view: View
    nodes: Nodes = field(default_factory=Nodes)
    observe: Observer = field(default=lambda _node, _uid: None)
    entrances: Sequence[Json] = ()
    is_lab: bool = True
    outbound: Outbound = field(default=lambda _: None)
    started: Callable[[Json], Mapping[str, Container]] = field(default=lambda _: {})
    """A Pod's latest containers on its node, by name."""
    unreadable: list[str] = field(default_factory=list)
    """The resources that could not be listed."""
    probes: Callable[[str], Sequence[Json] | None] = field(default=lambda _: None)
    """The failing probes of the Pod with a UID, or None if its kubelet cannot be asked."""

    def events(self, namespace: str = "") -> list[Json]:
        """Return the events, without those on what the lab lacks: that is no object's fault."""
        events = self.all("events", namespace)
        return [event for event in events if event.get("reason") != NOT_IMPLEMENTED]

    @cached_property
    def _events(self) -> dict[str, list[Json]]:
        events: dict[str, list[Json]] = {}
        for event in self.events():
            events.setdefault(event["involvedObject"].get("uid", ""), []).append(event)
        return events

    def events_of(self, obj: Json, container: str = "") -> list[Json]:
        """Return the events about an object, or about one container of a Pod."""
        events = self._events.get(obj["metadata"].get("uid"), [])
        suffix = f"{{{container}}}" if container else ""
        return [
            item for item in events if item["involvedObject"].get("fieldPath", "").endswith(suffix)
        ]

    def all(self, resource: str, namespace: str = "") -> list[Json]:
        prefix = f"{resource}/{namespace}/" if namespace else ""
        return [obj.value for obj in self.view.every(resource, prefix)]

    def pods_of(self, owner: Json) -> list[Json]:
        """Return the Pods that a workload or Service selects, ready ones first."""
        selector = selector_of(owner)
        if selector and "template" not in owner["spec"]:
            selector = {"matchLabels": selector}
        pods = self._candidates(selector, namespace_of(owner)) if selector else []
        pods = [pod for pod in pods if matches(selector, labels_of(pod))]
        return sorted(pods, key=lambda pod: (is_terminating(pod), not is_ready(pod)))

    def _candidates(self, selector: Json, namespace: str) -> list[Json]:
        """Return the Pods that have the rarest of a selector's labels."""
        labels = selector.get("matchLabels")
        if not labels:
            return self.all("pods", namespace)
        self.view.index("pods", "label", lambda pod: _label_keys(namespace_of(pod), labels_of(pod)))
        buckets = [self.view.by("pods", "label", key) for key in _label_keys(namespace, labels)]
        return [pod.value for pod in min(buckets, key=len)]

    def workloads_behind(self, service: Json) -> dict[str, Json]:
        """Return the workloads whose template has the labels that a Service selects, by key."""
        selector, workloads = service["spec"].get("selector"), {}
        for resource in WORKLOADS if selector else ():
            for workload in self.all(resource, namespace_of(service)):
                if selector.items() <= labels_of(workload["spec"]["template"]).items():
                    workloads[key_of(resource, workload)] = workload
        return workloads

    def owned(self, resource: str, owner: Json) -> list[Json]:
        self.view.index(resource, "owner", _owner_uids)
        owned = self.view.by(resource, "owner", owner["metadata"].get("uid"))
        return [obj.value for obj in owned if namespace_of(owner) in ("", namespace_of(obj.value))]

    def owned_pods(self, workload: Json) -> list[Json]:
        """Return a workload's own Pods. Its selector may match others too."""
        owners = [workload, *self.owned("replicasets.apps", workload)]
        return [pod for owner in owners for pod in self.owned("pods", owner)]

    def pods_behind(self, resource: str, obj: Json) -> list[Json]:
        """Return the Pods that an object of any kind owns, selects, scales or is used by."""
        namespace, name = namespace_of(obj), name_of(obj)
        pods = self.all("pods", namespace)
        if resource in ("configmaps", "secrets", CLAIMS):
            return [pod for pod in pods if (resource, name) in referenced_objects(pod)]
        if resource == "serviceaccounts":
            return [pod for pod in pods if pod["spec"].get("serviceAccountName") == name]
        if resource in (POLICIES, BUDGETS):
            selector = obj["spec"].get("podSelector", obj["spec"].get("selector"))
            return [pod for pod in pods if matches(selector, labels_of(pod))]
        if resource in ("endpoints", SLICES):
            service_name = labels_of(obj).get("kubernetes.io/service-name", name)
            service = self.view.value(f"services/{namespace}/{service_name}")
            return self.pods_of(service) if service else []
        owners = [obj]
        if resource == "horizontalpodautoscalers.autoscaling":
            target = obj["spec"]["scaleTargetRef"]
            workload = self.view.value(
                f"{resource_of(target['kind'])}/{namespace}/{target['name']}"
            )
            owners = [workload] if workload else []
        for owned in (*WORKLOADS, "jobs.batch"):
            owners += self.owned(owned, obj)
        return [pod for owner in owners for pod in self.owned_pods(owner)]

    @property
    def names(self) -> set[str]:
        """The short names of all Services."""
        return set(map(name_of, self.all("services")))

    def variables(self, pod: Json) -> dict[str, str]:
        """Return the variables that a Pod got at its start as literals or from ConfigMaps."""
        namespace, started = namespace_of(pod), self.started(pod)

        def data(reference: Json) -> Json:
            config_map = self.view.value(f"configmaps/{namespace}/{reference.get('name')}")
            return (config_map or {}).get("data") or {}

        variables: dict[str, str] = {}
        for container in serving_specs(pod["spec"]):
            for source in container.get("envFrom") or ():
                variables |= data(source.get("configMapRef", {}))
            for entry in container.get("env") or ():
                reference = entry.get("valueFrom", {}).get("configMapKeyRef", {})
                value = entry.get("value") or data(reference).get(reference.get("key"), "")
                variables[entry["name"]] = value
            if running := started.get(container["name"]):
                names = [name for name in running.variables if variables.get(name)]
                variables |= {name: running.variables[name] for name in names}
        return variables

    def workloads(self, namespace: str) -> dict[str, list[Json]]:
        """Return a namespace's Pods by workload. Any other Pod that has not ended is its own."""
        members: dict[str, list[Json]] = {}
        for resource in WORKLOADS:
            members |= {name_of(obj): self.pods_of(obj) for obj in self.all(resource, namespace)}
        owned = {name_of(pod) for pods in members.values() for pod in pods}
        for pod in self.all("pods", namespace):
            if name_of(pod) not in owned and not has_ended(pod):
                members.setdefault(name_of(pod), []).append(pod)
        return members

    def pod_at(self, address: str) -> Json | None:
        pods = [pod for pod in self.all("pods") if address_of(pod) == address]
        return next((pod for pod in pods if not pod["spec"].get("hostNetwork")), None)

    def node_addresses(self) -> dict[str, str]:
        """Return the names of the nodes by address."""
        names = {}
        for node in self.all("nodes"):
            for entry in node.get("status", {}).get("addresses") or ():
                if entry["type"].endswith("IP"):
                    names[entry["address"]] = name_of(node)
        return names

    def server(self, pod: Json) -> Server:
        sockets = self.observe(node_of(pod), pod["metadata"].get("uid", ""))
        return Server(f"Pod {name_of(pod)}", f"{kubectl(pod)} exec {name_of(pod)} --", sockets)


def _label_keys(namespace: str, labels: Mapping[str, str]) -> list[str]:
    return [f"{namespace} {key}={value}" for key, value in labels.items()]


def _owner_uids(obj: Json) -> list[str]:
    return [reference["uid"] for reference in obj["metadata"].get("ownerReferences") or ()]


def cluster_of(pods: Sequence[Json]) -> Cluster:
    """Return the facts of a cluster of which only some Pods are known."""
    view = View()
    for pod in pods:
        view.put(key_of("pods", pod), pod, 1)
    return Cluster(view)


def name_of(obj: Json) -> str:
    return str(obj["metadata"]["name"])


def namespace_of(obj: Json) -> str:
    return str(obj["metadata"].get("namespace", ""))


def key_of(resource: str, obj: Json) -> str:
    return "/".join(filter(None, (resource, namespace_of(obj), name_of(obj))))


def event_time_s(event: Json) -> float:
    """Return when an event last occurred."""
    return seconds_of(event.get("lastTimestamp") or event.get("eventTime"))


def is_system(obj: Json) -> bool:
    """Return whether an object is part of Kubernetes or of the lab's proxies."""
    is_api = (namespace_of(obj), name_of(obj)) == ("default", "kubernetes")
    is_proxy = namespace_of(obj) == INGRESS_NAMESPACE or GATEWAY_NAME_LABEL in labels_of(obj)
    return is_api or is_proxy or namespace_of(obj) == "kube-system"


def labels_of(obj: Json) -> Mapping[str, str]:
    return obj.get("metadata", {}).get("labels") or {}


def address_of(pod: Json) -> str:
    return "" if has_ended(pod) else str(pod.get("status", {}).get("podIP") or "")


def kubectl(obj: Json) -> str:
    """Return the start of a command for an object's namespace."""
    return "kubectl" if namespace_of(obj) in ("", "default") else f"kubectl -n {namespace_of(obj)}"


def subject_of(obj: Json) -> Subject:
    return Subject(obj["kind"], name_of(obj), namespace_of(obj))


def describe_command(obj: Json) -> str:
    return f"{kubectl(obj)} describe {obj['kind'].lower()} {name_of(obj)}"


def label_text(labels: Mapping[str, str]) -> str:
    pairs = [f"{key}={value}" for key, value in sorted(labels.items()) if not key.endswith("-hash")]
    return ",".join(pairs) or "no labels"


def why_unready(pod: Json) -> str:
    """Return why a Pod is not ready, as the predicate of a sentence, or "" if it is."""
    status = pod.get("status", {})
    if is_terminating(pod):
        return "is terminating"
    if is_ready(pod):
        return ""
    if has_ended(pod):
        return f"has ended ({status['phase']})"
    if not node_of(pod):
        messages = [entry.get("message") for entry in conditions_of(status)]
        return f"is Pending, without a node: {listed(filter(None, messages), 'not scheduled yet')}"
    containers = containers_of(pod)
    if lingering := _why_incomplete(containers):
        return lingering
    for container in containers:
        if reason := _why_container_unready(container):
            return reason
    met = {entry["type"] for entry in conditions_of(status) if entry["status"] == "True"}
    gates = [gate["conditionType"] for gate in pod["spec"].get("readinessGates") or ()]
    if "ContainersReady" in met and (unmet := [gate for gate in gates if gate not in met]):
        return (
            f"is not ready until a controller sets the condition {listed(unmet)} (readinessGates)"
        )
    return f"is {status.get('phase', 'Pending')} on node {node_of(pod)}, but not ready"


def _why_container_unready(container: PodContainer) -> str:
    """Return how a container keeps its Pod from being ready, or ""."""
    if container.role == "init container":
        return "" if container.is_ready else f"waits for its init container {container.name}"
    if container.has_finished:
        return ""
    if not container.is_running:
        reason = _why_not_running(container)
        return f"is not running its {container.role} {container.name} ({reason})"
    if container.status.get("started") is False:
        return f"has not passed the startup probe of {container.name}"
    probe = container.spec.get("readinessProbe")
    if container.is_ready or not probe:
        return ""
    check = probe.get("httpGet") or probe.get("tcpSocket")
    detail = f" (port {check['port']} {check.get('path', 'TCP')})" if check else ""
    return f"does not pass its readiness probe{detail}"


def _why_incomplete(containers: Sequence[PodContainer]) -> str:
    """Return which containers keep a Pod running after the others have succeeded, or ""."""
    main = [container for container in containers if container.role == "container"]
    finished = [container.name for container in main if container.has_finished]
    running = [container.name for container in main if container.is_running]
    if not (finished and running) or len(finished + running) < len(main):
        return ""
    return (
        f"cannot complete while its container {listed(running)} runs, although {listed(finished)} "
        "has succeeded. A sidecar that should end with the others belongs in `initContainers`, "
        "with `restartPolicy: Always`"
    )


def _why_not_running(container: PodContainer) -> str:
    """Return the reason that `kubectl get pods` shows, with the fact behind it."""
    current = container.waiting or container.termination
    reason = str(current.get("reason") or "no reason given")
    if reason in ("ErrImagePull", "ImagePullBackOff"):
        return f"{reason}: cannot pull {container.status['image']}"
    if reason == "CrashLoopBackOff":
        current = container.last_termination
    if "exitCode" in current:
        return f"{reason}: exit code {current['exitCode']}"
    return f"{reason}: {current['message']}" if current.get("message") else reason


def why_no_endpoints(cluster: Cluster, service: Json, port: Json | None) -> tuple[str, str]:
    """Return why a Service has no ready endpoint, and the command that shows it."""
    name, selector, prefix = name_of(service), service["spec"].get("selector"), kubectl(service)
    slices = f"{prefix} get endpointslices -l kubernetes.io/service-name={name}"
    if not selector:
        return f"Service {name} has no selector, and no ready endpoint for this port", slices
    pods = [pod for pod in cluster.pods_of(service) if not is_terminating(pod)]
    if not pods:
        return _why_no_pods(cluster, service)
    pod, target = pods[0], (port or {}).get("targetPort")
    command = f"{prefix} describe pod {name_of(pod)}"
    if not is_ready(pod):
        return f"Service {name} has no ready Pod: {name_of(pod)} {why_unready(pod)}", command
    protocol = (port or {}).get("protocol")
    declared = declared_ports(pod)
    names = [item["name"] for item in declared if "name" in item and item["protocol"] == protocol]
    if isinstance(target, str) and target not in names:
        finding = f"the targetPort of Service {name} is the name {target}, and Pod {name_of(pod)}"
        return f"{finding} has no such port (its named ports: {listed(names)})", command
    return f"Service {name} has no ready endpoint yet", slices


def _why_no_pods(cluster: Cluster, service: Json) -> tuple[str, str]:
    selector, namespace = service["spec"]["selector"], namespace_of(service)
    for key, workload in cluster.workloads_behind(service).items():
        kind, is_zero = WORKLOADS[key.partition("/")[0]], workload["spec"].get("replicas") == 0
        state = "is scaled to 0 replicas" if is_zero else "has no Pods with these labels"
        subject = f"Service {name_of(service)} selects {label_text(selector)}"
        command = f"{kubectl(service)} describe {kind.lower()} {name_of(workload)}"
        return f"{subject}, and {kind} {name_of(workload)} {state}", command

    def similarity(pod: Json) -> tuple[bool, int]:
        shared = selector.items() & labels_of(pod).items()
        return name_of(pod).startswith(name_of(service)), len(shared)

    finding = f"the selector of Service {name_of(service)}, {label_text(selector)}, matches no Pod"
    pods = [pod for pod in cluster.all("pods") if not is_terminating(pod)]
    elsewhere = [namespace_of(pod) for pod in pods if selector.items() <= labels_of(pod).items()]
    near = [pod for pod in pods if namespace_of(pod) == namespace and any(similarity(pod))]
    if near:
        closest = max(near, key=similarity)
        finding += f"; {name_of(closest)} has {label_text(labels_of(closest))}"
    elif elsewhere:
        finding += f" in its namespace, {namespace}; such Pods are in {listed(elsewhere)}"
    else:
        neighbors = [labels_of(pod) for pod in pods if namespace_of(pod) == namespace]
        for key, value in selector.items():
            values = {labels[key] for labels in neighbors if key in labels}
            if similar := get_close_matches(value, values, n=1, cutoff=0.66):
                finding += f"; a Pod has the similar label {key}={similar[0]}"
    return finding, f"{kubectl(service)} get pods --show-labels"
