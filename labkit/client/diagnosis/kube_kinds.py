"""The kinds of Kubernetes objects and their names, from the API server's own table."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP, GATEWAY_RESOURCES
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.crd import resource_fields_of_crd
from labkit.cluster.kube.apiserver.resources import Catalog, Resource

DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"


class Kinds:
    """The resources that can be listed: the built-in ones, and those that `definitions` add."""

    def __init__(self, definitions: Iterable[Json] = ()) -> None:
        catalog = Catalog()
        # A user who may not list the definitions may still read the Gateway API.
        for name, (kind, version) in GATEWAY_RESOURCES.items():
            catalog.add(Resource(name.partition(".")[0], kind, GATEWAY_GROUP, version))
        for definition in definitions:
            if fields := resource_fields_of_crd(definition):
                catalog.add(Resource(**fields))
        self.resources = {item.name: item for item in catalog if "list" in item.verbs}
        """The resources by group-qualified name, such as `deployments.apps`."""

    def resource_of(self, word: str) -> str:
        """Return the resource that kubectl means by a word such as `deploy`, or ""."""
        name, _, group = word.lower().partition(".")
        for resource in self.resources.values():
            names = resource.plural, resource.singular, resource.kind.lower(), *resource.short
            groups = "", resource.group, f"{resource.version}.{resource.group}"
            if name in names and group in groups:
                return resource.name
        return ""

    def kind_of(self, resource: str) -> str:
        """Return the kind of a resource's objects, such as Deployment."""
        return self.resources[resource].kind


def resource_of(word: str) -> str:
    """Return the built-in or Gateway API resource that a word means, or ""."""
    return Kinds().resource_of(word)
