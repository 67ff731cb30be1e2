"""The Secrets that hold a ServiceAccount's token.

It follows kubernetes.io/docs/reference/access-authn-authz/service-accounts-admin.
"""

from base64 import b64decode

import pytest

from labkit.cluster.kube.controllers.service_account_token import TokenController
from tests.unit.cluster.kube.controllers.kit import Store

ACCOUNT, SECRET = "serviceaccounts/shop/robot", "secrets/shop/login"


@pytest.fixture
def store():
    store = Store(TokenController("PEM", lambda account, _: f"for {account['metadata']['name']}"))
    store.create(ACCOUNT)
    return store


def create_secret(store, annotations="", fields="type: kubernetes.io/service-account-token"):
    annotations = f"kubernetes.io/service-account.name: robot, {annotations}"
    store.create(SECRET, f"metadata: {{annotations: {{{annotations}}}}}, {fields}")


def test_a_token_secret_is_filled_and_is_deleted_with_its_account(store):
    create_secret(store)
    secret = store[SECRET]
    data = {name: b64decode(text) for name, text in secret["data"].items()}
    assert data == {"ca.crt": b"PEM", "namespace": b"shop", "token": b"for robot"}
    uid = secret["metadata"]["annotations"]["kubernetes.io/service-account.uid"]
    assert uid == store[ACCOUNT]["metadata"]["uid"]
    store.delete(ACCOUNT)
    assert SECRET not in store


def test_an_existing_token_is_kept(store):
    create_secret(store)
    store.patch(SECRET, "data: {token: b2xk}")
    assert store[SECRET]["data"]["token"] == "b2xk"


def test_the_secret_of_an_earlier_account_of_the_same_name_is_deleted(store):
    create_secret(store, "kubernetes.io/service-account.uid: earlier")
    assert SECRET not in store


def test_a_secret_of_another_type_is_not_filled(store):
    create_secret(store, fields="type: Opaque")
    assert "data" not in store[SECRET]
