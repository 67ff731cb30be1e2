"""Privilege escalation prevention: a user can grant only the permissions that they hold.

As in Kubernetes, the verbs `escalate` (on roles) and `bind` (on the bound role) lift the check.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import product

import orjson

from labkit.base.kubeapi.errors import forbidden, not_found
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.authorizer import (
    AccessAttributes,
    allows,
    role_key,
    rule_allows,
    rules_for,
)
from labkit.cluster.kube.apiserver.rbac.users import MASTERS, User
from labkit.cluster.kube.apiserver.resources import Resource

_GROUP = "rbac.authorization.k8s.io"
_GRANTING_FIELDS = ("rules", "aggregationRule", "roleRef", "subjects")
_FULL_AUTHORITY = (AccessAttributes("*", "*", "*"), AccessAttributes("*", path="*"))


def check_escalation(
    view: View, user: User, resource: Resource, obj: Json, old: Json | None
) -> None:
    """Raise Forbidden if a role or binding grants a permission that `user` does not hold."""
    if resource.group != _GROUP or MASTERS in user.groups:
        return
    if old is not None and all(obj.get(field) == old.get(field) for field in _GRANTING_FIELDS):
        return
    name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace", "")
    if resource.kind.endswith("Binding"):
        role_ref = obj["roleRef"]
        plural = f"{role_ref['kind'].lower()}s"
        if allows(
            view, user, AccessAttributes("bind", _GROUP, plural, "", namespace, role_ref["name"])
        ):
            return
        role = view.value(role_key(role_ref, namespace))
        if role is None:  # it could be created later, with any rules
            raise not_found(f"{plural}.{_GROUP}", role_ref["name"])
    else:
        if allows(
            view, user, AccessAttributes("escalate", _GROUP, resource.plural, "", namespace, name)
        ):
            return
        role = obj
        is_aggregated = obj.get("aggregationRule") or (old or {}).get("aggregationRule")
        if is_aggregated and not all(allows(view, user, action) for action in _FULL_AUTHORITY):
            reason = "must have cluster-admin privileges to use the aggregationRule"
            raise forbidden(resource.name, name, reason)
    user_rules = list(rules_for(view, user, namespace))
    missing = [
        action
        for action in _actions_of(role.get("rules") or ())
        if not any(rule_allows(rule, action) for rule in user_rules)
    ]
    if missing:
        reason = (
            f'user "{user.name}" (groups={_quoted(user.groups)}) is attempting to grant RBAC '
            f"permissions not currently held:\n{_formatted(missing)}"
        )
        raise forbidden(resource.name, name, reason)


def _actions_of(rules: Iterable[Json]) -> Iterator[AccessAttributes]:
    """Split rules into single actions. A wildcard stays one, so only a wildcard covers it."""
    for rule in rules:
        verbs = rule.get("verbs") or ()
        for group, resource, name, verb in product(
            rule.get("apiGroups") or (),
            rule.get("resources") or (),
            rule.get("resourceNames") or ("",),
            verbs,
        ):
            plural, _, subresource = resource.partition("/")
            yield AccessAttributes(verb, group, plural, subresource, name=name)
        for path, verb in product(rule.get("nonResourceURLs") or (), verbs):
            yield AccessAttributes(verb, path=path)


def _formatted(actions: Iterable[AccessAttributes]) -> str:
    """Format actions as kube-apiserver does: one line for each resource, with all its verbs."""
    verbs_by_target: dict[str, dict[str, None]] = {}
    for action in actions:
        if action.path:
            target = f"NonResourceURLs:{_quoted([action.path])}"
        else:
            target = f"APIGroups:{_quoted([action.group])}, Resources:{_quoted([action.what])}"
            if action.name:
                target += f", ResourceNames:{_quoted([action.name])}"
        verbs_by_target.setdefault(target, {})[action.verb] = None
    return "\n".join(
        sorted(f"{{{target}, Verbs:{_quoted(verbs)}}}" for target, verbs in verbs_by_target.items())
    )


def _quoted(texts: Iterable[str]) -> str:
    return f"[{' '.join(orjson.dumps(text).decode() for text in texts)}]"
