"""The resources and the namespace that a reading command asks for."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind, ResourceRef


def requested_resources(call: Call) -> list[ResourceRef]:
    if call.flags["filename"] or call.flags["kustomize"]:
        from labkit.commands.kubectl.manifests import manifest_names

        return list(manifest_names(call))
    if not call.args:
        raise CommandError(
            'You must specify the type of resource to get. Use "kubectl api-resources" for a '
            "complete list of supported resources.\n\nerror: Required resource not specified.\nUse "
            '"kubectl explain <resource>" for a detailed description of that resource (e.g. '
            "kubectl explain pods).\nSee 'kubectl get -h' for help and examples"
        )
    return call.kinds.parse_references(call.args)


def requested_paths(call: Call) -> list[tuple[Kind, str, str]]:
    """Return the kind, namespace and name of each request; an empty name asks for a list."""
    if call.flags["filename"] or call.flags["kustomize"]:
        from labkit.commands.kubectl.manifests import each_manifest  # loads PyYAML

        return [
            (kind, value["metadata"].get("namespace", ""), value["metadata"]["name"])
            for _, kind, _, value in each_manifest(call)
        ]
    return [
        (kind, call.search_namespace(kind, name), name) for kind, name in requested_resources(call)
    ]
