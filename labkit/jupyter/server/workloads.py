"""The objects in a lesson's lab, with the commands that the course panel offers for each.

Only GET requests are sent, which neither start a lab nor keep it running.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.client import ConnectFailed
from labkit.client.engine_api import EngineApi, LabApi
from labkit.client.lab_selection import OWN
from labkit.client.node_contexts import lesson_context, selected_node
from labkit.client.selection import Selection
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.lessons.cells.upgrade import is_begun_in_personal_lab
from labkit.lessons.outline.lesson import chapter_number
from labkit.practice.drills.current import drill_notebooks
from labkit.records.course.course_panel import EXAM_NOTEBOOK, TOUR_LAB
from labkit.records.course.exercise_mark import is_exercise_notebook
from labkit.records.course.notebook_file import read_document
from labkit.records.labs.labs import PRACTICE, LessonLab, all_labs, is_enabled

_TIMEOUT_S = 3.0
_MAX_ROWS = 50
_TAIL = "--tail 100"
# A line goes to a magic or to the user's shell, whose rules for quoting differ.
_PLAIN_WORD = re.compile(r"[\w.:/-]+", re.ASCII)


@dataclass
class WorkloadRow:
    """A container, a service or a Pod. `health` is `good`, `waiting`, `bad` or `none`."""

    name: str
    state: str
    health: str
    detail: str = ""
    commands: dict[str, str] = field(default_factory=dict)
    pages: list[JsonDict] = field(default_factory=list)

    def offer(self, action: str, program: str, *args: str) -> None:
        """Add the command for `log`, `shell`, `view` or `explain`."""
        if line := _line(program, *args):
            self.commands[action] = line

    def offer_page(self, port: int, target: list[str], connection: list[str]) -> None:
        """Add a port's page, and the connection to diagnose if it does not answer."""
        if line := _line("%lab open", *target):
            self.pages.append({"port": port, "open": line, "why": _line("%explain", *connection)})


def _line(program: str, *args: str) -> str:
    return " ".join([program, *args]) if all(map(_PLAIN_WORD.fullmatch, args)) else ""


def lesson_workloads(server: LabPaths, folder: Path, notebook: Path) -> JsonDict:
    """Return the name, the state and the objects of a lesson's lab. Raises LabkitError."""
    name, paths = find_lab(server, folder, notebook)
    if paths is None:
        return {"name": name, "state": "new", "groups": []}
    state, groups = "running", []
    try:
        with closing(LabApi(Selection(paths), timeout_s=_TIMEOUT_S)) as lab:
            groups = [group for group in _groups(lab, paths) if group["rows"] or group["note"]]
    except ConnectFailed:
        state = "stopped"
    except Unavailable:  # its socket accepts connections before the daemon answers
        state = "busy"
    directories = {"home": str(paths.home), "run": str(paths.run)}
    return {"name": name, "paths": directories, "state": state, "groups": groups}


def find_lab(server: LabPaths, folder: Path, notebook: Path) -> tuple[str, LabPaths | None]:
    """Return the name and the paths of a notebook's lab; no paths if it does not exist yet."""
    own, separate = (OWN, server.own), server.separate
    # Before its first cell and after `%lab separate off`, the tour uses the learner's lab.
    if notebook == folder / "tour.ipynb" and separate.lab_socket.exists():
        return TOUR_LAB, separate
    is_drill = notebook.parent == folder and notebook.name in (*drill_notebooks(), EXAM_NOTEBOOK)
    if not is_enabled() or notebook.suffix != ".ipynb":
        return own
    # A deleted course copy leaves labs with the same directories.
    for lab in sorted(all_labs(server), key=LessonLab.used_at, reverse=True):
        is_owner = lab.owner == f"chapter:{notebook.name[:2]}" or lab.owner.startswith("exercise:")
        is_lessons = is_owner and lab.directory == notebook.parent and not lab.is_temporary
        if lab.name == PRACTICE if is_drill else is_lessons:
            is_beside = lab.owner.startswith("exercise:") and not is_exercise_notebook(notebook)
            if is_beside or is_begun_in_personal_lab(lab, notebook):
                return own
            return lab.name, lab.paths
    if is_drill or is_exercise_notebook(notebook) or chapter_number(read_document(notebook)):
        return "", None
    return own


def _group(title: str, command: str, rows: list[WorkloadRow], note: str = "") -> JsonDict:
    if len(rows) > _MAX_ROWS:
        note = f"The first {_MAX_ROWS} of {len(rows)} are shown."
    shown = sorted(rows, key=lambda row: row.name)[:_MAX_ROWS]
    return {"title": title, "command": command, "rows": list(map(asdict, shown)), "note": note}


def _groups(lab: LabApi, paths: LabPaths) -> Iterator[JsonDict]:
    inventory = lab.json("GET", "/v1/diagnosis/nodes")
    nodes = inventory["nodes"]
    managers = [name for name, node in nodes.items() if node["is_manager"]]
    if managers:
        running = [name for name in managers if nodes[name]["status"] == "running"]
        # The manager with the fewest faulty links is on the majority's side of a partition.
        running.sort(key=lambda name: sum(link["from"] == name for link in inventory["links"]))
        yield _swarm_group(paths, running[:2])
    for name, node in nodes.items():
        docker = _docker(paths, name)
        rows = [_container_row(details, name, docker) for details in node.get("containers", ())]
        title = "Containers" if name == DEFAULT_NODE else f"Containers on {name}"
        note = "" if node["status"] == "running" else f"This node is {node['status']}."
        yield _group(title, f"{docker} ps -a", rows, note)
    if inventory["has_cluster"]:
        try:
            yield from _kube_groups(lab)
        except LabkitError as error:
            is_slow = isinstance(error.__cause__, TimeoutError)
            note = "The cluster is starting or busy." if is_slow else error.message
            yield _group("Pods", "kubectl get pods", [], note)


def _docker(paths: LabPaths, node: str) -> str:
    """Return the command that reaches a node, also after `docker context use`."""
    is_implied = node == DEFAULT_NODE and not (selected_node(paths) or lesson_context(paths))
    return "docker" if is_implied else _line("docker --context", node)


def _container_row(details: JsonDict, node: str, docker: str) -> WorkloadRow:
    """Return the row for a container's inspect document."""
    name, config = details["Name"].lstrip("/"), details["Config"]
    row = WorkloadRow(name, *_container_state(details["State"]), config["Image"].partition("@")[0])
    is_running = details["State"]["Status"] == "running"
    labels = config.get("Labels") or {}
    row.offer("explain", "%explain", f"container/{name}")
    row.offer("log", f"{docker} logs {_TAIL}", name)
    if is_running:
        row.offer("shell", f"{docker} exec -it", name, "sh")
    if node != DEFAULT_NODE:
        row.offer("view", "%lab view namespaces", node)
    elif "com.docker.swarm.task.id" in labels:
        row.offer("view", "%lab view cluster")
    elif project := labels.get("com.docker.compose.project"):
        row.offer("view", "%lab view compose", project)
    elif is_running:
        row.offer("view", "%lab view namespaces", name)
    else:
        row.offer("view", "%lab view lifecycle")
    if is_running and node == DEFAULT_NODE:
        _offer_container_pages(row, details["NetworkSettings"])
    return row


def _container_state(state: JsonDict) -> tuple[str, str]:
    status, check = state["Status"], (state.get("Health") or {}).get("Status")
    if status == "running":
        return check or status, {"starting": "waiting", "unhealthy": "bad"}.get(check or "", "good")
    if status in ("exited", "restarting"):
        return f"{status} ({state['ExitCode']})", "bad" if state["ExitCode"] else "none"
    return status, "none"


def _offer_container_pages(row: WorkloadRow, settings: JsonDict) -> None:
    addresses = [network["IPAddress"] for network in (settings.get("Networks") or {}).values()]
    address = next(filter(None, addresses), "localhost")
    for spec, bindings in (settings.get("Ports") or {}).items():
        port, _, protocol = spec.partition("/")
        if protocol == "tcp":
            connection = [row.name, f"{address}:{port}"]
            if bindings:
                connection = ["browser", f"localhost:{bindings[0]['HostPort']}"]
            row.offer_page(int(port), [f"{row.name}:{port}"], connection)


def _swarm_group(paths: LabPaths, managers: list[str]) -> JsonDict:
    for node in managers:
        socket = paths.run / "nodes" / node / "docker.sock"
        address = f"unix://{paths.docker_socket if node == DEFAULT_NODE else socket}"
        with (
            suppress(LabkitError),
            closing(EngineApi(Selection(paths), address, timeout_s=_TIMEOUT_S)) as engine,
        ):
            services = engine.json("GET", "/services", query={"status": True})
            docker = _docker(paths, node)
            rows = [_swarm_row(service, docker) for service in services]
            return _group("Swarm services", f"{docker} service ls", rows)
    return _group("Swarm services", "docker service ls", [], "No manager answers.")


def _swarm_row(service: JsonDict, docker: str) -> WorkloadRow:
    name, status = service["Spec"]["Name"], service["ServiceStatus"]
    running, desired = status["RunningTasks"], status["DesiredTasks"]
    image = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].partition("@")[0]
    row = WorkloadRow(
        name, f"{running}/{desired}", "good" if running == desired else "waiting", image
    )
    row.offer("explain", "%explain", f"service/{name}")
    row.offer("log", f"{docker} service logs {_TAIL}", name)
    row.offer("view", "%lab view cluster")
    for port in service.get("Endpoint", {}).get("Ports") or ():
        if port["Protocol"] == "tcp" and port.get("PublishedPort"):
            connection = ["browser", f"localhost:{port['PublishedPort']}"]
            row.offer_page(port["TargetPort"], [f"{name}:{port['TargetPort']}"], connection)
    return row


def _kube_groups(lab: LabApi) -> Iterator[JsonDict]:
    pods, services = (_by_namespace(lab, resource) for resource in ("pods", "services"))
    for namespace in sorted({*pods, *services}, key=lambda name: (name != "default", name)):
        suffix = "" if namespace == "default" else f" in {namespace}"
        flag = "" if namespace == "default" else f" -n {namespace}"
        members = [_pod_row(pod) for pod in pods.get(namespace, [])]
        yield _group(f"Pods{suffix}", f"kubectl get pods{flag}", members)
        rows = [_service_row(service, members) for service in services.get(namespace, [])]
        yield _group(f"Services{suffix}", f"kubectl get services{flag}", rows)


def _by_namespace(lab: LabApi, resource: str) -> dict[str, list[Any]]:
    """Return a resource's objects, without those of Kubernetes itself."""
    objects: dict[str, list[Any]] = {}
    for obj in lab.json("GET", f"/v1/kube/objects/{resource}"):
        namespace, name = obj["metadata"]["namespace"], obj["metadata"]["name"]
        is_api = (resource, namespace, name) == ("services", "default", "kubernetes")
        if namespace != "kube-system" and not is_api:
            objects.setdefault(namespace, []).append(obj)
    return objects


def _pod_row(pod: JsonDict) -> WorkloadRow:
    from labkit.client.targets.pod_summary import summarize_pod

    name, scope = pod["metadata"]["name"], ["-n", pod["metadata"]["namespace"]]
    containers = pod["spec"]["containers"]
    ready, status, health = summarize_pod(pod)
    images = ", ".join(container["image"] for container in containers)
    row = WorkloadRow(name, f"{ready} {status}", health, images)
    row.offer("explain", "%explain", f"pod/{name}", *scope)
    all_containers = ["--all-containers", "--prefix"] if len(containers) > 1 else []
    row.offer("log", f"kubectl logs {_TAIL}", name, *scope, *all_containers)
    if not pod["spec"].get("nodeName"):
        row.offer("view", "%lab view scheduler", name, *scope)
    elif pod["metadata"].get("ownerReferences"):
        row.offer("view", "%lab view compose", *scope)
    else:
        row.offer("view", "%lab view objects", f"pod/{name}", *scope)
    if status == "Running":
        row.offer("shell", "kubectl exec -it", name, *scope, "--", "sh")
        for container in containers:
            for port in _tcp_ports(container):
                number = port["containerPort"]
                connection = [f"pod/{name}", f"{pod['status'].get('podIP')}:{number}", *scope]
                row.offer_page(number, [f"pod/{name}:{number}", *scope], connection)
    return row


def _service_row(service: JsonDict, pods: list[WorkloadRow]) -> WorkloadRow:
    name, scope = service["metadata"]["name"], ["-n", service["metadata"]["namespace"]]
    spec = service["spec"]
    row = WorkloadRow(name, spec["type"], "none", spec.get("clusterIP", ""))
    row.offer("view", "%lab view compose", *scope)
    row.offer("explain", "%explain", f"svc/{name}", *scope)
    running = [pod for pod in pods if pod.health == "good"]
    for port in _tcp_ports(spec):
        address = f"{name}:{port['port']}"
        source = f"pod/{running[0].name}" if running else f"service/{name}"
        row.offer_page(port["port"], [f"service/{address}", *scope], [source, address, *scope])
    return row


def _tcp_ports(spec: JsonDict) -> list[JsonDict]:
    return [port for port in spec.get("ports") or () if port.get("protocol", "TCP") == "TCP"]
