"""The `kubectl set subject` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import UPDATE_FLAGS
from labkit.commands.kubectl.updates import MERGE, path_of, print_write_result, send_patch

COMMANDS = (
    Command(
        "set subject",
        "TYPE NAME --user=NAME",
        "Add users, groups or ServiceAccounts to a role binding",
        "cmd.set_subject:set_subject",
        flags=UPDATE_FLAGS
        + """\
    --user list           | A user to add
    --group list          | A group to add
    --serviceaccount list | A ServiceAccount to add, as NAMESPACE:NAME
""",
    ),
)


def set_subject(call: Call) -> int:
    """Run `kubectl set subject`."""
    requested = [
        {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name}
        for kind, names in (("User", call.flags["user"]), ("Group", call.flags["group"]))
        for name in names
    ]
    for account in call.flags["serviceaccount"]:
        namespace, _, name = account.partition(":")
        if not namespace or not name:
            raise CommandError("error: serviceaccount must be <namespace>:<name>")
        requested.append({"kind": "ServiceAccount", "name": name, "namespace": namespace})
    if not requested:
        raise CommandError(
            "error: you must specify at least one value of user, group or serviceaccount"
        )
    for binding_kind, value in target_objects(call):
        if binding_kind.kind not in ("RoleBinding", "ClusterRoleBinding"):
            raise CommandError(
                "error: setting subjects is only supported for RoleBinding/ClusterRoleBinding"
            )
        current = value.get("subjects") or []
        body = {"subjects": current + [subject for subject in requested if subject not in current]}
        path = path_of(binding_kind, value)
        after = send_patch(call, path, value, body, MERGE, manager="kubectl-set")
        print_write_result(call, binding_kind, after, "subjects updated")
    return 0
