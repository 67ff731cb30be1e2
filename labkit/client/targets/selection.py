"""Detection of whether the selected engine and cluster belong to this lab."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client import Client
from labkit.client.selection import Selection

if TYPE_CHECKING:
    from labkit.client.kube import KubeClient


DEFAULT_NODE = "default"
_LAB_CLUSTER = "labkit"


class NeedsLab(Unsupported):
    """The refusal of an operation that only this lab supports while another target is selected."""


@dataclass(frozen=True, slots=True)
class EngineTarget:
    """The Docker Engine that DOCKER_HOST or the current context selects."""

    client: Client
    node: str
    """The lab's node that runs this engine, or "" if it is not part of the lab."""

    @property
    def description(self) -> str:
        """A noun phrase that names the engine and the setting that selected it."""
        context = self.client.context_name
        setting = "DOCKER_HOST" if self.client.selection.engine.host else "the default"
        setting = f"context {context}" if context else setting
        name = f"node {self.node}" if self.node else f"the engine at {self.client.address}"
        return for_terminal(f"{name} ({setting})")

    def refusal(self, operation: str, needs: str) -> NeedsLab:
        """Return the error for an operation that cannot work on this engine."""
        return NeedsLab(
            f"{operation} needs {needs}, but another engine is selected: {self.description}",
            hint="to return to the lab: docker context use default"
            if self.client.context_name
            else "to return to the lab, unset DOCKER_HOST",
        )


@dataclass(frozen=True, slots=True)
class ClusterTarget:
    """The cluster of the kubeconfig's current context."""

    client: KubeClient
    is_lab: bool

    @property
    def description(self) -> str:
        """A noun phrase that names the cluster and its context."""
        context = self.client.context
        return for_terminal(f"the cluster at {context.server} (context {context.name})")

    def refusal(self, operation: str, needs: str) -> NeedsLab:
        """Return the error for an operation that cannot work on this cluster."""
        return NeedsLab(
            f"{operation} needs {needs}, but another cluster is selected: {self.description}",
            hint="to return to the lab, unset KUBECONFIG or run: kubectl config use-context labkit",
        )


def selected_engine(selection: Selection) -> EngineTarget:
    """Return the selected engine without connecting to it. Raises LabkitError for bad settings."""
    client = Client.selected(selection)
    return EngineTarget(client, client.lab_node)


def require_lab_engine(
    operation: str, needs: str = "the lab's kernel", *, selection: Selection
) -> None:
    """Raise NeedsLab if the selected engine is neither the lab's own nor one of its nodes."""
    engine = selected_engine(selection)
    if not engine.node:
        raise engine.refusal(operation, needs)


def selected_cluster(selection: Selection) -> ClusterTarget | None:
    """Return the selected cluster, or None if nothing is selected and the lab has no cluster.

    Raises CommandError for an invalid kubeconfig.
    """
    from labkit.client.kube import KubeClient
    from labkit.client.kubeconfig import config_files, read_context

    paths = selection.paths
    if config_files(selection) == [paths.kubeconfig] and not paths.kubeconfig.exists():
        return None
    context = read_context(selection)
    return ClusterTarget(
        KubeClient(context, selection=selection), is_lab_server(paths, context.server)
    )


def other_cluster(selection: Selection) -> ClusterTarget | None:
    """Return the selected cluster, unless it is the lab's. Raises CommandError."""
    cluster = selected_cluster(selection)
    return None if cluster is None or cluster.is_lab else cluster


def is_lab_selected(selection: Selection) -> bool:
    """Return whether both the selected engine and the selected cluster are the lab's."""
    return bool(selected_engine(selection).node) and other_cluster(selection) is None


def current_namespace(selection: Selection) -> str:
    """Return the namespace that kubectl would use without `-n`. Raises CommandError."""
    cluster = selected_cluster(selection)
    return cluster.client.context.namespace if cluster else "default"


def is_lab_server(paths: LabPaths, server: str) -> bool:
    """Return whether a URL is that of the lab's Kubernetes API."""
    from labkit.client.kubeconfig import merge_configs

    try:
        lab_server = merge_configs([paths.kubeconfig]).entry("clusters", _LAB_CLUSTER).get("server")
    except CommandError:  # a damaged file of the lab must not block another cluster
        lab_server = None
    return bool(server == lab_server)
