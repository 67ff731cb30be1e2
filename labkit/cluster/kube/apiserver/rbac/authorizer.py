"""The RBAC authorizer. Rules are additive: none of them denies anything."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from labkit.base.kubeapi.errors import StatusError, forbidden
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.users import MASTERS, User

_GROUP = "rbac.authorization.k8s.io"
_EVERYTHING: tuple[Json, ...] = (
    {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]},
    {"verbs": ["*"], "nonResourceURLs": ["*"]},
)


class AccessAttributes(NamedTuple):
    """The attributes of a request to authorize: a verb on a resource or on a non-resource URL."""

    verb: str
    group: str = ""
    resource: str = ""
    part: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""

    @property
    def what(self) -> str:
        """The resource with its subresource: `pods/log`."""
        return f"{self.resource}/{self.part}" if self.part else self.resource


def rules_for(view: View, user: User, namespace: str) -> Iterator[Json]:
    """Yield the rules that apply to a user in a namespace, or cluster-wide if it is ""."""
    if MASTERS in user.groups:
        yield from _EVERYTHING
        return
    for binding in view.every(f"clusterrolebindings.{_GROUP}"):
        if _applies_to(binding.value, user, ""):
            yield from _role_rules(view, binding.value["roleRef"], "")
    if not namespace:
        return
    kind = f"rolebindings.{_GROUP}"
    for binding in view.every(kind, f"{kind}/{namespace}/"):
        if _applies_to(binding.value, user, namespace):
            yield from _role_rules(view, binding.value["roleRef"], namespace)


def _applies_to(binding: Json, user: User, binding_namespace: str) -> bool:
    for subject in binding.get("subjects") or ():
        name, kind = subject.get("name"), subject.get("kind")
        if kind == "ServiceAccount":
            namespace = subject.get("namespace") or binding_namespace
            if user.name == f"system:serviceaccount:{namespace}:{name}":
                return True
        elif (kind == "User" and name == user.name) or (kind == "Group" and name in user.groups):
            return True
    return False


def role_key(role_ref: Json, namespace: str) -> str:
    """Return the key of the role that a binding in `namespace` refers to."""
    if role_ref.get("kind") == "ClusterRole":
        return f"clusterroles.{_GROUP}/{role_ref.get('name')}"
    return f"roles.{_GROUP}/{namespace}/{role_ref.get('name')}"


def _role_rules(view: View, role_ref: Json, namespace: str) -> Iterable[Json]:
    return (view.value(role_key(role_ref, namespace)) or {}).get("rules") or ()


def rule_allows(rule: Json, action: AccessAttributes) -> bool:
    """Return whether one rule permits the action."""
    verbs = rule.get("verbs") or ()
    if "*" not in verbs and action.verb not in verbs:
        return False
    if action.path:
        return any(
            url in ("*", action.path) or (url.endswith("*") and action.path.startswith(url[:-1]))
            for url in rule.get("nonResourceURLs") or ()
        )
    groups, resources = rule.get("apiGroups") or (), rule.get("resources") or ()
    names = rule.get("resourceNames") or ()
    return (
        ("*" in groups or action.group in groups)
        and any(
            pattern in resources
            for pattern in ("*", action.what, f"*/{action.part}" if action.part else "*")
        )
        and (not names or (bool(action.name) and action.name in names))
    )


def allows(view: View, user: User, action: AccessAttributes) -> bool:
    """Return whether any of the user's rules permits the action."""
    return any(rule_allows(rule, action) for rule in rules_for(view, user, action.namespace))


def check(view: View, user: User, action: AccessAttributes) -> None:
    """Raise Forbidden, with kube-apiserver's message, unless the user may perform the action."""
    if MASTERS in user.groups or allows(view, user, action):
        return
    if action.path:
        raise StatusError(
            "Forbidden", f'forbidden: User "{user.name}" cannot {action.verb} path "{action.path}"'
        )
    scope = f'in the namespace "{action.namespace}"' if action.namespace else "at the cluster scope"
    raise forbidden(
        f"{action.resource}.{action.group}" if action.group else action.resource,
        action.name,
        f'User "{user.name}" cannot {action.verb} resource "{action.what}" in API group '
        f'"{action.group}" {scope}',
    )
