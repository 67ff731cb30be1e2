"""The examination of one Kubernetes object that a command has just shown.

It runs the rules of `explain`, but reads only those objects that they need.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.pods import node_of
from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.findings import Finding
from labkit.client.diagnosis.kube_facts import (
    WORKLOADS,
    Cluster,
    key_of,
    namespace_of,
    subject_of,
)
from labkit.client.diagnosis.kube_kinds import Kinds
from labkit.client.kube import KubeClient
from labkit.client.targets.selection import ClusterTarget, is_lab_server
from labkit.client.targets.workload_history import collection_path
from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.volume_files import referenced_objects
from labkit.cluster.kube.network_policy import KIND as POLICIES
from labkit.cluster.kube.volumes import CLASSES
from labkit.commands.explain import RuleGuard
from labkit.commands.explain.context import Context
from labkit.commands.explain.kube import examine_object
from labkit.commands.explain.named import findings_of

_NEEDS = {
    "Service": ("pods", SLICES, POLICIES, *WORKLOADS),
    "Ingress": ("services",),
    "PersistentVolumeClaim": ("pods", "persistentvolumes", CLASSES),
    **dict.fromkeys(("ReplicaSet", "Job", *WORKLOADS.values()), ("pods", "replicasets.apps")),
}
"""The resources that the rules read for each kind, besides the object's own events."""


def object_findings(
    client: KubeClient, resource: str, obj: Json, is_selected: Callable[[Finding], bool]
) -> list[Finding]:
    """Return those of the findings on an object of the client's cluster that may be shown."""

    def rules(context: Context) -> Iterator[Finding]:
        context.is_detailed = True
        cluster = _Neighbourhood(context.facts, client, namespace_of(obj)).around(resource, obj)
        section = examine_object(context, cluster, key_of(resource, obj))
        return filter(is_selected, section.findings)

    with RuleGuard(), Facts(client.selection) as facts:
        return findings_of(facts, subject_of(obj), rules)
    return []


class _Neighbourhood:
    def __init__(self, facts: Facts, client: KubeClient, namespace: str) -> None:
        self._client, self._namespace, self._kinds = client, namespace, Kinds()
        is_lab = is_lab_server(client.selection.paths, client.context.server)
        # A line's own flags may have chosen another cluster than the selected one.
        facts.cluster_target = ClusterTarget(client, is_lab)
        self._cluster = Cluster(View(), is_lab=is_lab)
        if is_lab:
            self._cluster.observe = facts.observe

    def around(self, resource: str, obj: Json) -> Cluster:
        """Return the part of the cluster that bears on an object. Raises CommandError."""
        self._cluster.view.put(key_of(resource, obj), obj, 1)
        for needed in _NEEDS.get(obj["kind"], ()):
            self._list(needed)
        with suppress(CommandError):  # the user may not be allowed to list them
            self._list("events", fieldSelector=f"involvedObject.uid={obj['metadata']['uid']}")
        if obj["kind"] == "Pod":
            self._get_references(referenced_objects(obj))
            if not node_of(obj):  # any Pod's requests may take its room
                with suppress(CommandError):  # the user may be confined to a namespace
                    self._list_everywhere("pods", "nodes")
        elif obj["kind"] == "Service" and not obj["spec"].get("selector"):
            self._list_everywhere("pods", "services", "nodes")  # its endpoints may be anywhere
        elif obj["kind"] == "Ingress":
            names = [tls.get("secretName") for tls in obj["spec"].get("tls") or ()]
            self._get_references(("secrets", name) for name in names if name)
        return self._cluster

    def _list(self, resource: str, **query: Any) -> None:
        namespace = self._namespace if self._kinds.resources[resource].namespaced else ""
        self._put(
            resource, self._client.get(collection_path(resource, namespace), **query)["items"]
        )

    def _list_everywhere(self, *resources: str) -> None:
        for resource in resources:
            self._put(resource, self._client.get(collection_path(resource))["items"])

    def _put(self, resource: str, objects: Iterable[Json]) -> None:
        for obj in objects:
            if not self._cluster.view.get(key := key_of(resource, obj)):
                self._cluster.view.put(key, {"kind": self._kinds.kind_of(resource), **obj}, 1)

    def _get_references(self, references: Iterable[tuple[str, str]]) -> None:
        """Read the objects of these names. Only if one is missing, read the others of its kind."""
        for resource, name in references:
            try:
                self._list(resource, fieldSelector=f"metadata.name={name}")
                if not self._cluster.view.get(f"{resource}/{self._namespace}/{name}"):
                    self._list(resource)
                    self._list("secrets", labelSelector="owner=helm")  # the Pod may be a hook
            except CommandError:
                self._cluster.unreadable.append(resource)
