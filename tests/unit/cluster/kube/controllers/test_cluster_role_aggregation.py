"""Aggregated ClusterRoles, as in kubernetes.io/docs/reference/access-authn-authz/rbac."""

from labkit.cluster.kube.controllers.cluster_role_aggregation import (
    ClusterRoleAggregationController,
)
from tests.unit.cluster.kube.controllers.kit import Store

ROLES = "clusterroles.rbac.authorization.k8s.io"


def test_an_aggregated_role_has_each_rule_of_the_roles_that_it_selects_once():
    def verbs():
        return [rule["verbs"][0] for rule in store[f"{ROLES}/all"]["rules"]]

    store = Store(ClusterRoleAggregationController())
    store.create(f"{ROLES}/all", "aggregationRule: {clusterRoleSelectors: [matchLabels: {a: b}]}")
    for name, label, verb in (
        ("p", "b", "get"),
        ("q", "b", "get"),
        ("r", "b", "list"),
        ("s", "c", "watch"),
    ):
        store.create(
            f"{ROLES}/{name}", f"metadata: {{labels: {{a: {label}}}}}, rules: [verbs: [{verb}]]"
        )
    assert verbs() == ["get", "list"]
    store.delete(f"{ROLES}/r")
    assert verbs() == ["get"]
    store.patch(f"{ROLES}/all", "rules: [verbs: [get], verbs: [delete]]")
    assert verbs() == ["get"]
