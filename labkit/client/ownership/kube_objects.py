"""Who the objects of a Kubernetes cluster belong to."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths
from labkit.client.kube_api import KubeApi, KubeError
from labkit.client.kubeconfig import read_context
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection

LAB = "lab"
Object = Mapping[str, Any]
_SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease")
_SYSTEM_KINDS = ("Node", "Event", "Lease", "Endpoints", "ComponentStatus", "CSINode", "IPAddress")
_IN_EVERY_NAMESPACE = (("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt"))
_ADDON = "labkit.io/addon"  # the cluster's controllers put it on what they deploy, such as nginx
_OWNERS_MAX = 8  # a CronJob's pod has two above it; references can form a cycle


def title(value: Object) -> str:
    """Return an object's name as messages give it."""
    metadata = value["metadata"]
    namespace = metadata.get("namespace", "default")
    where = "" if namespace == "default" else f" in namespace {namespace}"
    return f"{value['kind'].lower()}/{metadata['name']}{where}"


def is_system(value: Object) -> bool:
    """Return whether the cluster itself maintains an object."""
    kind, metadata = value["kind"], value["metadata"]
    if kind in _SYSTEM_KINDS or (kind, metadata["name"]) in _IN_EVERY_NAMESPACE:
        return True
    if metadata.get("namespace") not in _SYSTEM_NAMESPACES:
        return False
    # The control plane adds these after the cluster's initial objects have been recorded.
    if any(owner["kind"] == "Node" for owner in metadata.get("ownerReferences") or ()):
        return True
    managers = {fields.get("manager") for fields in metadata.get("managedFields") or ()}
    if not managers:  # the account of an upstream controller has only a name
        return bool(kind == "ServiceAccount")
    return managers <= {"kube-apiserver", "kube-controller-manager"}


def lab_cluster(paths: LabPaths) -> Cluster | None:
    """Return the lab's cluster with the administrator's credentials, or None if it is down."""
    try:
        return Cluster(KubeApi(read_context(Selection(paths), config=str(paths.kubeconfig))))
    except CommandError:
        return None


def place_of(client: KubeApi, paths: LabPaths) -> str:
    """Return the place by which the record knows a client's cluster."""
    lab = lab_cluster(paths)
    server = client.context.server
    return LAB if lab is not None and lab.client.context.server == server else server


class Cluster:
    """A cluster's API without the ownership rule, for the code that applies the rule."""

    def __init__(self, client: KubeApi) -> None:
        self.client = client
        self._resources: dict[str, list[Object]] = {}

    def read(self, path: str, **query: Any) -> Object:
        """Return the object or list at `path`, or an empty mapping if there is none."""
        try:
            return dict(self.client.get(path, **query))
        except KubeError as error:
            if error.code != 404:
                raise
            return {}

    def resources(self, api_version: str) -> list[Object]:
        """Return the resource types of one API version."""
        if api_version not in self._resources:
            listed = self.read(_root(api_version)).get("resources") or ()
            self._resources[api_version] = [r for r in listed if "/" not in r["name"]]
        return self._resources[api_version]

    @cached_property
    def api_versions(self) -> list[str]:
        """The preferred version of each API group."""
        groups = self.read("/apis").get("groups") or ()
        return ["v1", *(group["preferredVersion"]["groupVersion"] for group in groups)]

    def path(self, api_version: str, kind: str, namespace: str, name: str) -> str:
        """Return an object's path, or "" if the cluster does not serve its kind."""
        for resource in self.resources(api_version):
            if resource["kind"] == kind:
                scope = f"/namespaces/{namespace}" if resource["namespaced"] else ""
                return f"{_root(api_version)}{scope}/{resource['name']}/{name}"
        return ""

    def path_of(self, value: Object) -> str:
        """Return the path of a stored object."""
        metadata = value["metadata"]
        namespace = metadata.get("namespace", "")
        return self.path(value["apiVersion"], value["kind"], namespace, metadata["name"])

    def items(self, path: str, **query: Any) -> list[Object]:
        """Return the objects of a collection, each with its kind."""
        listing = self.read(path, **query)
        kind = str(listing.get("kind", "")).removesuffix("List")
        shared = {"kind": kind, "apiVersion": listing.get("apiVersion")}
        return [{**shared, **item} for item in listing.get("items") or ()]

    def everything(self, namespace: str = "") -> Iterator[Object]:
        """Yield the stored objects of a namespace or of the cluster, except the system's."""
        scope = f"/namespaces/{namespace}" if namespace else ""
        for version in self.api_versions:
            for resource in self.resources(version) if "metrics" not in version else ():
                if (
                    {"list", "delete"} <= set(resource["verbs"])
                    and resource["kind"] not in _SYSTEM_KINDS
                    and (resource["namespaced"] or not namespace)
                ):
                    items = self.items(f"{_root(version)}{scope}/{resource['name']}")
                    yield from (item for item in items if not is_system(item))

    def contents(self, value: Object) -> list[Object]:
        """Return the objects that go with a namespace or a CustomResourceDefinition."""
        if value["kind"] == "Namespace":
            return list(self.everything(value["metadata"]["name"]))
        if value["kind"] != "CustomResourceDefinition":
            return []
        spec = value["spec"]
        served = [version["name"] for version in spec["versions"] if version.get("served")]
        return (
            self.items(f"/apis/{spec['group']}/{served[0]}/{spec['names']['plural']}")
            if served
            else []
        )

    def owns(self, recorded: list[OwnershipEntry], value: Object, depth: int = 0) -> bool:
        """Return whether an object is among `recorded`, or was made by a controller for one."""
        uids = {entry.id for entry in recorded if entry.kind == "object"}
        metadata = value["metadata"]
        references = metadata.get("ownerReferences") or ()
        if uids & {metadata.get("uid"), *(reference["uid"] for reference in references)}:
            return True
        if value["kind"] == "PersistentVolumeClaim":
            return any(_is_claim_of(entry, metadata) for entry in recorded)
        if value["kind"] == "PersistentVolume":
            claim = value["spec"].get("claimRef") or {}
            return "pv.kubernetes.io/provisioned-by" in (metadata.get("annotations") or ()) and (
                claim.get("uid") in uids or any(_is_claim_of(entry, claim) for entry in recorded)
            )
        for reference in references if depth < _OWNERS_MAX else ():
            namespace = metadata.get("namespace", "")
            path = self.path(
                reference["apiVersion"], reference["kind"], namespace, reference["name"]
            )
            owner = self.read(path) if path else {}
            if owner and self.owns(recorded, owner, depth + 1):
                return True
        return False

    def foreign(self, recorded: list[OwnershipEntry], values: Iterable[Object]) -> list[str]:
        """Return the names of the objects that the owner did not create, except dependents."""
        initial = {uid for entry in recorded for uid in entry.detail.get("initial", ())}
        return [
            title(value)
            for value in values
            if not value["metadata"].get("ownerReferences")
            and not value["metadata"].get("deletionTimestamp")
            and value["metadata"].get("uid") not in initial
            and _ADDON not in (value["metadata"].get("annotations") or ())
            and not self.owns(recorded, value)
        ]


def _root(api_version: str) -> str:
    return "/api/v1" if api_version == "v1" else f"/apis/{api_version}"


def _is_claim_of(entry: OwnershipEntry, claim: Mapping[str, Any]) -> bool:
    """Return whether a recorded StatefulSet made a claim. Kubernetes links them only by name."""
    claims = entry.detail.get("claims")
    return (
        claims is not None
        and claim.get("uid") not in claims["earlier"]
        and re.fullmatch(claims["pattern"], f"{claim.get('namespace')}/{claim.get('name')}")
        is not None
    )
