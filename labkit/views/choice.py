"""The choice of the view that can show a named object, and of the arguments that it needs.

Every view takes every kind of object. If the requested view has nothing to show of it, another is
shown, with the reason. Any other argument, such as a node or a capture, is the view's own to read.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from labkit.base.dockerapi.mount_rows import container_title
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.network.port_argument import port_in
from labkit.base.output.listing import abbreviate
from labkit.base.types import Json
from labkit.client import Client, LabClient
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_facts import PROJECT, STACK, SWARM_SERVICE, Container
from labkit.client.diagnosis.kube_kinds import resource_of
from labkit.client.node_contexts import node_address
from labkit.client.selection import Selection
from labkit.client.targets.selection import (
    DEFAULT_NODE,
    EngineTarget,
    other_cluster,
    selected_engine,
)
from labkit.client.targets.views import engine_source, view_source
from labkit.views.common.display import has_frontend
from labkit.views.subjects import (
    ROUTE_KINDS,
    WORKLOAD_KINDS,
    Subject,
    docker_subjects,
    kube_subjects,
    service_behind,
)

_KUBE_VIEWS = ("apply", "objects", "scheduler", "request")
_PATH_VIEWS = ("overlay", "packets", "request")
_NODE_VIEWS = ("namespaces", "layers", "mounts", "overlay", "packets")
"""The views that show a Pod by looking into its node."""
_OWN_KINDS = {
    "overlay": ("Swarm service", "task"),
    "cluster": ("Swarm service", "task"),
    "compose": ("Compose project", "stack"),
    "request": ("Service",),
    "scheduler": ("Pod",),
    "apply": WORKLOAD_KINDS,
    "objects": WORKLOAD_KINDS,
    "layers": ("container",),
    "mounts": ("container",),
    "packets": ("container",),
}
"""What a view takes a name for, if several objects have it."""
_ROUTED = "Pods reach each other over plain routes, with no bridge and no tunnel"


class ViewChoice(NamedTuple):
    """A view with its data source and arguments, and what the user should know of that choice."""

    name: str
    client: LabClient
    words: list[str]
    note: str = ""


def choose_view(
    name: str, words: Sequence[str], lab: Callable[[], LabClient], selection: Selection
) -> ViewChoice:
    """Return what to show for `view NAME WORDS`. Raises LabkitError."""
    flags = [word for word in words if word in ("--still", "--dock")]
    args = [word for word in words if word not in flags]
    namespace = ""
    if "-n" in args[:-1]:
        at = args.index("-n")
        namespace = args[at + 1]
        del args[at : at + 2]
    is_named = bool(args) and "=" not in args[0] and not args[0].startswith("-")
    is_ours = is_named and (name == "layers" or len(args) == 1)
    may_choose = is_ours or (name in _PATH_VIEWS and not args)
    if may_choose and _is_lab_selected(name, namespace, selection):
        client = lab()
        with Facts(selection, lab=client) as facts:
            choice = _Chooser(name, facts, client, namespace).choose(args)
        if choice is not None:
            return choice._replace(words=[*choice.words, *flags])
    is_kube_object = is_named and "/" in args[0] and resource_of(args[0].partition("/")[0])
    if (
        name in _NODE_VIEWS
        and (namespace or is_kube_object)
        and (cluster := other_cluster(selection))
    ):
        raise cluster.refusal(f"the {name} view of a Kubernetes object", "the lab's nodes")
    return ViewChoice(name, *view_source(name, words, lab, selection))


def _is_lab_selected(view: str, namespace: str, selection: Selection) -> bool:
    if view in _KUBE_VIEWS or namespace:
        return other_cluster(selection) is None
    return bool(selected_engine(selection).node)


class _Chooser:
    """The choice for one view. A method returns None to leave the arguments to that view."""

    def __init__(self, view: str, facts: Facts, lab: LabClient, namespace: str) -> None:
        self._view, self._facts, self._lab, self._namespace = view, facts, lab, namespace
        self._notes: list[str] = []

    def choose(self, args: Sequence[str]) -> ViewChoice | None:
        word = args[0] if args else ""
        if self._view in _PATH_VIEWS:
            if capture := self._capture(word):
                return self._of_capture(capture)
            word = word or self._newest_server()
        subject = self._subject(word) if word else None
        if subject is None or self._is_views_own(word, subject):
            return None
        if not subject.is_drawn:
            if not subject.pods or self._view == "compose":
                return self._surroundings(subject)
            subject = self._workload_behind(subject)
        if subject.obj and self._view != "compose":
            subject = self._resolved(subject)
        if self._view in _PATH_VIEWS:
            return self._path(subject, word)
        if self._view in ("namespaces", "layers", "mounts"):
            return self._inside(subject, word, args[1:])
        if self._view == "compose":
            return self._application(subject)
        if self._view in _KUBE_VIEWS:
            return self._workload(subject)
        return self._of_whole(subject)

    def _show(self, view: str, words: Sequence[str], reason: str = "") -> ViewChoice:
        notes = self._notes
        if reason:
            ending = "" if view == self._view else f", so this is the {view} view"
            notes = [f"{reason[0].upper()}{reason[1:]}{ending}.", *notes]
        return ViewChoice(view, self._lab, list(words), " ".join(notes))

    # -- what is meant ---------------------------------------------------------------------------

    def _subject(self, word: str) -> Subject | None:
        facts, subjects = self._facts, []
        if port_in(word) and self._view not in _PATH_VIEWS:
            return None
        if facts.engine.lab_node and not self._namespace:
            subjects = docker_subjects(facts, word)
        try:
            subjects += kube_subjects(facts, word, self._namespace)
        except (LabkitError, OSError):  # a broken cluster must not hide Docker's objects
            if self._view in _KUBE_VIEWS or (not subjects and resource_of(word.partition("/")[0])):
                raise
        if not subjects and word.rpartition("/")[2] == "coredns":
            subjects = kube_subjects(facts, "svc/kube-dns", self._namespace)
            self._notes.append("The lab has no CoreDNS: its own DNS server is behind kube-dns.")
        if not subjects:
            self._refuse_mirror_pod(word.rpartition("/")[2])
            if self._namespace and self._view not in _KUBE_VIEWS:
                raise NotFound(
                    f"view {self._view}: namespace {self._namespace} has no workload, "
                    f"Service or route named '{word}'",
                    hint="kubectl get all -A",
                )
            return None
        own_kinds = _OWN_KINDS.get(self._view, ())
        subject = min(subjects, key=lambda item: (item.kind not in own_kinds, not item.is_live))
        for other in subjects:
            if bool(other.obj) != bool(subject.obj):
                self._notes.append(f"This is {subject}; for {other}, write {other.word}.")
                break
        return subject

    def _refuse_mirror_pod(self, name: str) -> None:
        """Raise Conflict for a Pod that kubectl lists, although it has no container."""
        match = re.fullmatch(r"kube-(?:dns|proxy)-(.+)", name)
        cluster = self._facts.cluster if match else None
        if match and cluster and cluster.is_lab and cluster.view.get(f"nodes/{match[1]}"):
            raise Conflict(
                f"view {self._view}: {name} is a part of labkitd, and has no container to show",
                hint=f"kubectl -n kube-system logs {name}",
            )

    def _workload_behind(self, subject: Subject) -> Subject:
        """Return the workload that a ConfigMap, an autoscaler or any such object concerns."""
        namespace = subject.pods[0]["metadata"]["namespace"]
        pod = kube_subjects(self._facts, f"pod/{subject.pods[0]['metadata']['name']}", namespace)[0]
        workload = next(iter(kube_subjects(self._facts, self._workload_of(pod), namespace)), pod)
        self._notes.append(f"{subject} concerns {workload}.")
        return workload

    def _surroundings(self, subject: Subject) -> ViewChoice:
        """Return the view of the namespace of an object that no view draws. Raises Conflict."""
        if not subject.scope[1]:
            raise Conflict(
                f"view {self._view}: {subject} is in no namespace, and no view draws its kind",
                hint=f"kubectl describe {subject.word}, or %explain {subject.word}",
            )
        reason = f"no view draws {subject} itself, which is in namespace {subject.scope[1]}"
        if subject.kind == "Namespace":
            reason = "" if self._view == "compose" else f"{subject} is a whole namespace"
        return self._show("compose", subject.scope, reason)

    def _resolved(self, subject: Subject) -> Subject:
        """Return the Service behind an alias, or behind a route unless a request is to take it."""
        cluster, is_route = self._facts.whole_cluster, subject.kind in ROUTE_KINDS
        assert cluster is not None
        service = service_behind(cluster, subject)
        if service is None or (is_route and self._view in _PATH_VIEWS):
            return subject
        relation = "routes requests to" if is_route else "is a DNS alias of"
        self._notes.append(f"{subject} {relation} {service}.")
        return service

    def _is_views_own(self, word: str, subject: Subject) -> bool:
        """Return whether the view has something else of that name: a node, a load or a scenario."""
        if self._view == "rollout":
            names = {
                load["service"].rpartition("/")[2] for load in self._lab.json("GET", "/v1/loads")
            }
            return word.rpartition("/")[2] in names
        if self._view == "raft":
            with contextlib.suppress(InvalidParameter, NotFound):
                return word in ("tour", "now") or bool(
                    self._lab.json("GET", f"/v1/raft/scenarios/{subject.name}")
                )
        if self._view == "packets" and subject.kind != "container":
            return word == "host" or (DEFAULT_NODE, word) in self._facts.engines.networks
        return self._view in ("cluster", "namespaces") and word in (
            "all",
            *self._facts.engines.nodes.rows,
        )

    def _newest_server(self) -> str:
        """Return what a request goes to if nothing is named, or "" for the view's own default."""
        facts = self._facts
        if self._view == "packets":
            return ""
        if self._view == "overlay" and not self._namespace:
            engines = facts.engines
            if any(self._networks(item, "overlay") for item in engines.containers if item.is_live):
                return ""
            if self._lab.json("GET", "/v1/tunnels"):
                return ""
            if engines.services:
                newest = max(engines.services, key=lambda service: service.details["CreatedAt"])
                return f"service/{newest.name}"
        if facts.cluster_target is None or not facts.cluster_target.is_lab:
            return ""
        for resource in ("services", "pods"):
            rows = [obj["metadata"] for obj in facts.objects(resource)]
            for row in sorted(rows, key=lambda row: row["creationTimestamp"], reverse=True):
                if (
                    row["namespace"] == (self._namespace or facts.namespace)
                    and row["name"] != "kubernetes"
                ):
                    return f"{resource}/{row['name']}"
        return ""

    # -- a request's path ------------------------------------------------------------------------

    def _capture(self, word: str) -> Json | None:
        """Return the user's capture that `word` means. Without one, prefer the view's kind."""
        captures: list[Json] = self._lab.json("GET", "/v1/captures")[::-1]
        for capture in captures:
            if word == capture["id"]:
                return capture
        captures = [capture for capture in captures if not capture["request"]]
        for capture in captures:
            names = ["", capture["target"], capture["target"].rpartition("/")[2]]
            # The overlay view weighs its captures against newer services itself.
            if _view_of(capture) == self._view and word in names:
                return None if self._view == "overlay" and self._may_mean_service(word) else capture
        if word or not captures or not captures[0]["nodes"]:
            return None
        return None if self._view == "overlay" and self._may_mean_service(word) else captures[0]

    def _may_mean_service(self, word: str) -> bool:
        return any(word in ("", service.name) for service in self._facts.engines.services)

    def _of_capture(self, capture: Json) -> ViewChoice:
        view = _view_of(capture)
        reasons = {
            "request": f"the capture is of Pods, and {_ROUTED}",
            "overlay": "the capture spans the swarm’s nodes",
            "packets": "the capture is of a single host",
        }
        return self._show(view, [capture["id"]], reasons[view] if view != self._view else "")

    def _networks(self, container: Container, driver: str) -> list[str]:
        engines = self._facts.engines
        names = engines.owner(container).endpoints
        return [name for name in names if engines.network(container, name).get("Driver") == driver]

    def _is_on_tunnel(self, container: Container) -> bool:
        """Return whether it is on an overlay network, or on a bridge with a user's VXLAN device."""
        if self._networks(container, "overlay"):
            return True
        bridges = self._networks(container, "bridge")
        ends: list[Json] = self._lab.json("GET", "/v1/tunnels/ends") if bridges else []
        own = [
            row for row in ends if row["context"] == container.node and row["network"] in bridges
        ]
        built = [row["subnets"][0] for row in ends if row["device"]]
        # Only the overlay view has something to show of a tunnel that is still to be built.
        return any(self._view == "overlay" or row["subnets"][0] in built for row in own)

    def _show_path(self, view: str, words: Sequence[str], reason: str) -> ViewChoice:
        return self._show(view, words, reason if view != self._view else "")

    def _path(self, subject: Subject, word: str) -> ViewChoice | None:
        if subject.obj:
            return self._pod_path(subject, word)
        if subject.service and not subject.is_live:
            subject = self._once_started(subject)
        if not subject.is_live:
            return self._overview(subject, self._absence(subject))
        container = self._facts.engines.owner(subject.containers[0])
        if container.id != subject.containers[0].id:
            self._notes.append(f"It uses the network namespace of {container.title}.")
        is_port = bool(port_in(word))
        if self._is_on_tunnel(container) and not (
            is_port and container.bindings and subject.kind != "Swarm service"
        ):
            target = container.title
            if subject.kind in ("Swarm service", "stack"):
                target = word if is_port else container.label(SWARM_SERVICE)
            elif subject.kind != "task":
                target = f"{container.node}/{container.name}"
            return self._show_path("overlay", [target], f"{subject} is on an overlay network")
        is_plain = subject.kind == "container" and container.node == DEFAULT_NODE
        if self._view == "packets" and is_plain and word == subject.name and has_frontend():
            return None  # it records the user's own traffic
        if not self._networks(container, "bridge") and not is_port:
            networks = abbreviate(list(container.endpoints)) or "none"
            reason = f"no bridge or tunnel leads to {subject} (its network is {networks})"
            return self._show("namespaces", [subject.containers[0].id], reason)
        target = word if is_port else f"{container.node}/{container.name}"
        return self._show_path(
            "packets",
            [target],
            f"{subject} is reached over a bridge of its own host, with no tunnel",
        )

    def _once_started(self, subject: Subject) -> Subject:
        """Return a Swarm service again after the start of its tasks, if it is new."""
        from labkit.views.overlay.selection import wait_for_tasks

        assert subject.service is not None
        wait_for_tasks(self._lab, subject.service.name)
        self._facts.forget_engines()
        return next(iter(docker_subjects(self._facts, subject.word)), subject)

    def _pod_path(self, subject: Subject, word: str) -> ViewChoice:
        if subject.kind in WORKLOAD_KINDS and not subject.is_live:
            return self._overview(subject, self._absence(subject))
        if subject.is_live and subject.pods[0]["spec"].get("hostNetwork"):
            reason = f"{subject} uses its node’s network, which a capture of Pods does not enter"
            return self._show("namespaces", [subject.containers[0].id], reason)
        target = word if port_in(word) else subject.word
        return self._show_path("request", [target, *subject.scope], _ROUTED)

    # -- one container ---------------------------------------------------------------------------

    def _inside(self, subject: Subject, word: str, rest: Sequence[str]) -> ViewChoice | None:
        if self._view == "layers" and subject.kind != "container" and self._has_image(word):
            if self._facts.engine.lab_node != DEFAULT_NODE:
                return None
            self._notes = [f"This is the image; for {subject}, write {subject.word}."]
            return self._show("layers", [word, *rest])
        if not subject.containers or (self._view == "namespaces" and not subject.is_live):
            return self._overview(subject, self._absence(subject))
        first = subject.containers[0]
        if subject.kind == "container" and first.node == DEFAULT_NODE:
            # By its name, a live view goes on to the container that replaces it.
            return self._show(self._view, [first.name, *rest])
        if self._view == "mounts":
            live = [item for item in subject.containers if item.is_live]
            shown = [item for item in live if item.node == first.node][:20] or [first]
            if omitted := [item for item in live if item not in shown]:
                self._notes.append(
                    f"Showing {len(shown)} of its containers, on {first.node}. "
                    f"For one of the other {len(omitted)}, name its task or Pod."
                )
            return self._show("mounts", [item.id for item in shown])
        if subject.kind not in ("container", "task", "Pod"):
            self._notes.append(
                f"Showing container {container_title(first.name, first.config['Labels'])}."
            )
        if self._view == "layers" and subject.obj and subject.containers[1:]:
            other = subject.containers[1].label("io.kubernetes.container.name")
            self._notes.append(f"For another container of the Pod, write {subject.word}/{other}.")
        return self._show(self._view, [first.id, *rest])

    def _has_image(self, word: str) -> bool:
        with contextlib.suppress(NotFound, InvalidParameter):
            return not self._namespace and bool(
                self._facts.engine.json("GET", f"/images/{word}/json")
            )
        return False

    def _absence(self, subject: Subject) -> str:
        if subject.kind in ROUTE_KINDS:
            return f"{subject} is a routing rule"
        if subject.kind == "container":
            return f"{subject} is not running"
        if self._leads_elsewhere(subject):
            return f"{subject} cannot be followed to a container"
        return f"no container of {subject} is running on the lab’s nodes"

    def _leads_elsewhere(self, subject: Subject) -> bool:
        """Return whether it is a Service that the request view draws without sending to it."""
        if subject.kind != "Service":
            return False
        from labkit.client.diagnosis.service_backends import other_backends

        assert self._facts.cluster is not None
        return other_backends(self._facts.cluster, subject.obj) is not None

    # -- the object among others -----------------------------------------------------------------

    def _overview(self, subject: Subject, reason: str) -> ViewChoice:
        """Return the view that shows an object in any state."""
        if self._leads_elsewhere(subject):
            return self._show("request", [subject.word, *subject.scope], reason)
        if subject.obj:
            if workload := self._workload_of(subject):
                return self._show("objects", [workload, *subject.scope], reason)
            return self._show("compose", subject.scope, reason)
        if subject.kind in ("Swarm service", "task", "stack"):
            return self._show("cluster", [], reason)
        container = subject.containers[0]
        if container.label(PROJECT):
            return self._on_engine(container, "compose", [container.label(PROJECT)], reason)
        return self._on_engine(container, "lifecycle", [], reason)

    def _on_engine(
        self, container: Container, view: str, words: list[str], reason: str
    ) -> ViewChoice:
        choice = self._show(view, words, reason)
        if container.node == DEFAULT_NODE:
            return choice
        selection = self._lab.selection
        address = node_address(container.node, selection.paths)
        engine = EngineTarget(Client(selection, address), container.node)
        return choice._replace(client=engine_source(engine))

    def _workload_of(self, subject: Subject) -> str:
        """Return `KIND/NAME` of the outermost workload behind a Kubernetes object, or ""."""
        cluster, kind, obj = self._facts.whole_cluster, subject.kind, subject.obj
        assert cluster is not None
        if kind not in WORKLOAD_KINDS:
            if not subject.pods:
                return ""
            kind, obj = "Pod", subject.pods[0]
        for _ in WORKLOAD_KINDS:  # owners could form a cycle
            for reference in obj["metadata"].get("ownerReferences") or ():
                key = f"{resource_of(reference['kind'])}/{subject.scope[1]}/{reference['name']}"
                is_workload = reference.get("controller") and reference["kind"] in WORKLOAD_KINDS
                if is_workload and (owner := cluster.view.value(key)):
                    kind, obj = reference["kind"], owner
        return f"{kind.lower()}/{obj['metadata']['name']}"

    def _application(self, subject: Subject) -> ViewChoice | None:
        if subject.kind == "Compose project" and subject.containers[0].node != DEFAULT_NODE:
            return self._overview(subject, "")
        if subject.kind in _OWN_KINDS["compose"]:
            return self._show("compose", [subject.name])
        if subject.obj:
            return self._show(
                "compose", subject.scope, f"{subject} is in namespace {subject.scope[1]}"
            )
        if subject.service and (stack := subject.service.stack):
            return self._show("compose", [stack], f"{subject} is part of stack {stack}")
        if subject.containers and (project := subject.containers[0].label(PROJECT)):
            return self._overview(subject, f"{subject} is part of project {project}")
        if subject.containers and subject.containers[0].label(STACK):
            return self._overview(subject, f"no manager has listed the stack of {subject}")
        return self._overview(subject, f"{subject} is part of no project or stack")

    def _workload(self, subject: Subject) -> ViewChoice:
        if not subject.obj:
            return self._overview(subject, f"{subject} is not in Kubernetes")
        target = self._workload_of(subject)
        if self._view == "scheduler":
            pods = sorted(subject.pods, key=lambda pod: bool(pod["spec"].get("nodeName")))
            target = f"pod/{pods[0]['metadata']['name']}" if pods else ""
        if not target:
            return self._overview(subject, f"{subject} has no Pod")
        reason = "" if target == subject.word else f"for {subject}, this shows {target}"
        return self._show(self._view, [target, *subject.scope], reason)

    def _of_whole(self, subject: Subject) -> ViewChoice:
        """Return the choice for a view of a whole engine, swarm or load test."""
        view = self._view
        if view == "rollout":
            return self._overview(subject, f"`%lab load` has sent no requests to {subject}")
        if view in ("cluster", "raft"):
            if subject.kind in ("Swarm service", "task", "stack"):
                return self._show(view, [], f"this is the whole swarm of {subject}")
            return self._overview(subject, f"{subject} is not managed by a swarm")
        if subject.obj or not subject.containers:
            return self._overview(subject, f"the {view} view shows an engine, not {subject}")
        return self._on_engine(
            subject.containers[0], view, [], f"this is the whole engine of {subject}"
        )


def _view_of(capture: Json) -> str:
    if capture["kind"] == "pods":
        return "request"
    return "overlay" if capture["nodes"] else "packets"
