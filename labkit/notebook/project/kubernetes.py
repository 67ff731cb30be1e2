"""Trials of the project's manifests and Helm chart, in a namespace of their own."""

from __future__ import annotations

import json
import re
from contextlib import closing, suppress
from functools import cached_property, partial
from typing import Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.polling import wait_until
from labkit.client import LabClient
from labkit.client.ownership import acting_for
from labkit.commands.kubectl.serialization import read_yaml
from labkit.commands.lab import gateway
from labkit.kubeapi.programs import find_program
from labkit.notebook.drills.model import Shell
from labkit.notebook.grading.state.world import ExecResult
from labkit.notebook.project.trial import OWNER, START_S, Trial, Unmet, require, tail

__all__ = ["ChartTrial", "KubeTrial"]

_Object = dict[str, Any]
_WORKLOADS = ("Deployment", "StatefulSet")
_APPLIED_KINDS = (
    *_WORKLOADS,
    *("Service", "ConfigMap", "Secret", "PersistentVolumeClaim", "ServiceAccount", "Role"),
    *("RoleBinding", "NetworkPolicy", "PodDisruptionBudget", "Gateway", "HTTPRoute"),
)
"""The kinds that have no effect outside their namespace. An Ingress shares its controller."""


class KubeTrial(Trial):
    """The manifests in `k8s`, on the lab's cluster or else on a temporary one."""

    objects: list[_Object]

    def kubectl(self, line: str, stdin: str = "") -> str:
        """Run kubectl in the trial's namespace."""
        return self.run(f"kubectl -n {self.name} {line}", stdin)

    def read(self) -> dict[str, bytes]:
        """Return the files of manifests by name."""
        self.require_file("k8s")
        return {
            f"k8s/{path.name}": path.read_bytes()
            for path in sorted(self.directory.glob("k8s/*"))
            if path.suffix in (".yaml", ".yml", ".json") and path.is_file()
        }

    def load(self) -> None:
        """Read the manifests, without what would collide with the learner's instance."""
        self.objects = []
        for obj in (obj for name, data in self.read().items() for obj in _parse(data, name)):
            if obj["kind"] in _APPLIED_KINDS:
                self.objects.append(obj)
                obj["metadata"].pop("namespace", None)
                self._isolate(obj)
            elif obj["kind"] != "Namespace":
                self.notify(f"The check leaves out the {obj['kind']} {obj['metadata']['name']}.")
        names = {(obj["kind"], obj["metadata"]["name"]) for obj in self.objects}
        require(("Deployment", "web") in names, "there is no Deployment named web")
        require(names & {(k, "redis") for k in _WORKLOADS}, "there is no Deployment named redis")
        for kind, name in names:
            count = sum((o["kind"], o["metadata"]["name"]) == (kind, name) for o in self.objects)
            require(count == 1, f"the {kind} {name} is defined {count} times; the last would win")
        for name in ("web", "redis"):
            require(("Service", name) in names, f"there is no Service named {name}")
        require(self.image in json.dumps(self.objects), "web does not use the image poll:1")

    def _isolate(self, value: object) -> None:
        if isinstance(value, dict):
            for key in ("hostPath", "hostPort", "hostNetwork", "volumeName", "externalIPs"):
                require(not value.get(key), f"`{key}` ties the application to one cluster")
            value.pop("nodePort", None)
            if isinstance(image := value.get("image"), str):
                require(image not in ("poll", "poll:latest"), "nodes pull `latest`; use poll:1")
                value["image"] = self.own_image(image)
            value = list(value.values())
        for item in value if isinstance(value, list) else ():
            self._isolate(item)

    @cached_property
    def _namespace(self) -> str:
        """Create the namespace with its visitor, and the cluster if there is none."""
        with closing(LabClient(timeout_s=None)) as lab:
            is_absent = lab.json("GET", "/v1/kube")["state"] == "absent"
            with acting_for(OWNER if is_absent else None):
                lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})
        self.set_up(f"kubectl create namespace {self.name}")
        account = "serviceaccount/default"  # a Pod is refused until a controller has created it
        self.set_up(f"kubectl -n {self.name} wait --for=create {account} --timeout=120s")
        image = "--image busybox --image-pull-policy IfNotPresent"
        self.set_up(f"kubectl -n {self.name} run visitor {image} -- sleep 1h")
        self.set_up(f"kubectl -n {self.name} wait --for=condition=Ready pod/visitor --timeout=120s")
        return self.name

    def deploy(self, options: str = "") -> None:
        namespace = self._namespace
        if any(obj["kind"] in ("Gateway", "HTTPRoute") for obj in self.objects):
            gateway.enable(str(self.paths.kubeconfig))
        manifests = json.dumps({"apiVersion": "v1", "kind": "List", "items": self.objects})
        try:
            self.run(f"kubectl -n {namespace} apply {options} -f -", manifests)
        except Unmet as error:
            lines = [line for line in str(error).splitlines() if not line.endswith(" created")]
            raise Unmet("\n".join(lines)) from None

    def pods(self, service: str) -> list[_Object]:
        """Return the Pods of the workload `web` or `redis` that are not terminating."""
        return [
            pod
            for pod in self.world.objects("pods", self.name)
            if service in (pod["metadata"]["name"].rsplit("-", n)[0] for n in (1, 2))
            and "deletionTimestamp" not in pod["metadata"]
        ]

    def shells(self, service: str) -> list[Shell]:
        return [
            partial(self.world.pod_exec, pod["metadata"]["name"], namespace=self.name)
            for pod in self.pods(service)
            if any("running" in s["state"] for s in pod["status"].get("containerStatuses", ()))
        ]

    def replace_redis(self) -> None:
        """Delete Redis' Pod, and wait for the next one."""
        self.kubectl("delete pod " + " ".join(p["metadata"]["name"] for p in self.pods("redis")))
        wait_until(lambda: bool(self.shells("redis")), START_S, every_s=0.5)

    def address(self) -> str:
        return "web"

    def _stuck(self) -> list[tuple[str, _Object]]:
        """Return the name and state of each container that waits for more than its start."""
        return [
            (pod["metadata"]["name"], waiting)
            for pod in (*self.pods("redis"), *self.pods("web"))
            for status in pod["status"].get("containerStatuses", ())
            if (waiting := status["state"].get("waiting"))
            and re.search("BackOff|Error", waiting.get("reason", ""))
        ]

    def has_ended(self) -> bool:
        return bool(self._stuck())

    def diagnosis(self) -> str:
        stuck = self._stuck()[:1]
        lines = [f"{name}: {state.get('message', state['reason'])}" for name, state in stuck]
        lines = lines or [tail(self.kubectl("get pods -l run!=visitor"))]
        with suppress(Unmet):
            lines.append(tail(self.kubectl(f"logs {stuck[0][0] if stuck else 'deploy/web'}"), 3))
        return "\n".join(lines)

    def visit(self, script: str) -> ExecResult:
        return self.world.pod_exec("visitor", ["sh", "-c", script], self.name)


class ChartTrial(KubeTrial):
    """The chart in `chart`. Helm only renders it, so no release of the learner's is involved."""

    values = ""

    def read(self) -> dict[str, bytes]:
        if (helm := find_program("helm")) is None:
            raise CommandError(
                "cannot check the chart: helm is not installed", hint="labkit tools install helm"
            )
        self.require_file("chart/Chart.yaml")
        line = f"template poll ./chart -n {self.name} {self.values}"
        return {"chart": self.run(line, program=helm).encode()}

    def upgrade(self, values: str) -> None:
        """Deploy the chart again with `--set values`."""
        self.values = f"--set {values}"
        self.load()
        self.deploy()


def _parse(data: bytes, name: str) -> list[_Object]:
    try:
        objects = list(read_yaml(data, name))
    except LabkitError as error:
        raise Unmet(error.message) from None
    for obj in objects:
        metadata = obj.get("metadata")
        is_named = isinstance(metadata, dict) and isinstance(metadata.get("name"), str)
        require(is_named and isinstance(obj["kind"], str), f"{name}: a {obj['kind']} has no name")
    return objects
