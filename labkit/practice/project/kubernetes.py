"""Trials of the project's manifests and Helm chart, in a cluster of one node."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.crash_loop import is_crash_looping
from labkit.base.kubeapi.programs import find_program
from labkit.client import LabClient
from labkit.commands.kubectl.serialization import read_yaml
from labkit.commands.lab import gateway
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container, ExecResult
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.instances import Shell
from labkit.practice.project.builds import valid_references
from labkit.practice.project.trial import PORT, Trial, Unmet, require, tail

_Object = dict[str, Any]
_VISITOR = "check-visitor"
# Policies add up, so this one frees the visitor from a project's default denial of egress.
_VISITOR_POLICY = f"""apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{name: {_VISITOR}}}
spec: {{podSelector: {{matchLabels: {{run: {_VISITOR}}}}}, policyTypes: [Egress], egress: [{{}}]}}
"""


class KubeTrial(Trial):
    """The manifests in `k8s`. `workloads` holds those of `web` and `redis`."""

    objects: list[_Object]
    workloads: dict[str, _Object]
    default_namespace = "default"
    unreachable_hint = (
        f"The Pods are ready. Check the Service's selector, its port 80 and its targetPort {PORT}, "
        "and that no NetworkPolicy keeps other Pods from web."
    )

    def namespace_of(self, obj: _Object) -> str:
        return str(obj["metadata"].get("namespace") or self.default_namespace)

    @property
    def namespace(self) -> str:
        """The namespace of `web`, and of the visitor."""
        return self.namespace_of(self.workloads["web"])

    def kubectl(self, line: str, stdin: str = "") -> str:
        """Run kubectl in the namespace of `web`."""
        return self.run(f"kubectl -n {self.namespace} {line}", stdin)

    def read(self) -> dict[str, bytes]:
        """Return the files of manifests by name."""
        self.require_file("k8s")
        return {
            f"k8s/{path.name}": path.read_bytes()
            for path in sorted(self.directory.glob("k8s/*"))
            if path.suffix in (".yaml", ".yml", ".json") and path.is_file()
        }

    def load(self) -> None:
        self.objects = [obj for name, data in self.read().items() for obj in _parse(data, name)]
        self.workloads = {
            "web": self.find("web", "Deployment"),
            "redis": self.find("redis", "Deployment", "StatefulSet"),
        }
        self.name = self.namespace
        self._validate()

    def _validate(self) -> None:
        for name, workload in self.workloads.items():
            actual = self.namespace_of(self.find(name, "Service"))
            namespace = self.namespace_of(workload)
            expected = f"the Service {name} in its Pods' namespace, {namespace}"
            require(actual == namespace, f"it is in {actual}", expected)
        counts = Counter(
            f"the {obj['kind']} {self.namespace_of(obj)}/{obj['metadata']['name']}"
            for obj in self.objects
            if obj["kind"] != "Namespace"
        )
        for name, count in counts.items():
            expected = "each object is defined once, because the last definition would win"
            require(count == 1, f"{name} is defined {count} times", expected)
        for key in ("hostPath", "hostPort", "hostNetwork", "volumeName", "externalIPs"):
            expected = "nothing that ties the application to one cluster"
            require(not any(values_of(self.objects, key)), f"a manifest sets {key}", expected)
        match self.workloads["redis"]:
            # Otherwise chance would decide whether a vote seems to be counted.
            case {"kind": "Deployment", "spec": {"replicas": int(count)}} if count > 1:
                raise Unmet(f"it has {count}", "one replica of redis: each would have other votes")
        images = [str(container.get("image")) for container in containers_in(self.workloads["web"])]
        has_image = self.image in map(self.own_image, images)
        require(has_image, f"web has {', '.join(images)}", f"web has the image {self.image}")

    def find(self, name: str, *kinds: str) -> _Object:
        """Return the only manifest with this name and one of these kinds."""
        matches = [o for o in self.objects if o["kind"] in kinds and o["metadata"]["name"] == name]
        expected = f"one {' or '.join(kinds)} named {name}"
        require(len(matches) == 1, f"there are {len(matches)}", expected)
        return matches[0]

    def images(self) -> set[str]:
        return valid_references(c.get("image") for c in containers_in(self.objects))

    def deploy(self, options: str = "") -> None:
        self._prepare()
        self.run(f"kubectl apply -f k8s {options}")

    def _prepare(self) -> None:
        """Start the cluster, with the namespaces that the manifests name and a visitor."""
        self.provide_images(self.images())
        with closing(LabClient(f"unix://{self.paths.lab_socket}", timeout_s=None)) as lab:
            lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})
        if any("gateway.networking" in str(obj.get("apiVersion")) for obj in self.objects):
            gateway.enable(str(self.paths.kubeconfig))
        for name in {self.default_namespace, *map(self.namespace_of, self.objects)} - {"default"}:
            namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": self._metadata(name)}
            self.run("kubectl apply -f -", json.dumps(namespace))
        kubectl = f"kubectl -n {self.namespace}"
        if self.set_up(f"{kubectl} get pod {_VISITOR} --ignore-not-found"):
            return
        # A Pod is refused until a controller has created its account.
        self.set_up(f"{kubectl} wait --for=create serviceaccount/default --timeout=120s")
        image = "--image busybox --image-pull-policy IfNotPresent"
        self.set_up(f"{kubectl} run {_VISITOR} {image} -- sleep 1h")
        if any(obj["kind"] == "NetworkPolicy" for obj in self.objects):
            self.set_up(f"{kubectl} create -f -", _VISITOR_POLICY)
        self.set_up(f"{kubectl} wait --for=condition=Ready pod/{_VISITOR} --timeout=120s")

    def _metadata(self, namespace: str) -> _Object:
        return {"name": namespace}

    def live(self, resource: str) -> list[_Object]:
        """Return the cluster's objects of a resource, in all of the project's namespaces."""
        namespaces = sorted(set(map(self.namespace_of, self.objects)))
        return [obj for name in namespaces for obj in self.world.objects(resource, name)]

    def pods(self, service: str) -> list[_Object]:
        """Return the Pods of the workload `web` or `redis` that are not terminating."""
        pods = self.world.objects("pods", self.namespace_of(self.workloads[service]))
        return [
            pod
            for pod in pods
            if _workload_of(pod) == service and "deletionTimestamp" not in pod["metadata"]
        ]

    @property
    def node(self) -> World:
        [node] = self.world.objects("nodes", "")
        return self.world.on(node["metadata"]["name"])

    def containers(self, service: str) -> list[Container]:
        containers = []
        for pod in self.pods(service):
            of_pod = f"io.kubernetes.pod.uid={pod['metadata']['uid']}"
            for container in pod["spec"]["containers"]:
                of_name = f"io.kubernetes.container.name={container['name']}"
                containers += self.node.containers(label=[of_pod, of_name])
        return containers

    def shells(self, service: str) -> list[Shell]:
        return [
            partial(self.world.pod_exec, pod["metadata"]["name"], namespace=self.namespace_of(pod))
            for pod in self.pods(service)
            if any("running" in s["state"] for s in pod["status"].get("containerStatuses", ()))
        ]

    def replace_redis(self) -> None:
        """Delete Redis' Pod."""
        for pod in self.pods("redis"):
            self.run(f"kubectl -n {self.namespace_of(pod)} delete pod {pod['metadata']['name']}")

    def address(self) -> str:
        return "web"

    def _statuses(self) -> list[_Object]:
        pods = (*self.pods("redis"), *self.pods("web"))
        return [status for pod in pods for status in pod["status"].get("containerStatuses", ())]

    def _stuck(self) -> list[str]:
        """Describe each container that waits for more than its start."""
        lines = []
        for status in self._statuses():
            problem = status["state"].get("waiting") or status["state"].get("terminated") or {}
            reason = problem.get("reason", "")
            if "ImagePull" in reason and self.own_image(status["image"]) != self.image:
                raise CannotJudge(
                    f"the disposable lab cannot pull {status['image']}",
                    hint="set `imagePullPolicy: IfNotPresent`",
                )
            if is_crash_looping(status) or "terminated" in status["state"]:
                is_stuck = status["restartCount"] >= 2  # an application may exit until Redis is up
            else:
                is_stuck = bool(re.search("BackOff|Err|Invalid", reason))
            if is_stuck:
                lines.append(f"{status['name']}: {problem.get('message', reason)}")
        return lines

    def has_ended(self) -> bool:
        return bool(self._stuck())

    def is_up(self) -> bool:
        return bool(self.shells("web")) and all(status["ready"] for status in self._statuses())

    def diagnosis(self) -> str:
        pods = self.set_up(f"kubectl -n {self.namespace} get pods -l run!={_VISITOR}")
        return "\n".join([tail(pods), *self._stuck()[:1], super().diagnosis()])

    def visit(self, script: str) -> ExecResult:
        with recording():
            return self.world.pod_exec(_VISITOR, ["sh", "-c", script], self.namespace)


class ChartTrial(KubeTrial):
    """The chart in `chart`, installed as the release `poll` in the namespace `poll`."""

    values = ""
    default_namespace = "poll"

    def read(self) -> dict[str, bytes]:
        self.require_file("chart/Chart.yaml")
        line = f"template poll ./chart -n poll --skip-tests {self.values}"
        return {"chart": self.render(line, program=_helm()).encode()}

    def deploy(self, options: str = "") -> None:
        self._prepare()
        self.run(f"upgrade --install poll ./chart -n poll {self.values} {options}", program=_helm())

    def upgrade(self, values: str) -> None:
        """Upgrade the release with `--set values`."""
        self.run(f"upgrade poll ./chart -n poll --set {values}", program=_helm())

    def _metadata(self, namespace: str) -> _Object:
        # With these, Helm adopts a namespace that the chart defines too.
        release = {"meta.helm.sh/release-name": "poll", "meta.helm.sh/release-namespace": "poll"}
        labels = {"app.kubernetes.io/managed-by": "Helm"}
        return {"name": namespace, "labels": labels, "annotations": release}


def values_of(document: object, *keys: str) -> Iterator[Any]:
    """Yield the values of these keys at any depth of a document, which may be invalid."""
    if isinstance(document, dict):
        yield from (document[key] for key in keys if key in document)
        document = list(document.values())
    if isinstance(document, list):
        for item in document:
            yield from values_of(item, *keys)


def containers_in(document: object) -> Iterator[_Object]:
    """Yield the containers in manifests that the cluster has not validated yet."""
    for containers in values_of(document, "containers", "initContainers"):
        if isinstance(containers, list):
            yield from (container for container in containers if isinstance(container, dict))


def _workload_of(pod: _Object) -> str:
    for owner in pod["metadata"].get("ownerReferences", ()):
        if owner["kind"] == "ReplicaSet":
            return str(owner["name"].rpartition("-")[0])
        if owner["kind"] == "StatefulSet":
            return str(owner["name"])
    return ""


def _helm() -> str:
    helm = find_program("helm")
    if helm is None:
        raise CannotJudge("helm is not installed", hint="labkit tools install helm")
    return helm


def _parse(data: bytes, name: str) -> list[_Object]:
    try:
        documents = list(read_yaml(data, name))
    except LabkitError as error:
        raise Unmet(error.message, "valid manifests") from None
    objects: list[Any] = []
    for document in documents:
        items = document.get("items")
        objects += items if isinstance(items, list) else [document]
    for obj in objects:
        match obj:
            case {"kind": str(), "metadata": {"name": str()}}:
                continue
        raise Unmet(f"an object in {name} lacks one", "a `kind` and a `metadata.name`")
    return objects
