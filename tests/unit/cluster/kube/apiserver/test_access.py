"""Who may do what: roles, bindings, tokens."""

import random

import pytest

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.kube.apiserver.rbac.authorizer import AccessAttributes, allows, check
from labkit.cluster.kube.apiserver.rbac.users import ADMINISTRATOR, User, account_user
from labkit.daemon.http.certificates import new_key
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.tokens import Tokens
from tests.support.memory_store import MemoryStore

RBAC = "rbac.authorization.k8s.io"
ROBOT = account_user("default", "robot")


async def cluster():
    return await Cluster.open(MemoryStore(), random.Random(7))


async def bind(cluster, role, **subject):
    value = {
        "metadata": {"name": role},
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [subject],
    }
    await cluster.create(f"rolebindings.{RBAC}", value, "default")


async def test_a_role_holds_in_its_namespace_only():
    instance = await cluster()
    read = AccessAttributes("list", "", "pods", namespace="default")
    assert not allows(instance.view, ROBOT, read)
    await bind(instance, "view", kind="ServiceAccount", name="robot", namespace="default")
    assert allows(instance.view, ROBOT, read)
    assert not allows(instance.view, ROBOT, read._replace(namespace="kube-system"))
    assert not allows(instance.view, ROBOT, read._replace(resource="secrets"))
    assert not allows(instance.view, ROBOT, read._replace(verb="create"))


async def test_a_refusal_names_user_verb_and_resource():
    instance = await cluster()
    await bind(instance, "edit", kind="Group", apiGroup=RBAC, name="students")
    eve = User("eve", ("students",))
    check(
        instance.view, eve, AccessAttributes("create", "apps", "deployments", namespace="default")
    )
    check(instance.view, ADMINISTRATOR, AccessAttributes("delete", "", "nodes", name="n"))
    with pytest.raises(StatusError) as refused:
        check(instance.view, eve, AccessAttributes("delete", "", "nodes", name="n"))
    assert refused.value.message == (
        'nodes "n" is forbidden: User "eve" cannot delete resource "nodes" in API group "" at the '
        "cluster scope"
    )


async def test_a_token_is_invalid_once_altered_expired_or_its_account_is_deleted():
    instance, now = await cluster(), [1_700_000_000.0]
    key = new_key()
    tokens = Tokens(key, instance.view, lambda: now[0])
    account = await instance.create("serviceaccounts", {"metadata": {"name": "robot"}})
    token, ends = tokens.issue(account, 3600)
    assert tokens.read(token)._replace(extra=()) == ROBOT._replace(uid=account["metadata"]["uid"])
    head, claims, signature = token.split(".")
    assert tokens.read(f"{head}.{claims}x.{signature}") is None
    assert Tokens(new_key(), instance.view, lambda: now[0]).read(token) is None
    assert tokens.read("nonsense") is None
    now[0] = ends
    assert tokens.read(token) is None
    now[0] = ends - 10
    await instance.delete("serviceaccounts/default/robot")
    assert tokens.read(token) is None
