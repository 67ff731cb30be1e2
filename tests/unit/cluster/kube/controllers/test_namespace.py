"""The namespace controller, with the conditions of pkg/controller/namespace/deletion."""

import pytest

from labkit.cluster.kube.controllers.namespace import NamespaceController
from tests.unit.cluster.kube.controllers.kit import Store

SHOP, ACCOUNT = "namespaces/shop", "serviceaccounts/shop/default"
ROOT_CA = "configmaps/shop/kube-root-ca.crt"


@pytest.fixture
def store():
    store = Store(NamespaceController("PEM"))
    store.create(SHOP, "spec: {finalizers: [kubernetes]}")
    return store


def test_the_default_account_and_the_root_ca_are_restored(store):
    store.delete(ACCOUNT)
    assert ACCOUNT in store
    store.delete(ROOT_CA)
    store.patch(ROOT_CA, "data: {ca.crt: forged, other: a}")
    assert store[ROOT_CA]["data"] == {"ca.crt": "PEM"}


def test_deleting_a_namespace_deletes_its_objects_and_no_others(store):
    for key in ("secrets/shop/a", "events/shop/a", "secrets/shopping/a"):
        store.create(key)
    store.delete(SHOP)
    assert [key for kind in store.view.kinds() for key in store.list(kind)] == [
        "secrets/shopping/a"
    ]


def test_a_terminating_namespace_says_what_it_waits_for(store):
    store.create("secrets/shop/a", "metadata: {finalizers: [a.test/b]}")
    store.delete(SHOP)
    store.advance(2)
    assert store.condition(SHOP, "NamespaceContentRemaining", "message", "lastTransitionTime") == (
        "Some resources are remaining: secrets. has 1 resource instances",
        "2023-11-14T23:00:00Z",
    )
    assert store.condition(SHOP, "NamespaceFinalizersRemaining", "message") == (
        "Some content in the namespace has finalizers remaining: a.test/b in 1 resource instances",
    )
    store.patch("secrets/shop/a", "metadata: {finalizers: null}")
    assert SHOP not in store
