"""A read-only view of labkit's own API: boxes, layers, namespaces, clusters and networks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, NotFound, Unsupported
from labkit.base.kubeapi.pods import is_ready_for_traffic
from labkit.client.obstacle import Obstacle, read_obstacle
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.commands import note_read, record_command
from labkit.lessons.checks.state.engine_view import EngineView
from labkit.lessons.checks.state.errors import Missing, NotGradableHere
from labkit.lessons.checks.state.kube_api import LabKubeApi
from labkit.lessons.checks.state.selected_api import SelectedApi

if TYPE_CHECKING:
    from labkit.load.results import LoadSummary

LOAD_TEST = "%lab load"
"""The command under which a check's evidence has a load test with failed requests."""


class LabView(EngineView):
    """A view of labkit's own API in addition to the engine's.

    A real Docker Engine has no such API, so checks that need it are not gradable there.
    """

    def __init__(self, docker: BoundedHttpClient, lab: BoundedHttpClient | None) -> None:
        super().__init__(docker)
        self._lab_api = lab

    def _lab(self) -> BoundedHttpClient:
        if self._lab_api is None:
            raise NotGradableHere("this check needs labkit's own daemon, not another Docker Engine")
        return self._lab_api

    def _require_lab_cluster(self) -> None:
        if isinstance(self._lab_api, SelectedApi):
            self._lab_api.require_lab_cluster()

    @property
    def target(self) -> str:
        """The engine or cluster outside the lab that checks have read, or ""."""
        return " and ".join(self._lab_api.targets) if isinstance(self._lab_api, SelectedApi) else ""

    def boxes(self) -> list[dict[str, Any]]:
        """Return the hand-built containers (chapter 01), each with name, id, namespaces
        and pids.
        """
        return [
            dict(self._lab().get(f"/v1/boxes/{box['id']}")) for box in self._lab().get("/v1/boxes")
        ]

    def box(self, name: str) -> dict[str, Any]:
        """Return the box with this name or ID. The check fails if there is none."""
        note_read(f"box {name}")
        for box in self.boxes():
            if name in (box.get("name"), box.get("id")):
                return box
        raise Missing(
            f"a box named {name}", found="no box of that name", look="%lab view namespaces"
        )

    def cgroup(self, name: str) -> dict[str, Any]:
        """Return the cgroup limits and counters of a box or container.

        Keys: memory_limit_bytes, pids_limit (0 or None is none), oom_kills; a container also
        has nano_cpus.
        """
        note_read(f"box {name}")
        for box in self.boxes():
            if name in (box.get("name"), box.get("id")):
                return dict(box.get("cgroup") or {})
        container = self.container(name)
        host = container.details["HostConfig"]
        return {
            "memory_limit_bytes": container.memory_bytes,
            "pids_limit": int(host.get("PidsLimit") or 0),
            "nano_cpus": int(host.get("NanoCpus") or 0),
            "oom_kills": int(container.oom_killed),
        }

    def confinement(self, name: str) -> dict[str, Any]:
        """Return the confinement of a running container's init process, as the kernel reports it.

        Keys: `capabilities` (sets by name), `seccomp`, `no_new_privs`, `uid`, `masked`, `readonly`,
        `cgroup`. `uid` is the ID outside the user namespace, so root is not 0 in a rootless lab.
        """
        container = self.container(name)
        if not container.running:
            raise Missing(f"{name} running", found=f"it is {container.state}", look="docker ps -a")
        return dict(self._lab().get(f"/v1/containers/{container.id}/confinement"))

    def layers(self, of: str, *folders: str, other: str = "") -> dict[str, Any]:
        """Return the layers view's data for an image or container.

        Keys: `layers` (lowest first), `steps`, `folders` (the requested directories) and `other`
        (the comparison with a second image).
        """
        merged: dict[str, Any] = {}
        for folder in folders or ("/",):
            query = {"of": of, "path": folder, **({"other": other} if other else {})}
            try:
                answer = dict(self._lab().get("/v1/views/layers", query))
            except NotFound as error:
                raise Missing(
                    f"{of} with its layers", found=str(error), look="docker images"
                ) from None
            merged = {**answer, "folders": {**merged.get("folders", {}), **answer["folders"]}}
        return merged

    def namespaces(self) -> dict[str, Any]:
        """Return the namespace inodes of the host and of each process."""
        return dict(self._lab().get("/v1/views/namespaces"))

    def namespaces_of(self, name: str) -> dict[str, int]:
        """Return the namespace inodes, by type, of the processes of a container or box."""
        for process in self.namespaces()["processes"]:
            owner = process.get("owner", {})
            if owner.get("kind") in ("container", "box") and name in (
                owner.get("name"),
                owner.get("id"),
            ):
                return {str(kind): int(inode) for kind, inode in process["namespaces"].items()}
        raise Missing(
            f"a running process that belongs to {name}", found="none", look="%lab view namespaces"
        )

    def host_namespaces(self) -> dict[str, int]:
        """Return the lab host's namespace inodes by type."""
        return {str(k): int(v) for k, v in self.namespaces()["host"]["namespaces"].items()}

    def history(self, name: str) -> list[dict[str, Any]]:
        """Return a container's state history: [{"state", "at_ns", "action"}]."""
        container_id = self.container(name).id
        for container in self._lab().get("/v1/views/lifecycle")["containers"]:
            if container["id"] == container_id:
                return list(container["history"])
        return []

    def timeline(self, name: str) -> dict[str, Any]:
        """Return the timed kernel steps that started a container."""
        return dict(self._lab().get(f"/v1/containers/{self.container(name).id}/timeline"))

    def status(self) -> dict[str, Any]:
        """Return the daemon's status: mode, nodes, limits and warnings."""
        return dict(self._lab().get("/v1/status"))

    def _obstacle(self) -> Obstacle | None:
        return read_obstacle(self._lab_api.get) if self._lab_api and not self.target else None

    def require_user_ids(self) -> None:
        """End the check as not gradable here if the lab can run containers only as root."""
        if any(text.startswith("one user id only") for text in self.status()["warnings"]):
            raise NotGradableHere(
                "this lab has only one user ID, so it runs containers only as root; "
                "`labkit doctor` shows how to get a range"
            )

    def raft(self) -> list[dict[str, Any]]:
        """Return each swarm manager's Raft state. The check fails if no swarm is up.

        Keys include `id`, `name`, `up`, `role`, `term`, `vote`, `leader` and `commit`.
        """
        try:
            return [dict(manager) for manager in self._lab().get("/v1/raft")]
        except (Conflict, Unsupported):
            raise Missing("a swarm", found="no swarm is up", look="%swarm status") from None

    def loads(self, service: str) -> list[dict[str, Any]]:
        """Return a service's `%lab load` results, from the lab's latest eight.

        Each has `answered` and `failed`, and the service's changes in `replicas` and `phases`.
        Only the failures of requests sent before the end of a run's command count here.
        """
        loads = [load for load in self._loads_of(service) if "disturbances" not in load]
        results = [dict(self._lab().get(f"/v1/loads/{load['id']}")) for load in loads]
        for result in results:
            if result.get("failed"):
                result.update(result.get("during_command", {}))
            if failures := result.get("failures"):
                reasons = [f"{count} failed: {reason}" for reason, count in failures.items()]
                record_command(f"{LOAD_TEST} {service}", 0, "\n".join(reasons))
        return results

    def disturbances(self, service: str) -> dict[str, dict[str, Any]]:
        """Return the latest result of each disturbance of `%lab load SERVICE --disturb`, by name.

        Each has a `verdict`, `failed` and `causes`, and the workload's `uid` and `generation`.
        With `--read` it has `writes`. One that was aimed at another workload is named like
        `crash statefulset/db`, and `left_alone` lists the workloads that its run did not disturb.
        """
        from labkit.client.diagnosis.load_results import title_of

        results = {}
        for load in self._loads_of(service):
            keys = ("uid", "generation", "left_alone")
            facts = {key: value for key, value in load.items() if key in keys}
            for result in load.get("disturbances", ()):
                results[title_of(result, load)] = {**result, **facts}
        return results

    def _loads_of(self, service: str) -> list[LoadSummary]:
        if service.startswith(("deployment/", "statefulset/", "daemonset/", "pod/")):
            self._require_lab_cluster()
        return [load for load in self._lab().get("/v1/loads") if load["service"] == service]

    def machines(self) -> list[dict[str, Any]]:
        """Return the lab host and the simulated nodes, with `name`, `status` and `address`."""
        return [dict(machine) for machine in self._lab().get("/v1/nodes")]

    def iproute(self, machine: str, method: str, *words: str) -> list[dict[str, Any]]:
        """Run a pyroute2 query on a node, such as `("fdb", "dump")`, and return its rows."""
        note_read(f"links on {machine}")
        body = {"node": machine, "method": method, "words": list(words)}
        try:
            response = self._lab().post("/v1/netlink", body)
        except (Conflict, NotFound) as error:
            raise Missing(
                f"a machine named {machine}", found=str(error), look="%lab nodes"
            ) from None
        if not response["ok"]:
            request = " ".join((method, *words))
            raise Missing(f"{request} on {machine}", found=response["error"], look="%lab nodes")
        return [dict(row) for row in response["answer"]]

    def chaos(self) -> dict[str, Any]:
        """Return the injected faults (`log`) and the currently faulty links (`wires`)."""
        return dict(self._lab().get("/v1/chaos"))

    # -- the lab's Kubernetes cluster --------------------------------------------------------
    def kube_api(self) -> LabKubeApi:
        """Return a client for a check that creates objects of its own in the lab's cluster."""
        self._require_lab_cluster()
        return LabKubeApi(self._lab())

    def pod(self, name: str, namespace: str = "default") -> dict[str, Any]:
        """Return a pod of the lab's cluster. The check fails if it does not exist."""
        try:
            pods = self._lab().get("/v1/kube/pods")
        except (Conflict, NotFound):
            raise Missing("a cluster", found="none runs", look="%lab kube status") from None
        for pod in pods:
            if (pod["metadata"]["name"], pod["metadata"]["namespace"]) == (name, namespace):
                return dict(pod)
        raise Missing(f"a pod named {name}", found="no such pod", look="%kubectl get pods")

    def objects(self, resource: str, namespace: str = "default") -> list[dict[str, Any]]:
        """Return the Kubernetes objects of a resource, such as `deployments.apps` or `services`.

        Pass namespace="" for cluster-scoped resources.
        """
        note_read(f"namespace {namespace}")
        try:
            objects = self._lab().get(f"/v1/kube/objects/{resource}")
        except (Conflict, NotFound):
            raise Missing("a cluster", found="none runs", look="%lab kube status") from None
        return [dict(obj) for obj in objects if obj["metadata"].get("namespace", "") == namespace]

    def ready_pods(self, app: str, namespace: str = "default") -> list[dict[str, Any]]:
        """Return the ready pods with this `app` label that have an owner and are not deleted."""
        return [
            pod
            for pod in self.objects("pods", namespace)
            if pod["metadata"].get("labels", {}).get("app") == app
            and pod["metadata"].get("ownerReferences")
            and is_ready_for_traffic(pod)
        ]

    def object(self, resource: str, name: str, namespace: str = "default") -> dict[str, Any]:
        """Return a Kubernetes object by name. The check fails if there is none."""
        plural = resource.partition(".")[0]
        for obj in self.objects(resource, namespace):
            if obj["metadata"]["name"] == name:
                return obj
        raise Missing(
            f"{name} among the {plural}", found="not there", look=f"%kubectl get {plural}"
        )


def obstacle_of(world: object) -> Obstacle | None:
    """Return what this machine lacks, if that may explain why a check on `world` is unmet."""
    return world._obstacle() if isinstance(world, LabView) else None
