"""The workload to which a load run sends its requests."""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_context
from labkit.client.targets.disturbances.deployment import Deployment
from labkit.client.targets.disturbances.service import Service
from labkit.client.targets.disturbances.workload import Workload, node_engine
from labkit.client.targets.selection import ClusterTarget
from labkit.client.targets.source import PublicApiSource


def open_workload(source: LabClient, service: str, namespace: str, sender: str) -> Workload:
    """Return the workload that a run's summary calls `service`. Raises LabkitError."""
    kind, _, name = service.rpartition("/")
    if isinstance(source, PublicApiSource):
        if isinstance(source.target, ClusterTarget):
            # The load's own thread uses the target's connection.
            return Deployment(KubeClient(source.target.client.context), namespace, name, None, "")
        return Service(source.target.client, name, None, "")
    if not kind:
        return Service(node_engine(source, sender), name, source, sender)
    paths = LabPaths.from_environment()
    client = KubeClient(read_context(paths, config=str(paths.kubeconfig)))
    return Deployment(client, namespace, name, source, sender)
