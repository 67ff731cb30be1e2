"""The `kubectl create` commands for RBAC roles and role bindings."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object, required_flag
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS

_RULE_FLAGS = """\
    --verb strings          | The verbs that the role allows, such as get,list,watch
    --resource strings      | The resources that the role covers, such as pods,pods/log
    --resource-name strings | Limit the role to objects with these names
"""
_SUBJECT_FLAGS = """\
    --user list           | A user to grant the role to
    --group list          | A group to grant the role to
    --serviceaccount list | A service account to grant the role to, as NAMESPACE:NAME
"""

COMMANDS = (
    Command(
        "create role",
        "NAME --verb=VERB --resource=TYPE",
        "Create a Role: permissions in one namespace",
        "cmd.create_rbac:create_role",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS + _RULE_FLAGS,
    ),
    Command(
        "create clusterrole",
        "NAME --verb=VERB --resource=TYPE",
        "Create a ClusterRole: cluster-wide permissions",
        "cmd.create_rbac:create_cluster_role",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + _RULE_FLAGS
        + """\
    --non-resource-url strings | API paths that the role covers, such as /healthz
""",
    ),
    Command(
        "create rolebinding",
        "NAME --role=ROLE|--clusterrole=ROLE --user=USER",
        "Grant a role in one namespace",
        "cmd.create_rbac:create_role_binding",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + _SUBJECT_FLAGS
        + """\
    --role string        | The name of the Role to grant
    --clusterrole string | The name of the ClusterRole to grant
""",
    ),
    Command(
        "create clusterrolebinding",
        "NAME --clusterrole=ROLE --user=USER",
        "Grant a ClusterRole in the whole cluster",
        "cmd.create_rbac:create_cluster_role_binding",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + _SUBJECT_FLAGS
        + "    --clusterrole string | The name of the ClusterRole to grant\n",
    ),
)

_GROUP = "rbac.authorization.k8s.io"
_VERBS = (
    "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "use",
    "bind", "escalate", "impersonate", "approve", "sign", "*",
)  # fmt: skip


def _rbac_object(call: Call, kind: str, group: str = _GROUP) -> JsonDict:
    metadata = {"name": call.args[0]}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": metadata}


def _rules(call: Call) -> list[JsonDict]:
    flags = call.flags
    verbs = list(dict.fromkeys(flags["verb"]))
    if not verbs:
        raise CommandError("error: at least one verb must be specified")
    for verb in verbs:
        if verb not in _VERBS and flags["resource"]:
            call.warn(f"Warning: '{verb}' is not a standard resource verb")
    paths = flags.get("non-resource-url") or []
    for verb in verbs if paths else ():
        if verb not in ("*", "get", "post", "put", "delete", "patch", "head", "options"):
            raise CommandError(f"error: invalid verb: '{verb}' for nonResourceURL")
    if not flags["resource"] and not paths:
        raise CommandError("error: at least one resource must be specified")
    groups: dict[str, list[str]] = {}
    for resource in flags["resource"]:
        name, slash, subresource = resource.partition("/")
        kind = None if name == "*" else call.kinds.find(name)
        group = "*" if kind is None else kind.group
        plural = "*" if kind is None else kind.plural
        groups.setdefault(group, []).append(plural + slash + subresource)
    names = {"resourceNames": flags["resource-name"]} if flags["resource-name"] else {}
    rules: list[JsonDict] = [
        {"apiGroups": [group], **names, "resources": resources, "verbs": verbs}
        for group, resources in groups.items()
    ]
    return rules + ([{"nonResourceURLs": paths, "verbs": verbs}] if paths else [])


def create_role(call: Call) -> int:
    """Run `kubectl create role`."""
    create_object(
        call, {**_rbac_object(call, "Role"), "rules": _rules(call)}, "error: failed to create role"
    )
    return 0


def create_cluster_role(call: Call) -> int:
    """Run `kubectl create clusterrole`."""
    value = {**_rbac_object(call, "ClusterRole"), "rules": _rules(call)}
    create_object(call, value, "error: failed to create clusterrole")
    return 0


def _subjects(call: Call) -> list[JsonDict]:
    subjects: list[JsonDict] = [
        {"apiGroup": _GROUP, "kind": kind, "name": name}
        for kind, flag in (("User", "user"), ("Group", "group"))
        for name in call.flags[flag]
    ]
    for account in call.flags["serviceaccount"]:
        namespace, colon, name = account.partition(":")
        if not colon or not namespace or not name:
            raise CommandError("error: serviceaccount must be <namespace>:<name>")
        subjects.append({"kind": "ServiceAccount", "name": name, "namespace": namespace})
    return subjects


def create_role_binding(call: Call) -> int:
    """Run `kubectl create rolebinding`."""
    role_name, cluster_role_name = call.flags["role"], call.flags["clusterrole"]
    if bool(role_name) == bool(cluster_role_name):
        raise CommandError("error: exactly one of clusterrole or role must be specified")
    kind = "Role" if role_name else "ClusterRole"
    reference = {"apiGroup": _GROUP, "kind": kind, "name": role_name or cluster_role_name}
    value = {**_rbac_object(call, "RoleBinding"), "roleRef": reference, "subjects": _subjects(call)}
    create_object(call, value, "error: failed to create rolebinding")
    return 0


def create_cluster_role_binding(call: Call) -> int:
    """Run `kubectl create clusterrolebinding`."""
    reference = {
        "apiGroup": _GROUP,
        "kind": "ClusterRole",
        "name": required_flag(call, "clusterrole"),
    }
    head = _rbac_object(call, "ClusterRoleBinding")
    value = {**head, "roleRef": reference, "subjects": _subjects(call)}
    create_object(call, value, "error: failed to create clusterrolebinding")
    return 0
