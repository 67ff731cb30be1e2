"""The ClusterRole aggregation controller, which fills a role with the rules of those it selects."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.label_selector import matches
from labkit.base.types import Json
from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.view import IndexOf, kind_of

_RESOURCE = "clusterroles.rbac.authorization.k8s.io"


class ClusterRoleAggregationController:
    """The controller that owns the rules of each ClusterRole with an aggregationRule."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if kind_of(update.key) != _RESOURCE:
            return ()
        return [role.key for role in view.every(_RESOURCE) if role.value.get("aggregationRule")]

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:  # noqa: ARG002
        role = view.get(key)
        if role is None or not role.value.get("aggregationRule"):
            return []
        rules: list[Json] = []
        for selector in role.value["aggregationRule"].get("clusterRoleSelectors") or ():
            for other in view.every(_RESOURCE):
                if other.key != key and matches(selector, other.value["metadata"].get("labels")):
                    rules += [rule for rule in other.value.get("rules") or () if rule not in rules]
        current = role.value.get("rules") or ()
        # The order is ignored, so that roles which select each other come to rest.
        if all(rule in current for rule in rules) and all(rule in rules for rule in current):
            return []
        return [Write(key, {**role.value, "rules": rules}, role.revision)]
