"""The default ClusterRoles and ClusterRoleBindings, like kube-apiserver's bootstrap policy."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labkit.base.types import JsonDict
from labkit.cluster.kube.apiserver.resources import BUILT_IN, Resource

_GROUP = "rbac.authorization.k8s.io"
_LABELS = {"kubernetes.io/bootstrapping": "rbac-defaults"}
_READ = ("get", "list", "watch")
_WRITE = ("create", "delete", "deletecollection", "patch", "update")
_READ_ONLY_FOR_EDIT = frozenset(
    {"bindings", "endpoints", "endpointslices", "events", "limitranges", "resourcequotas"}
)
_POD_CONNECT_SUBRESOURCES = ("pods/attach", "pods/exec", "pods/portforward", "pods/proxy")


def _rule(groups: Sequence[str], resources: Sequence[str], verbs: Sequence[str]) -> JsonDict:
    return {"apiGroups": list(groups), "resources": list(resources), "verbs": list(verbs)}


def _rules_by_group(
    resources: Sequence[Resource], verbs: Sequence[str], with_status: bool
) -> Iterator[JsonDict]:
    for group in sorted({resource.group for resource in resources}):
        names = []
        for resource in sorted(resource for resource in resources if resource.group == group):
            names.append(resource.plural)
            if resource.scale:
                names.append(f"{resource.plural}/scale")
            if resource.status and with_status:
                names.append(f"{resource.plural}/status")
        yield _rule([group], names, verbs)


def _namespaced() -> list[Resource]:
    return [
        resource
        for resource in BUILT_IN
        if resource.namespaced
        and "list" in resource.verbs
        and resource.group not in (_GROUP, "events.k8s.io")
    ]


def _view() -> list[JsonDict]:
    readable = [resource for resource in _namespaced() if resource.plural != "secrets"]
    extra_rule = _rule([""], ["namespaces", "pods/log"], _READ)
    return [*_rules_by_group(readable, _READ, with_status=True), extra_rule]


def _edit() -> list[JsonDict]:
    writable = [
        resource
        for resource in _namespaced()
        if "create" in resource.verbs and resource.plural not in _READ_ONLY_FOR_EDIT
    ]
    return [
        *_rules_by_group(writable, _WRITE, with_status=False),
        _rule([""], ["secrets", *_POD_CONNECT_SUBRESOURCES], _READ),
        _rule([""], _POD_CONNECT_SUBRESOURCES, _WRITE),
        _rule([""], ["pods/eviction", "serviceaccounts/token"], ["create"]),
        _rule([""], ["serviceaccounts"], ["impersonate"]),
    ]


def _admin() -> list[JsonDict]:
    roles = _rule([_GROUP], ["rolebindings", "roles"], (*_WRITE, *_READ))
    reviews = _rule(["authorization.k8s.io"], ["localsubjectaccessreviews"], ["create"])
    return [roles, reviews]


_PATHS = ("/api", "/api/*", "/apis", "/apis/*", "/healthz", "/livez", "/openapi", "/openapi/*")
_PUBLIC = ("/healthz", "/livez", "/readyz", "/version", "/version/")


def _user_facing_roles() -> Iterator[tuple[str, JsonDict]]:
    """Yield `view`, `edit` and `admin`, each aggregating the one before, and their parts."""
    rules: list[JsonDict] = []
    for name, own_rules, parent in (
        ("view", _view(), "edit"),
        ("edit", _edit(), "admin"),
        ("admin", _admin(), ""),
    ):
        part_label = {f"{_GROUP}/aggregate-to-{name}": "true"}
        part = {"metadata": {"labels": _LABELS | part_label}, "rules": own_rules}
        yield f"clusterroles.{_GROUP}/system:aggregate-to-{name}", part
        rules = [*rules, *own_rules]
        labels = _LABELS | ({f"{_GROUP}/aggregate-to-{parent}": "true"} if parent else {})
        rule = {"clusterRoleSelectors": [{"matchLabels": part_label}]}
        yield (
            f"clusterroles.{_GROUP}/{name}",
            {"metadata": {"labels": labels}, "aggregationRule": rule, "rules": rules},
        )


def standard_roles() -> Iterator[tuple[str, JsonDict]]:
    """Yield the store key and value of each default role and binding."""
    everything = [_rule(["*"], ["*"], ["*"]), {"nonResourceURLs": ["*"], "verbs": ["*"]}]
    reviews = ["selfsubjectaccessreviews", "selfsubjectrulesreviews"]
    roles: dict[str, list[JsonDict]] = {
        "cluster-admin": everything,
        "system:basic-user": [
            _rule(["authorization.k8s.io"], reviews, ["create"]),
            _rule(["authentication.k8s.io"], ["selfsubjectreviews"], ["create"]),
        ],
        "system:discovery": [
            {"nonResourceURLs": sorted({*_PATHS, *_PUBLIC}), "verbs": ["get"]},
        ],
        "system:public-info-viewer": [{"nonResourceURLs": list(_PUBLIC), "verbs": ["get"]}],
        "system:service-account-issuer-discovery": [
            {
                "nonResourceURLs": ["/.well-known/openid-configuration", "/openid/v1/jwks"],
                "verbs": ["get"],
            }
        ],
    }
    metadata = {"labels": _LABELS}
    for name, rules in roles.items():
        yield f"clusterroles.{_GROUP}/{name}", {"metadata": metadata, "rules": rules}
    yield from _user_facing_roles()
    for name, groups in (
        ("cluster-admin", ("system:masters",)),
        ("system:basic-user", ("system:authenticated",)),
        ("system:discovery", ("system:authenticated",)),
        ("system:public-info-viewer", ("system:authenticated", "system:unauthenticated")),
        ("system:service-account-issuer-discovery", ("system:serviceaccounts",)),
    ):
        subjects = [{"kind": "Group", "apiGroup": _GROUP, "name": group} for group in groups]
        role = {"apiGroup": _GROUP, "kind": "ClusterRole", "name": name}
        yield (
            f"clusterrolebindings.{_GROUP}/{name}",
            {"metadata": metadata, "roleRef": role, "subjects": subjects},
        )
