"""API discovery and resolution of names such as `po`, `deployment/web` and `all`.

This mirrors client-go's discovery client and RESTMapper.
"""

# No postponed annotations: NamedTuple would start Python's compiler for them, in every command.

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from labkit.base.errors import CommandError

if TYPE_CHECKING:
    from labkit.client.kube import KubeClient

_ACCEPT = (
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,"
    "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json"
)


CLUSTER_SCOPED_KINDS = frozenset(
    {
        "ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "IngressClass",
        "Namespace", "PersistentVolume", "PriorityClass", "RuntimeClass", "StorageClass",
    }
)  # fmt: skip
"""The built-in kinds that are not namespaced."""
_BUILT_IN_GROUPS = frozenset(
    {
        "", "admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io",
        "apps", "authentication.k8s.io", "authorization.k8s.io", "autoscaling", "batch",
        "certificates.k8s.io", "coordination.k8s.io", "discovery.k8s.io", "events.k8s.io",
        "flowcontrol.apiserver.k8s.io", "networking.k8s.io", "node.k8s.io", "policy",
        "rbac.authorization.k8s.io", "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io",
    }
)  # fmt: skip
"""The groups of client-go's scheme. A name cannot tell: gateway.networking.k8s.io is custom."""


class Kind(NamedTuple):
    """An API resource in one group and version, as listed by discovery."""

    plural: str
    kind: str
    group: str
    version: str
    namespaced: bool
    singular: str = ""
    short: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()

    @property
    def api_version(self) -> str:
        """The apiVersion, such as `v1` or `apps/v1`."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def full(self) -> str:
        """The group-qualified resource name, such as `pods` or `deployments.apps`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def is_built_in(self) -> bool:
        """Whether the kind is compiled into the server, and so accepts strategic merge patches."""
        return self.group in _BUILT_IN_GROUPS

    def display_name(self, name: str) -> str:
        """Return an object's name as kubectl prints it: `pod/web`, `deployment.apps/web`."""
        singular = self.singular or self.kind.lower()
        return f"{singular}.{self.group}/{name}" if self.group else f"{singular}/{name}"

    def result_name(self, value: Mapping[str, Any]) -> str:
        """Return the name of a write's result. A review has none, and a Binding's is a Status."""
        name = (value.get("metadata") or {}).get("name") or "<unknown>"
        is_status = (value.get("apiVersion"), value.get("kind")) == ("v1", "Status")
        return f"status/{name}" if is_status else self.display_name(name)

    def path(self, namespace: str = "", name: str = "", part: str = "") -> str:
        """Return the API path of the collection, an object, or its subresource `part`."""
        path = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        if self.namespaced and namespace:
            path += f"/namespaces/{_segment(namespace)}"
        return path + "".join(
            f"/{segment}" for segment in (self.plural, _segment(name), part) if segment
        )


def _segment(name: str) -> str:
    """Return a name as one segment of a URL path, so that it cannot address another object."""
    if name in (".", "..") or "/" in name:
        raise CommandError(
            f'error: invalid resource name "{name}": may not be "." or "..", or contain "/"'
        )
    return quote(name, safe=":@", errors="replace")


class ResourceRef(NamedTuple):
    """A reference to one object, or to all objects of a kind if `name` is empty."""

    kind: Kind
    name: str = ""


def kind_without_discovery(value: Mapping[str, Any]) -> Kind:
    """Return the kind of an object that this client generated, without contacting the server."""
    group, _, version = (value.get("apiVersion") or "").rpartition("/")
    kind = value["kind"]
    return Kind("", kind, group, version, kind not in CLUSTER_SCOPED_KINDS)


class RestMapper:
    """The resource types that a cluster serves, discovered on first use and cached."""

    def __init__(self, client: "KubeClient") -> None:
        self._client = client

    def __iter__(self) -> Iterator[Kind]:
        yield from self._core_kinds
        yield from self._group_kinds  # the larger document, which a core kind never needs

    @cached_property
    def _core_kinds(self) -> list[Kind]:
        return list(self._discover("/api"))

    @cached_property
    def _group_kinds(self) -> list[Kind]:
        return list(self._discover("/apis"))

    def _discover(self, path: str) -> Iterator[Kind]:
        discovery = self._client.request("GET", path, accept=_ACCEPT)[0]
        if discovery.get("kind") != "APIGroupDiscoveryList":
            yield from self._discover_legacy(discovery)
            return
        for group in discovery["items"]:
            name = group["metadata"].get("name", "")
            for version in group.get("versions") or ():
                # An aggregated API whose server is down is listed without resources.
                for resource in version.get("resources") or ():
                    yield Kind(
                        resource["resource"],
                        resource["responseKind"]["kind"],
                        name,
                        version["version"],
                        resource["scope"] == "Namespaced",
                        resource.get("singularResource", ""),
                        tuple(resource.get("shortNames") or ()),
                        tuple(resource.get("categories") or ()),
                        tuple(resource["verbs"]),
                    )

    def _discover_legacy(self, discovery: Mapping[str, Any]) -> Iterator[Kind]:
        """Discover with one request per group version, for servers older than 1.26."""
        groups = [("", version) for version in discovery.get("versions") or ()]
        groups += [
            (group["name"], version["version"])
            for group in discovery.get("groups") or ()
            for version in group["versions"]
        ]
        for group, version in groups:
            path = f"/apis/{group}/{version}" if group else f"/api/{version}"
            for resource in self._client.get(path)["resources"]:
                if "/" not in resource["name"]:
                    yield Kind(
                        resource["name"],
                        resource["kind"],
                        group,
                        version,
                        resource["namespaced"],
                        resource.get("singularName") or resource["kind"].lower(),
                        tuple(resource.get("shortNames") or ()),
                        tuple(resource.get("categories") or ()),
                        tuple(resource["verbs"]),
                    )

    def find(self, word: str) -> Kind:
        """Return the kind for a plural, singular, kind or short name. Raises CommandError."""
        resource, _, group = word.lower().partition(".")
        for kind in self:
            names = (kind.plural, kind.singular, kind.kind.lower(), *kind.short)
            versioned = f"{kind.version}.{kind.group}".rstrip(".")
            if resource in names and (not group or group in (kind.group, versioned)):
                return kind
        raise CommandError(f'error: the server doesn\'t have a resource type "{word}"')

    def of(self, value: Mapping[str, Any], source: str = "") -> Kind:
        """Return the kind of a manifest. Raises CommandError."""
        api, kind = value.get("apiVersion") or "", value.get("kind") or ""
        for served in self:
            if (served.api_version, served.kind) == (api, kind):
                return served
        metadata = value.get("metadata") or {}
        identity = (
            f'name: "{metadata.get("name") or ""}" namespace: "{metadata.get("namespace") or ""}"'
        )
        prefix = f'resource mapping not found for {identity} from "{source}": ' if source else ""
        hint = None
        if api in ("extensions/v1beta1", "apps/v1beta1", "apps/v1beta2"):
            hint = "these kinds have moved: apiVersion: apps/v1"
        similar = [
            served for served in self if served.kind.lower() == str(kind).strip(" .").lower()
        ]
        if hint is None and similar:
            hint = (
                f"did you mean kind: {similar[0].kind} with apiVersion: {similar[0].api_version}?"
            )
        from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP, INSTALL_HINT
        from labkit.records.help_policy import Help

        groups = {served.api_version.partition("/")[0] for served in self}
        if str(api).startswith(f"{GATEWAY_GROUP}/") and GATEWAY_GROUP not in groups:
            hint = INSTALL_HINT
        # A removed version is no typing mistake.
        if "beta" in api and not self._client.selection.help.allows(Help.DIAGNOSIS):
            hint = None
        raise CommandError(
            f'error: {prefix}no matches for kind "{kind}" in version "{api}"\n'
            "ensure CRDs are installed first",
            hint=hint,
        )

    def parse_references(self, words: Iterable[str]) -> list[ResourceRef]:
        """Resolve resource arguments such as `pod web db`, `pod/web svc/db`, `po,svc` or `all`.

        Raises CommandError.
        """
        words = list(words)
        if not words:
            return []
        if "/" in words[0]:
            references = []
            for arg in words:
                kind, slash, name = arg.partition("/")
                if slash and (not kind or not name or "/" in name):
                    raise CommandError(
                        "error: arguments in resource/name form must have a single resource and "
                        "name",
                        hint="write TYPE/NAME, such as deployment/web",
                    )
                if not slash:
                    raise CommandError(
                        "error: there is no need to specify a resource type as a separate argument "
                        "when passing arguments in resource/name form (e.g. 'kubectl get "
                        "resource/<resource_name>' instead of 'kubectl get resource "
                        "resource/<resource_name>'"
                    )
                references.append(ResourceRef(self.find(kind), name))
            return references
        kinds: list[Kind] = []
        for arg in words[0].split(","):
            is_core = any(arg in (core.plural, core.singular) for core in self._core_kinds)
            category = [] if is_core else [served for served in self if arg in served.categories]
            kinds += category or [self.find(arg)]
        if len(words) == 1:
            return [ResourceRef(kind) for kind in kinds]
        if "" in words:  # an unset shell variable must not select every object
            raise CommandError("error: resource name may not be empty")
        return [ResourceRef(kind, name) for kind in kinds for name in words[1:]]
