"""A ServiceAccount has the permissions of every group that Kubernetes puts it in."""

from types import SimpleNamespace

import pytest

from labkit.checks import Permission, permissions_of


@pytest.mark.parametrize(
    ("kind", "name", "applies"),
    [
        ("Group", "system:authenticated", True),
        ("Group", "system:serviceaccounts", True),
        ("Group", "system:serviceaccounts:shop", True),
        ("User", "system:serviceaccount:shop:web", True),
        ("Group", "system:unauthenticated", False),
        ("Group", "system:serviceaccounts:bank", False),
        ("User", "system:serviceaccount:shop:api", False),
    ],
)
def test_a_binding_counts_if_its_subject_includes_the_account(kind, name, applies):
    rule = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}
    binding = {
        "metadata": {"name": "quick-fix"},
        "subjects": [{"kind": kind, "name": name}],
        "roleRef": {"kind": "ClusterRole", "name": "reader"},
    }
    objects = {
        "clusterrolebindings": [binding],
        "clusterroles": [{"metadata": {"name": "reader"}, "rules": [rule]}],
    }
    world = SimpleNamespace(objects=lambda resource, _: objects.get(resource.partition(".")[0], []))
    expected = {Permission("*", "", "secrets", "get")} if applies else set()
    assert permissions_of(world, "web", "shop") == expected
