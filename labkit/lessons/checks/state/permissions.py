"""Everything that RBAC grants a ServiceAccount, for requirements with "and nothing more"."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from typing import NamedTuple

from labkit.base.types import Json
from labkit.lessons.checks.state.world import World

_RBAC = "rbac.authorization.k8s.io"


class Permission(NamedTuple):
    """One verb on one resource. `*` in a field stands for any value."""

    namespace: str
    group: str
    resource: str
    verb: str
    name: str = "*"

    def covers(self, other: Permission) -> bool:
        """Return whether this permission includes `other`."""
        return all(own in ("*", theirs) for own, theirs in zip(self, other, strict=True))

    def __str__(self) -> str:
        target = self.resource if self.name == "*" else f"{self.resource}/{self.name}"
        scope = "every namespace" if self.namespace == "*" else self.namespace
        return f"{self.verb} {target} in {scope}"


def permissions_of(world: World, account: str, namespace: str = "default") -> set[Permission]:
    """Return what the bindings of all namespaces grant a ServiceAccount or one of its groups.

    The cluster's own `system:` bindings, which let everyone discover the API, are left out.
    """
    identities = {
        f"system:serviceaccount:{namespace}:{account}",
        f"system:serviceaccounts:{namespace}",
        "system:serviceaccounts",
        "system:authenticated",
    }
    bindings = world.objects(f"clusterrolebindings.{_RBAC}", "")
    for other in world.objects("namespaces", ""):
        bindings += world.objects(f"rolebindings.{_RBAC}", other["metadata"]["name"])
    granted: set[Permission] = set()
    for binding in bindings:
        is_built_in = binding["metadata"]["name"].startswith("system:")
        if not is_built_in and identities.intersection(_subjects(binding)):
            granted.update(_granted_by(world, binding))
    return granted


def _subjects(binding: Json) -> Iterator[str]:
    for subject in binding.get("subjects") or ():
        if subject["kind"] == "ServiceAccount":
            namespace = subject.get("namespace") or binding["metadata"].get("namespace")
            yield f"system:serviceaccount:{namespace}:{subject['name']}"
        else:
            yield subject["name"]


def _granted_by(world: World, binding: Json) -> Iterator[Permission]:
    namespace, reference = binding["metadata"].get("namespace", ""), binding["roleRef"]
    scope = namespace if reference["kind"] == "Role" else ""
    for role in world.objects(f"{reference['kind'].lower()}s.{_RBAC}", scope):
        if role["metadata"]["name"] != reference["name"]:
            continue
        for rule in role.get("rules") or ():
            lists = [rule.get(key) or () for key in ("apiGroups", "resources", "verbs")]
            for fields in product(*lists, rule.get("resourceNames") or ["*"]):
                yield Permission(namespace or "*", *fields)
