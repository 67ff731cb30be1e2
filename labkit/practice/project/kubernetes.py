"""Trials of the project's manifests, kustomization or chart, in a cluster of one node."""

from __future__ import annotations

import json
import re
import shlex
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress
from functools import cached_property, partial
from pathlib import Path

from labkit.base.errors import CommandError, LabkitError
from labkit.base.kubeapi.crash_loop import is_crash_looping
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL
from labkit.base.kubeapi.metadata import is_owned_by, labels_of, owners_of
from labkit.base.kubeapi.programs import find_program
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client.kustomize import build_confined
from labkit.client.selection import Selection
from labkit.commands.lab import gateway
from labkit.commands.manifest_files import is_kustomization
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container, ExecResult
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.world import World
from labkit.load.application import FILE, Application, repository_of
from labkit.load.exchange import Target
from labkit.practice.drills.instances import Shell
from labkit.practice.project import manifests
from labkit.practice.project.builds import valid_references
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.manifests import WORKLOADS, images_of, name_of, of_kind
from labkit.practice.project.members import Member, member_of_job, member_of_pod
from labkit.practice.project.runner import Unmet, require, stdout_of, tail
from labkit.practice.project.trial import REQUEST_S, START_S, Trial

VISITOR = "check-visitor"
_VISITOR_NAMESPACE = "kube-public"
_DOOR = "check-door"
"""A NodePort Service for the entry's Pods, through which this process sends its writes."""


class KubeTrial(Trial):
    """The project's manifests or kustomization, or else its chart.

    `workloads` holds the objects of the services that the application's description names.
    """

    objects: list[JsonDict]
    workloads: dict[str, JsonDict]
    entry_service: JsonDict
    confined: list[JsonDict]
    """The workloads that must have least privilege."""

    def __init__(self, directory: Path, application: Application) -> None:
        super().__init__(directory, application)
        self._cluster: Future[None] | None = None

    # -- files -----------------------------------------------------------------------------------

    @property
    def has_chart(self) -> bool:
        return (self.directory / self.app.chart / "Chart.yaml").exists()

    @property
    def has_manifests(self) -> bool:
        """Whether the project has manifests, or names some."""
        is_named = self.app.manifests != Application.manifests
        return is_named or (self.directory / self.app.manifests[0]).exists()

    @property
    def uses_chart(self) -> bool:
        return self.has_chart and not (self.directory / self.app.manifests[0]).exists()

    @property
    def default_namespace(self) -> str:
        return self.app.namespace or (self.release if self.uses_chart else "default")

    @property
    def release(self) -> str:
        return re.sub("[_.]", "-", self.app.image)

    def is_kustomization(self, path: str) -> bool:
        return is_kustomization(self.directory / path)

    def helm_line(self, command: str, *options: str) -> str:
        """Return the arguments of a Helm command on the project's chart."""
        files = [word for path in self.app.values for word in ("-f", path)]
        chart = [self.release, f"./{self.app.chart}", "-n", self.default_namespace]
        return f"{command} {shlex.join([*chart, *files, *options])}"

    def rendered(self, *options: str) -> list[JsonDict]:
        """Return the objects of the chart."""
        self.require_file(f"{self.app.chart}/Chart.yaml", self._name_it("chart"))
        line = self.helm_line("template", "--skip-tests", *options)
        return manifests.parse(self.render(line, program=helm()).encode(), "the chart")

    def _name_it(self, key: str) -> str:
        return f"give its path as `{key}` in {FILE}"

    def _read(self, name: str) -> list[JsonDict]:
        self.require_file(name, self._name_it("manifests"))
        path = self.directory / name
        if self.is_kustomization(name):
            try:
                return manifests.parse(build_confined(path), name)
            except CommandError as error:
                raise Unmet(tail(error.message), "a kustomization that builds") from None
        files = [p for p in sorted(path.glob("*")) if p.suffix in manifests.SUFFIXES]
        return [
            obj
            for file in filter(Path.is_file, files if path.is_dir() else [path])
            for obj in manifests.read(file, str(file.relative_to(self.directory)))
        ]

    def stated_objects(self) -> list[JsonDict]:
        """Return the objects that the project's files describe."""
        if self.uses_chart:
            return self.rendered()
        return [obj for name in self.app.manifests for obj in self._read(name)]

    def load(self) -> None:
        self.adopt(self.stated_objects())
        manifests.require_portable(self.objects, self.default_namespace)
        workload = self.workloads[self.app.service]
        require(
            self._runs_image(workload),
            self.say("{service} has ") + ", ".join(images_of(workload)),
            self.say("{service} has the image ") + self.image,
        )
        for path in self.app.secrets.values():
            self.require_file(path)

    def adopt(self, objects: list[JsonDict]) -> None:
        """Find the application's services among its objects."""
        self.objects, app = objects, self.app
        self.confined = of_kind(objects, *WORKLOADS)
        self.workloads = {app.service: self.find(app.service, *WORKLOADS)}
        self.workloads |= {name: self.find(name, *WORKLOADS[:2]) for name in app.stores}
        # In a cluster, a Gateway may have taken the place of the proxy that Compose has.
        if app.entry != app.service and manifests.called(of_kind(objects, *WORKLOADS), app.entry):
            self.entry = app.entry
            self.workloads[app.entry] = self.find(app.entry, *WORKLOADS)
        self.entry_service = self.service_of(self.entry)

    def find(self, name: str, *kinds: str) -> JsonDict:
        """Return the only object of these kinds that a name of the description means."""
        candidates = of_kind(self.objects, *kinds)
        matches = self._matches(name, candidates)
        found = f"there are {len(matches)}"
        if matches:
            found += f": {', '.join(map(name_of, matches))}"
        elif candidates:
            found = f"there are only {', '.join(map(name_of, candidates))}"
        expected = f"one {' or '.join(kinds[:2])} named {name}, as {FILE} says"
        require(len(matches) == 1, found, expected)
        return matches[0]

    def _matches(self, name: str, candidates: list[JsonDict]) -> list[JsonDict]:
        """Return the objects that have a name, or else the image that Compose has under it."""
        matches = manifests.called(candidates, name)
        if name != self.app.service:
            if not matches and (image := self._compose_image(name)):
                return [obj for obj in candidates if image in _repositories_of(obj)]
            return matches
        # A chart names it after the release.
        matches = matches or manifests.called(candidates, self.release)
        own = list(filter(self._runs_image, candidates))
        is_misnamed = own and not any(obj in own for obj in matches)
        if is_misnamed and (self.uses_chart or self._compose_image(name)):
            # Workers may run the same image, but no Service leads to them.
            services = of_kind(self.objects, "Service")
            served = [obj for obj in own if any(manifests.selects(s, obj) for s in services)]
            return manifests.main_of(served or own)
        return matches

    def _compose_image(self, name: str) -> str:
        """Return the repository of a Compose service's image, or "" if there is no such service.

        The poll's milestones prescribe its names, so they are the same in all of its files.
        """
        compose = ComposeTrial(self.directory, self.app)
        if compose.has_file and not self.app.requirements:
            with suppress(Unmet), recording():
                if (service := (compose.model.get("services") or {}).get(name)) is not None:
                    return repository_of(service.get("image") or name)
        return ""

    def external_stores(self) -> list[str]:
        """Return the stores that only Compose runs, as when a cluster uses a managed database."""
        workloads = of_kind(self.stated_objects(), *WORKLOADS)
        absent = (name for name in self.app.stores if not self._matches(name, workloads))
        return list(filter(self._compose_image, absent))

    def _runs_image(self, workload: JsonDict) -> bool:
        return self.image in map(self.built_as, images_of(workload))

    def service_of(self, name: str) -> JsonDict:
        """Return the Service for one of `workloads`."""
        services = of_kind(self.objects, "Service")
        selecting = [item for item in services if manifests.selects(item, self.workloads[name])]
        if not selecting:
            workload = name_of(self.workloads[name])
            # One of that name is deployed all the same, so that the cluster shows what is wrong.
            selecting = self._matches(name, services) or manifests.called(services, workload)
            found = f"no selector of {', '.join(map(name_of, services))} matches their labels"
            require(
                len(selecting) == 1,
                found if services else "there is no Service",
                f"a Service for the Pods of {workload}",
            )

        def rank(service: JsonDict) -> tuple[bool, bool]:
            is_headless = service["spec"].get("clusterIP") == "None"
            return is_headless, name_of(service) != name_of(self.workloads[name])

        return min(selecting, key=rank)

    def images(self) -> set[str]:
        return valid_references(c.get("image") for c in manifests.containers_in(self.objects))

    def namespace_of(self, obj: JsonDict) -> str:
        return str(obj["metadata"].get("namespace") or self.default_namespace)

    @property
    def namespace(self) -> str:
        """The namespace of the application's service."""
        return self.namespace_of(self.workloads[self.app.service])

    @property
    def namespaces(self) -> list[str]:
        return sorted({self.default_namespace, *map(self.namespace_of, self.objects)})

    def reference(self, service: str) -> str:
        """Return a workload as kubectl names it, such as `deployment/web`."""
        return f"{self.workloads[service]['kind'].lower()}/{name_of(self.workloads[service])}"

    # -- the cluster -----------------------------------------------------------------------------

    def kubectl(self, line: str, stdin: str = "") -> str:
        """Run kubectl in the namespace of the application's service."""
        return self.run(f"kubectl -n {self.namespace} {line}", stdin)

    def wait_for_rollout(self, *services: str) -> None:
        for service in services:
            self.kubectl(f"rollout status {self.reference(service)} --timeout=150s")

    @property
    def load_subject(self) -> str:
        """What `load` is to send the application's requests to."""
        return f"service/{name_of(self.entry_service)}"

    def start_ahead(self) -> None:
        def start() -> None:
            with closing(self.lab_client()) as lab:
                lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})

        self._cluster = ThreadPoolExecutor(1).submit(start)

    def deploy(self) -> None:
        self.prepare()
        if self.uses_chart:
            if self._pulling_containers():
                raise CannotJudge(
                    f"the chart always pulls the image {self.app.image}, which only the check has",
                    hint=f"set its pull policy to IfNotPresent in a file of `values` in {FILE}",
                )
            line = self.helm_line("upgrade --install", "--timeout", "120s")
            result = self.attempt(line, program=helm())
            if result.exit_code and (explanation := self.explanation()):  # a hook has failed
                raise Unmet(f"{tail(result.output, 2)}\n{explanation}", "Helm installs the chart")
            stdout_of(result)
            return
        option = f"-n {self.app.namespace} " if self.app.namespace else ""
        if pulling := self._pulling_containers():
            # No registry has the build. Only this field of the learner's objects is changed.
            for container in pulling:
                container["imagePullPolicy"] = "IfNotPresent"
            listing = {"apiVersion": "v1", "kind": "List", "items": self.objects}
            self.run(f"kubectl {option}apply -f -", json.dumps(listing, default=str))
            return
        for path in self.app.manifests:
            flag = "-k" if self.is_kustomization(path) else "-f"
            self.run(f"kubectl {option}apply {flag} {shlex.quote(path)}")

    def _pulling_containers(self) -> list[JsonDict]:
        """Return the containers for which a node would ask a registry for the project's image."""

        def pulls(container: JsonDict) -> bool:
            image = str(container.get("image"))
            is_latest = image.rpartition("/")[2].partition(":")[2] in ("", "latest")
            policy = container.get("imagePullPolicy", "Always" if is_latest else "")
            return policy == "Always" and bool(self.built_as(image))

        return list(filter(pulls, manifests.containers_in(self.objects)))

    def prepare(self) -> None:
        """Give the cluster the project's namespaces and Secrets, and a visitor."""
        self.provide_images(self.images())
        assert self._cluster is not None, "the build starts it"
        self._cluster.result()
        if any("gateway.networking" in str(obj.get("apiVersion")) for obj in self.objects):
            gateway.enable(str(self.paths.kubeconfig), selection=Selection.isolated(self.paths))
        for name in set(self.namespaces) - {"default"}:
            namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": self._metadata(name)}
            self.run("kubectl apply -f -", json.dumps(namespace))
        for name, path in self.app.secrets.items():
            self.kubectl(f"create secret generic {name} --from-env-file {shlex.quote(path)}")
        # A policy may admit only the application's own proxy, but none applies to a node.
        self.add_visitor(
            _VISITOR_NAMESPACE, {"hostNetwork": True, "dnsPolicy": "ClusterFirstWithHostNet"}
        )

    def _metadata(self, namespace: str) -> JsonDict:
        if not self.uses_chart:
            return {"name": namespace}
        # With these, Helm adopts a namespace that the chart defines too.
        release = {
            "meta.helm.sh/release-name": self.release,
            "meta.helm.sh/release-namespace": self.default_namespace,
        }
        labels = {"app.kubernetes.io/managed-by": "Helm"}
        return {"name": namespace, "labels": labels, "annotations": release}

    def create(self, collection: str, obj: JsonDict) -> JsonDict:
        return dict(self.world.kube_api().request("POST", collection, {}, obj)[0])

    def add_visitor(self, namespace: str, fields: JsonDict) -> None:
        """Create a Pod that sends requests, with more `fields` in its specification."""
        # A Pod is refused until a controller has created its account.
        wait_until(lambda: bool(self.world.objects("serviceaccounts", namespace)), START_S)
        container = {"name": "shell", "image": "busybox", "command": ["sleep", "1h"]}
        spec = {"containers": [{**container, "imagePullPolicy": "IfNotPresent"}], **fields}
        metadata = {"name": VISITOR, "labels": {"run": VISITOR}}
        try:
            self.create(
                f"/api/v1/namespaces/{namespace}/pods", {"metadata": metadata, "spec": spec}
            )
        except LabkitError as error:
            raise CannotJudge(f"the check could not create its own Pod: {error.message}") from None

    def visitor_in(self, namespace: str) -> Shell:
        """Wait for the Pod of `add_visitor`, and return a shell in it."""

        def is_running() -> bool:
            pod = self.world.object("pods", VISITOR, namespace)
            return bool(pod["status"].get("phase") == "Running")

        if not wait_until(is_running, 2 * START_S, every_s=0.1):
            raise CannotJudge("the check's own Pod did not start", hint="labkit doctor")
        return partial(self.world.pod_exec, VISITOR, namespace=namespace)

    @cached_property
    def _visitor(self) -> Shell:
        return self.visitor_in(_VISITOR_NAMESPACE)

    def visit(self, script: str) -> ExecResult:
        with recording():
            return self._visitor(["sh", "-c", script])

    def live(self, resource: str) -> list[JsonDict]:
        """Return the cluster's objects of a resource, in all of the project's namespaces."""
        objects = (obj for name in self.namespaces for obj in self.world.objects(resource, name))
        return [obj for obj in objects if name_of(obj) not in (VISITOR, _DOOR)]

    def all_pods(self) -> list[JsonDict]:
        """Return the application's Pods that are not terminating."""
        return [pod for pod in self.live("pods") if "deletionTimestamp" not in pod["metadata"]]

    def pods(self, service: str) -> list[JsonDict]:
        """Return those of one of `workloads`."""
        return self.pods_of(self.workloads[service])

    def pods_of(self, workload: JsonDict) -> list[JsonDict]:
        return [
            pod
            for pod in self.world.objects("pods", self.namespace_of(workload))
            if _workload_of(pod) == name_of(workload) and "deletionTimestamp" not in pod["metadata"]
        ]

    def members(self) -> list[Member]:
        pods, jobs = self.all_pods(), self.live("jobs.batch")
        members = [member_of_job(job, [p for p in pods if is_owned_by(p, job)]) for job in jobs]
        members += [member_of_pod(p) for p in pods if not any(is_owned_by(p, j) for j in jobs)]
        # A quota or a missing account keeps a controller from creating any Pod.
        present = set(map(_workload_of, pods))
        for workload in of_kind(self.objects, *WORKLOADS):
            if manifests.replicas_of(workload) and name_of(workload) not in present:
                members.append(Member(name_of(workload), "starting"))
        return members

    @cached_property
    def _node(self) -> JsonDict:
        [node] = self.world.objects("nodes", "")
        return node

    @property
    def node(self) -> World:
        return self.world.on(name_of(self._node))

    def containers(self, service: str) -> list[Container]:
        return [container for pod in self.pods(service) for container in self.containers_of(pod)]

    def containers_of(self, pod: JsonDict) -> list[Container]:
        containers = []
        of_pod = f"io.kubernetes.pod.uid={pod['metadata']['uid']}"
        for container in pod["spec"]["containers"]:
            of_name = f"io.kubernetes.container.name={container['name']}"
            containers += self.node.containers(label=[of_pod, of_name])
        return containers

    def shells(self, service: str) -> list[Shell]:
        return [
            partial(self.world.pod_exec, name_of(pod), namespace=self.namespace_of(pod))
            for pod in self.pods(service)
            if any("running" in s["state"] for s in pod["status"].get("containerStatuses", ()))
        ]

    def has_store(self) -> bool:
        return True

    def replace_data_holders(self) -> None:
        """Delete the Pods that may hold data outside a volume."""
        pods = [pod for pod in self.all_pods() if _workload_of(pod)]
        pods = [pod for pod in pods if GATEWAY_NAME_LABEL not in labels_of(pod)]
        for namespace in sorted(set(map(self.namespace_of, pods))):
            names = [name_of(pod) for pod in pods if self.namespace_of(pod) == namespace]
            self.run(f"kubectl -n {namespace} delete pod {' '.join(names)}")

    # -- the way to the entry --------------------------------------------------------------------

    @property
    def unreachable_hint(self) -> str:
        return self.say(
            "The Pods are ready. Check the Service's selector, that its targetPort is {port}, "
            "and that no NetworkPolicy keeps other Pods from {entry}."
        )

    def port_of(self, service: JsonDict) -> JsonDict:
        """Return the port of a Service that serves plain HTTP, as the cluster has completed it."""
        live = self.world.object("services", name_of(service), self.namespace_of(service))
        ports = live["spec"].get("ports")
        require(ports, "it has none", f"a port in the Service {name_of(service)}")

        def rank(port: JsonDict) -> tuple[bool, bool]:
            is_http = port["port"] == 80 or port.get("name") == "http"
            return port["targetPort"] != self.app.port, not is_http

        return dict(min(ports, key=rank))

    def container_port(self, service: str, pod: JsonDict) -> int:
        """Return the port of a Pod to which the Service of one of `workloads` sends requests."""
        target = self.port_of(self.service_of(service))["targetPort"]
        ports = [port for ports in manifests.values_of(pod["spec"], "ports") for port in ports]
        named = (port["containerPort"] for port in ports if port.get("name") == target)
        return int(target if isinstance(target, int) else next(named, 0))

    def address(self) -> str:
        service = self.entry_service
        return f"{name_of(service)}.{self.namespace_of(service)}:{self.port_of(service)['port']}"

    def entrance(self, service: JsonDict, port: int, host: str = "localhost") -> Target:
        """Return where this process reaches a port of a NodePort or LoadBalancer Service."""
        wanted = f"{self.namespace_of(service)}/{name_of(service)}", port

        def find() -> list[JsonDict]:
            with closing(self.lab_client()) as lab:
                entrances = lab.json("GET", "/v1/kube")["entrances"]
            return [item for item in entrances if (item["service"], item["service_port"]) == wanted]

        if not (found := wait_until(find, START_S / 2, every_s=0.1)):
            raise CannotJudge(f"the lab opened no port for the Service {name_of(service)}")
        return Target(found[0]["address"], found[0]["local_port"], host, REQUEST_S)

    @cached_property
    def _door(self) -> Target:
        service = self.entry_service
        ports = [{"port": 80, "targetPort": self.port_of(service)["targetPort"]}]
        spec = {"type": "NodePort", "selector": service["spec"].get("selector"), "ports": ports}
        collection = f"/api/v1/namespaces/{self.namespace_of(service)}/services"
        door = self.create(collection, {"metadata": {"name": _DOOR}, "spec": spec})
        return self.entrance(door, 80)

    def target(self) -> Target:
        return self._door

    def _statuses(self) -> list[JsonDict]:
        pods = [pod for service in reversed(self.workloads) for pod in self.pods(service)]
        return [status for pod in pods for status in pod["status"].get("containerStatuses", ())]

    def _stuck(self) -> list[str]:
        """Describe each container that waits for more than its start."""
        lines = []
        for status in self._statuses():
            problem = status["state"].get("waiting") or status["state"].get("terminated") or {}
            reason = problem.get("reason", "")
            if "ImagePull" in reason and not self.built_as(status["image"]):
                raise CannotJudge(
                    f"the disposable lab cannot pull {status['image']}",
                    hint="set `imagePullPolicy: IfNotPresent`",
                )
            if is_crash_looping(status) or "terminated" in status["state"]:
                # An application may exit until its store is up, which takes a database longer.
                is_stuck = status["restartCount"] >= 3
            else:
                is_stuck = bool(re.search("BackOff|Err|Invalid", reason))
            if is_stuck:
                lines.append(f"{status['name']}: {problem.get('message', reason)}")
        return lines

    def has_ended(self) -> bool:
        return bool(self._stuck())

    def is_up(self) -> bool:
        return bool(self.shells(self.entry)) and all(item["ready"] for item in self._statuses())

    def diagnosis(self) -> str:
        pods = self.set_up(f"kubectl -n {self.namespace} get pods -l run!={VISITOR}")
        lines = [tail(pods, 12), *self._stuck()[:1], super().diagnosis()]
        if re.search(r"secret \S+ not found", "".join(lines)):
            lines.append(
                f'For a Secret that is not in Git, {FILE} takes secrets = {{NAME = ".env"}}'
            )
        return "\n".join(filter(None, lines))


class ChartTrial(KubeTrial):
    """The project's chart, installed under the image's name, in the namespace of that name."""

    @property
    def uses_chart(self) -> bool:
        return True


class ShippedTrial(KubeTrial):
    """What the project releases: its chart, if it has one."""

    @property
    def uses_chart(self) -> bool:
        return self.has_chart


def _repositories_of(workload: JsonDict) -> set[str]:
    """Return what a workload runs. An init container may have a store's image to wait for it."""
    containers = manifests.containers_in(workload, ["containers"])
    return {repository_of(str(container.get("image"))) for container in containers}


def _workload_of(pod: JsonDict) -> str:
    for owner in owners_of(pod):
        if owner["kind"] == "ReplicaSet":
            return str(owner["name"].rpartition("-")[0])
        if owner["kind"] in WORKLOADS:
            return str(owner["name"])
    return ""


def helm() -> str:
    """Return Helm's path. Raises CannotJudge."""
    path = find_program("helm")
    if path is None:
        raise CannotJudge("helm is not installed", hint="labkit tools install helm")
    return path
