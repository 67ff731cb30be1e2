"""The workload that a load run is to disturb."""

from __future__ import annotations

from labkit.client import LabClient
from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_context
from labkit.client.targets.disturbances.compose import ComposeService
from labkit.client.targets.disturbances.journal import Origin
from labkit.client.targets.disturbances.kubernetes import KubeWorkload
from labkit.client.targets.disturbances.service import Service
from labkit.client.targets.disturbances.workload import Workload, node_engine
from labkit.client.targets.selection import ClusterTarget
from labkit.client.targets.source import PublicApiSource


def open_workload(source: LabClient, service: str, namespace: str, sender: str) -> Workload:
    """Return the workload that a run's summary calls `service`. Raises LabkitError."""
    workload = _open(source, service, namespace, sender)
    if not isinstance(source, PublicApiSource):
        workload.journal.origin = Origin(service, namespace, sender)
    return workload


def _open(source: LabClient, service: str, namespace: str, sender: str) -> Workload:
    kind = service.rpartition("/")[0]
    if isinstance(source, PublicApiSource):
        if isinstance(source.target, ClusterTarget):
            # The load's own thread uses the target's connection.
            client = KubeClient(source.target.client.context, selection=source.selection)
            return KubeWorkload(client, namespace, service, None, "")
        if kind == "compose":
            return ComposeService(source.target.client, None, "")
        return Service(source.target.client, service, None, "")
    if kind == "compose":
        return ComposeService(node_engine(source, sender), source, sender)
    if not kind:
        return Service(node_engine(source, sender), service, source, sender)
    context = read_context(source.selection, config=str(source.selection.paths.kubeconfig))
    client = KubeClient(context, selection=source.selection)
    return KubeWorkload(client, namespace, service, source, sender)
