"""API discovery: groups, versions and resources, in the legacy and the aggregated format."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from labkit.base.kubeapi import version as release
from labkit.cluster.kube.apiserver.resources import Catalog, Resource

VERSION = {
    "major": "1",
    "minor": str(release.MINOR),
    "emulationMajor": "1",
    "emulationMinor": str(release.MINOR),
    "minCompatibilityMajor": "1",
    "minCompatibilityMinor": str(release.MINOR - 1),
    "gitVersion": release.VERSION,
    "gitCommit": "",
    "gitTreeState": "clean",
    "buildDate": "1970-01-01T00:00:00Z",
    "goVersion": "",
    "compiler": "gc",
    "platform": "linux/amd64",
}
"""The response to /version. The server is no build of Kubernetes, so the build fields are blank."""

AGGREGATED = ("v2", "v2beta1")

_POD_SUBRESOURCES = (
    ("attach", "PodAttachOptions", "", "v1", ("create", "get")),
    ("binding", "Binding", "", "v1", ("create",)),
    ("ephemeralcontainers", "Pod", "", "v1", ("get", "patch", "update")),
    ("eviction", "Eviction", "policy", "v1", ("create",)),
    ("exec", "PodExecOptions", "", "v1", ("create", "get")),
    ("log", "Pod", "", "v1", ("get",)),
    ("portforward", "PodPortForwardOptions", "", "v1", ("create", "get")),
    ("proxy", "PodProxyOptions", "", "v1", ("create", "delete", "get", "patch", "update")),
    ("resize", "Pod", "", "v1", ("get", "patch", "update")),
)
_PROXY = ("create", "delete", "get", "patch", "update")
_SUBRESOURCES: Mapping[str, tuple[tuple[str, str, str, str, tuple[str, ...]], ...]] = {
    "pods": _POD_SUBRESOURCES,
    "services": (("proxy", "ServiceProxyOptions", "", "v1", _PROXY),),
    "nodes": (("proxy", "NodeProxyOptions", "", "v1", _PROXY),),
    "namespaces": (("finalize", "Namespace", "", "v1", ("update",)),),
    "serviceaccounts": (("token", "TokenRequest", "authentication.k8s.io", "v1", ("create",)),),
    "certificatesigningrequests.certificates.k8s.io": (
        (
            "approval",
            "CertificateSigningRequest",
            "certificates.k8s.io",
            "v1",
            ("get", "patch", "update"),
        ),
    ),
}


def _subresources(resource: Resource) -> Iterator[tuple[str, str, str, str, tuple[str, ...]]]:
    """Yield the name, kind, group, version and verbs of each subresource."""
    yield from _SUBRESOURCES.get(resource.name, ())
    verbs = ("get", "patch", "update")
    if resource.scale:
        yield "scale", "Scale", "autoscaling", "v1", verbs
    if resource.status:
        yield "status", resource.kind, resource.group, resource.version, verbs


def routes_of(resource: Resource) -> dict[str, tuple[str, ...]]:
    """Return the route table of a resource: its verbs by subresource, with "" for itself.

    The server accepts exactly what discovery announces.
    """
    return {"": resource.verbs} | {name: verbs for name, *_, verbs in _subresources(resource)}


def _by_group(catalog: Iterable[Resource]) -> dict[str, dict[str, list[Resource]]]:
    by_group: dict[str, dict[str, list[Resource]]] = {}
    for resource in catalog:
        versions = by_group.setdefault(resource.group, {})
        for version in (resource.version, *resource.served):
            versions.setdefault(version, []).append(resource)
    # Newest first, which is the order of preference for clients: v2, v1, v1beta3.
    return {
        group: dict(
            sorted(versions.items(), key=lambda entry: _version_priority(entry[0]), reverse=True)
        )
        for group, versions in sorted(by_group.items())
    }


def _version_priority(version: str) -> tuple[int, int]:
    number, _, beta = version.removeprefix("v").partition("beta")
    return (0 if beta or not number.isdigit() else 1), int(number) if number.isdigit() else 0


def group_versions(catalog: Catalog) -> list[str]:
    """Return all served group versions, such as `v1` and `apps/v1`."""
    return [
        f"{group}/{version}" if group else version
        for group, versions in _by_group(catalog).items()
        for version in versions
    ]


def groups(catalog: Catalog) -> dict[str, Any]:
    """Return the APIGroupList, the legacy response to /apis."""
    api_groups = []
    for name, versions in _by_group(catalog).items():
        if name:
            entries = [
                {"groupVersion": f"{name}/{version}", "version": version} for version in versions
            ]
            api_groups.append({"name": name, "versions": entries, "preferredVersion": entries[0]})
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": api_groups}


def resources(catalog: Catalog, group: str, version: str) -> dict[str, Any] | None:
    """Return the APIResourceList of a group version, or None if it is not served."""
    served = _by_group(catalog).get(group, {}).get(version)
    if served is None:
        return None
    entries = []
    for resource in sorted(served, key=lambda resource: resource.plural):
        entry: dict[str, Any] = {
            "name": resource.plural,
            "singularName": resource.singular,
            "namespaced": resource.namespaced,
            "kind": resource.kind,
            "verbs": list(resource.verbs),
        }
        if resource.short:
            entry["shortNames"] = list(resource.short)
        if resource.categories:
            entry["categories"] = list(resource.categories)
        entries.append(entry)
        for name, kind, sub_group, sub_version, verbs in _subresources(resource):
            subresource: dict[str, Any] = {
                "name": f"{resource.plural}/{name}",
                "singularName": "",
                "namespaced": resource.namespaced,
                "kind": kind,
                "verbs": list(verbs),
            }
            if (sub_group, sub_version) != (group, version):
                subresource |= {"group": sub_group, "version": sub_version}
            entries.append(subresource)
    group_version = f"{group}/{version}" if group else version
    return {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": group_version,
        "resources": entries,
    }


def aggregated(catalog: Catalog, core: bool, form: str) -> dict[str, Any]:
    """Return the aggregated APIGroupDiscoveryList for /api (`core`) or /apis."""
    items = []
    for group, versions in _by_group(catalog).items():
        if core == bool(group):
            continue
        entries = [
            {
                "version": version,
                "resources": [
                    _resource_discovery(resource, version) for resource in sorted(served)
                ],
                "freshness": "Current",
            }
            for version, served in versions.items()
        ]
        items.append({"metadata": {"name": group} if group else {}, "versions": entries})
    return {
        "kind": "APIGroupDiscoveryList",
        "apiVersion": f"apidiscovery.k8s.io/{form}",
        "metadata": {},
        "items": items,
    }


def _resource_discovery(resource: Resource, version: str) -> dict[str, Any]:
    entry: dict[str, Any] = {
        "resource": resource.plural,
        "responseKind": {"group": resource.group, "version": version, "kind": resource.kind},
        "scope": "Namespaced" if resource.namespaced else "Cluster",
        "singularResource": resource.singular,
        "verbs": list(resource.verbs),
    }
    if resource.short:
        entry["shortNames"] = list(resource.short)
    if resource.categories:
        entry["categories"] = list(resource.categories)
    subresources = [
        {
            "subresource": name,
            "responseKind": {"group": group, "version": sub_version, "kind": kind},
            "verbs": list(verbs),
        }
        for name, kind, group, sub_version, verbs in _subresources(resource)
    ]
    if subresources:
        entry["subresources"] = subresources
    return entry
