"""The `kubectl auth can-i` and `kubectl auth whoami` commands."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.printers.formats import columns

COMMANDS = (
    Command(
        "auth can-i",
        "VERB TYPE",
        "Check whether you may perform an action",
        "cmd.auth:can_i",
        flags="""\
    --list           | List all actions that you may perform
-A, --all-namespaces | Check the permission across all namespaces
    --subresource string | Check a subresource, such as log or exec
-q, --quiet          | Print nothing; report the result in the exit code
""",
    ),
    Command("auth whoami", "", "Show your user name and groups", "cmd.auth:whoami"),
)


def can_i(call: Call) -> int:
    """Run `kubectl auth can-i`."""
    api = "/apis/authorization.k8s.io/v1"
    namespace = "" if call.flags["all-namespaces"] else call.namespace
    if call.flags["list"]:
        spec: JsonDict = {"spec": {"namespace": namespace or "*"}}
        status = call.write("POST", f"{api}/selfsubjectrulesreviews", spec)["status"]
        rows = [["Resources", "Non-Resource URLs", "Resource Names", "Verbs"]]
        for rule in status["resourceRules"]:
            for group in rule.get("apiGroups") or [""]:
                for name in rule["resources"]:
                    qualified = f"{name}.{group}" if group else name
                    rows.append(
                        [
                            qualified,
                            "[]",
                            _bracketed(rule, "resourceNames"),
                            _bracketed(rule, "verbs"),
                        ]
                    )
        for rule in status["nonResourceRules"]:
            rows += [
                ["", f"[{url}]", "[]", _bracketed(rule, "verbs")] for url in rule["nonResourceURLs"]
            ]
        call.surface.out(columns(rows))
        return 0
    if len(call.args) != 2:
        raise CommandError(
            "error: you must specify two arguments: verb resource or verb resource/resourceName"
        )
    verb, target = call.args
    if target.startswith("/"):
        spec = {"spec": {"nonResourceAttributes": {"verb": verb, "path": target}}}
    else:
        resource, _, name = target.partition("/")
        kind = call.kinds.find(resource) if resource != "*" else None
        attributes: JsonDict = {
            "verb": verb,
            "group": kind.group if kind else "",
            "resource": kind.plural if kind else "*",
            "subresource": call.flags["subresource"],
            "name": name,
        }
        spec = {"spec": {"resourceAttributes": {**attributes, "namespace": namespace}}}
    allowed = call.write("POST", f"{api}/selfsubjectaccessreviews", spec)["status"]["allowed"]
    if not call.flags["quiet"]:
        call.out("yes" if allowed else "no")
    return 0 if allowed else 1


def _bracketed(rule: Mapping[str, Any], name: str) -> str:
    return f"[{' '.join(rule.get(name) or ())}]"


def whoami(call: Call) -> int:
    """Run `kubectl auth whoami`."""
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    user = call.write("POST", path, {})["status"]["userInfo"]
    rows = [["ATTRIBUTE", "VALUE"], ["Username", user["username"]]]
    rows += [["UID", user["uid"]]] if user.get("uid") else []
    rows.append(["Groups", _bracketed(user, "groups")])
    extra = user.get("extra") or {}
    rows += [[f"Extra: {key}", _bracketed(extra, key)] for key in sorted(extra)]
    call.surface.out(columns(rows))
    return 0
