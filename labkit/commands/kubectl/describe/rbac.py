"""Describers for RBAC roles, role bindings and ServiceAccounts."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import PrefixWriter, describe_metadata


def _header(value: Json) -> PrefixWriter:
    text = PrefixWriter()
    text.field(0, "Name", value["metadata"]["name"])
    text.labels(0, "Labels", value["metadata"].get("labels"))
    text.annotations(value["metadata"].get("annotations"))
    return text


def _bracketed(values: Sequence[str]) -> str:
    return f"[{' '.join(values)}]"


def describe_role(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a Role or ClusterRole, with one line per resource."""
    text = _header(value)
    text.line(0, "PolicyRule:")
    text.line(1, "Resources\tNon-Resource URLs\tResource Names\tVerbs")
    text.line(1, "---------\t-----------------\t--------------\t-----")
    verbs_by_target: dict[tuple[str, str, str, str], list[str]] = {}
    for rule in value.get("rules") or ():
        names, paths = rule.get("resourceNames") or (), rule.get("nonResourceURLs") or ()
        keys = [
            (group, resource, name, "")
            for group in rule.get("apiGroups") or ()
            for resource in rule.get("resources") or ()
            for name in names or [""]
        ]
        keys += [("", "", "", path) for path in paths]
        for key in keys:
            verbs = verbs_by_target.setdefault(key, [])
            verbs += [verb for verb in rule["verbs"] if verb not in verbs]
    # kubectl sorts the rules by how Go prints them, verbs first.
    for key in sorted(
        verbs_by_target,
        key=lambda key: (_bracketed(verbs_by_target[key]), *(f"{field}]" for field in key)),
    ):
        group, resource, name, path = key
        plural, slash, subresource = resource.partition("/")
        qualified = f"{plural}.{group}{slash}{subresource}" if group else resource
        text.line(1, f"{qualified}\t[{path}]\t[{name}]\t{_bracketed(verbs_by_target[key])}")
    return str(text)


def describe_binding(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a RoleBinding or ClusterRoleBinding: its role and its subjects."""
    text, role = _header(value), value.get("roleRef") or {}
    text.line(0, "Role:")
    text.field(1, "Kind", role.get("kind", ""))
    text.field(1, "Name", role.get("name", ""))
    text.line(0, "Subjects:")
    text.line(1, "Kind\tName\tNamespace")
    text.line(1, "----\t----\t---------")
    for subject in value.get("subjects") or ():
        text.line(1, f"{subject['kind']}\t{subject['name']}\t{subject.get('namespace', '')}")
    return str(text)


def describe_account(ask: ApiGetter, value: Json) -> str:
    """Describe a ServiceAccount, including its secrets."""
    text = describe_metadata(value)
    for title, field in (
        ("Image pull secrets", "imagePullSecrets"),
        ("Mountable secrets", "secrets"),
        ("Tokens", ""),
    ):
        names = [item["name"] for item in value.get(field) or ()]
        for number, name in enumerate(names or ["<none>"]):
            text.line(0, f"{'' if number else f'{title}:'}\t{name}")
    show_events(text, ask, value)
    return str(text)
