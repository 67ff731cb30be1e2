"""The choice of a view's data source: the lab, or the public API of another target."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.client.targets.selection import (
    DEFAULT_NODE,
    ClusterTarget,
    EngineTarget,
    other_cluster,
    selected_engine,
)
from labkit.client.targets.source import TIMEOUT_S, Handler, PublicApiSource, Query

_ENGINE_VIEWS = {
    "lifecycle": "histories go back as far as the engine's recent events",
    "events": "",
    "disk": "",
    "layers": "its API does not report the digests of compressed layers",
    "compose": "traffic is not shown",
    "cluster": "the history starts when the view opens",
}
"""The views that the Docker Engine API can supply, with what they lack there."""
_CLUSTER_VIEWS = {
    "objects": "the history goes back as far as the API server's watch cache",
    "apply": "times are the objects' timestamps, in whole seconds",
}
"""The same for the Kubernetes API."""
_LAB_CLUSTER_VIEWS = {
    "scheduler": "the lab's scheduler",
    "request": "the lab's network",
}
_DEFAULT_HOST_VIEWS = ("mounts",)
"""The views that labkitd supplies only for the default host's engine."""
_DISPLAY_FLAGS = ("--still", "--dock")


class ViewSource(NamedTuple):
    """The client and arguments for a view, and a sentence that names any target but the lab."""

    client: LabClient
    words: list[str]
    note: str = ""


def view_source(
    name: str,
    words: Sequence[str],
    lab: Callable[[], LabClient],
    selection: Selection,
) -> ViewSource:
    """Return the source of the view `name`. `lab` is called only if that is the lab.

    Raises NeedsLab if the selected engine or cluster cannot supply the view.
    """
    args = list(words)
    operands = [word for word in args if word not in _DISPLAY_FLAGS]
    if name in _CLUSTER_VIEWS or name in _LAB_CLUSTER_VIEWS or (name == "compose" and "-n" in args):
        cluster = other_cluster(selection)
        return _cluster_view(name, args, cluster) if cluster else ViewSource(lab(), args)
    if name == "rollout":
        service = operands[0] if operands else ""
        return load_source(service, lab, selection=selection)._replace(words=args)
    if name == "raft" and any("=" not in word and not word.isdecimal() for word in operands):
        return ViewSource(lab(), args)  # a scenario or a file shows no engine's state
    return _engine_view(name, args, selected_engine(selection), lab)


def _cluster_view(name: str, args: list[str], cluster: ClusterTarget) -> ViewSource:
    if name in _LAB_CLUSTER_VIEWS:
        raise cluster.refusal(f"the {name} view", _LAB_CLUSTER_VIEWS[name])
    if "-n" not in args:
        args = [*args, "-n", cluster.client.context.namespace]
    limitation = "sockets are not seen" if name == "compose" else _CLUSTER_VIEWS[name]
    return ViewSource(cluster_source(cluster), args, _note(cluster, limitation))


def _engine_view(
    name: str, args: list[str], engine: EngineTarget, lab: Callable[[], LabClient]
) -> ViewSource:
    operands = [word for word in args if word not in _DISPLAY_FLAGS]
    operation = f"the {name} view"
    if name == "layers" and engine.node == DEFAULT_NODE:
        from labkit.client.targets.layer_choice import choose_layers

        args = choose_layers(engine, args, lab())
    if engine.node == DEFAULT_NODE:
        return ViewSource(lab(), args)
    if name in ("cluster", "namespaces") and engine.node:
        return ViewSource(lab(), args if operands else [engine.node, *args])
    if name == "cluster" and operands:
        raise InvalidParameter(
            f"cannot show the swarm of '{operands[0]}': {engine.description} has no lab nodes",
            hint="omit the node's name",
        )
    if name in _ENGINE_VIEWS:
        return ViewSource(engine_source(engine), args, _note(engine, _ENGINE_VIEWS[name]))
    if not engine.node:
        raise engine.refusal(operation, "the lab's kernel")
    if name in _DEFAULT_HOST_VIEWS:
        raise engine.refusal(operation, "the lab's default host")
    return ViewSource(lab(), args)


def _note(target: EngineTarget | ClusterTarget, limitation: str) -> str:
    return "; ".join(filter(None, (f"Showing {target.description}", limitation))) + "."


def load_source(
    service: str,
    lab: Callable[[], LabClient],
    *,
    is_sending: bool = False,
    selection: Selection,
) -> ViewSource:
    """Return the source of load runs for `service/NAME`, `deployment/NAME`, a name or "".

    `service/NAME` may be a Swarm service, so another cluster's Service is written `svc/NAME`.
    Without a kind, another engine takes precedence over another cluster, and both over the lab.
    With `is_sending`, another cluster needs the kind, so that no load reaches it by accident.
    """
    kind = service.rpartition("/")[0]
    engine = selected_engine(selection)
    target: EngineTarget | ClusterTarget | None = None
    if not engine.node and kind in ("", "service", "compose"):
        target = engine
        engine.client.timeout_s = TIMEOUT_S
    elif kind not in ("service", "compose") and (kind or engine.node == DEFAULT_NODE):
        target = other_cluster(selection)
        if target is not None and is_sending and not kind:
            raise InvalidParameter(
                f"'{service}' is ambiguous, because {target.description} is selected",
                hint=f"write deployment/{service} for it, or service/{service} for the lab",
            )
    if target is None:
        return ViewSource(lab(), [])
    from labkit.client.targets.loads import load_routes

    return ViewSource(PublicApiSource(target, load_routes(target)), [], _note(target, ""))


def engine_source(engine: EngineTarget) -> PublicApiSource:
    """Return the routes of labkit's API that any Docker Engine can supply."""
    from labkit.client.targets import engine_reports
    from labkit.client.targets.layers import LayerReader
    from labkit.client.targets.swarm_history import SwarmPoller

    client = engine.client
    client.timeout_s = TIMEOUT_S
    routes: dict[str, Handler] = {
        "GET /v1/boxes": lambda _: [],
        "GET /v1/views/lifecycle": partial(engine_reports.lifecycle, client),
        "GET /v1/views/events": partial(engine_reports.recent_events, client),
        "GET /v1/views/disk": partial(engine_reports.disk, client),
        "GET /v1/views/compose": partial(engine_reports.compose, client),
        "GET /v1/views/layers": LayerReader(client),
        "GET /v1/views/cluster": SwarmPoller(client),
    }
    return PublicApiSource(engine, routes)


def cluster_source(cluster: ClusterTarget) -> PublicApiSource:
    """Return the routes of labkit's API that any Kubernetes API server can supply."""
    from labkit.client.targets.workload_history import WorkloadWatcher, list_objects

    def objects(query: Query) -> Any:
        return list_objects(cluster.client, query.get("resource", "pods"))

    routes: dict[str, Handler] = {
        "GET /v1/kube/pods": objects,
        "GET /v1/kube/objects/{resource}": objects,
        "GET /v1/kube/past": WorkloadWatcher(cluster.client),
    }
    return PublicApiSource(cluster, routes)
