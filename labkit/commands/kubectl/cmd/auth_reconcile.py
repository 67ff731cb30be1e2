"""The `kubectl auth reconcile` command, which merges RBAC manifests into the live objects."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product

from labkit.base.errors import CommandError
from labkit.base.files.shapes import shape_error
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.deletion import recreate
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import DRY_RUN, FILES, OUTPUT
from labkit.commands.kubectl.updates import print_write_result

COMMANDS = (
    Command(
        "auth reconcile",
        "-f FILENAME",
        "Add the missing rules and subjects of manifests to roles and bindings",
        "cmd.auth_reconcile:reconcile",
        operands=(0, 0),
        flags=FILES
        + DRY_RUN
        + OUTPUT
        + """\
    --remove-extra-permissions | Also remove the rules that the manifest does not have
    --remove-extra-subjects    | Also remove the subjects that the manifest does not have
""",
    ),
)

_GROUP = "rbac.authorization.k8s.io"
_AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
_MANAGER = "kubectl"
# The fields of each list's items, with the names that kubectl prints.
_TITLES = {
    "rules": {
        "verbs": "Verbs",
        "apiGroups": "APIGroups",
        "resources": "Resources",
        "resourceNames": "ResourceNames",
        "nonResourceURLs": "NonResourceURLs",
    },
    "subjects": {"kind": "Kind", "apiGroup": "APIGroup", "name": "Name", "namespace": "Namespace"},
}
_SHAPE = {
    "rules": [{field: [str] for field in _TITLES["rules"]}],
    "subjects": [dict.fromkeys(_TITLES["subjects"], str)],
    "roleRef": dict.fromkeys(("apiGroup", "kind", "name"), str),
    "aggregationRule": {"clusterRoleSelectors": [{}]},
}


def reconcile(call: Call) -> int:
    """Run `kubectl auth reconcile`."""
    for source, kind, path, desired in each_manifest(call):
        if kind.group != _GROUP:
            call.warn(f"skipping {kind.display_name(desired['metadata']['name'])}: it is not RBAC")
            continue
        if mismatch := shape_error(desired, _SHAPE):
            raise CommandError(f'error: error validating "{source}": {mismatch}')
        field = "subjects" if kind.kind.endswith("Binding") else "rules"
        try:
            live = call.client.get(path)
        except KubeError as error:
            if error.code != 404:
                raise
            created = _create(call, path, desired, kind)
            print_write_result(call, kind, created, "reconciled")
            _report(call, "create", field, desired.get(field) or [], [])
        else:
            _update(call, kind, path, field, live, desired)
    return 0


def _create(call: Call, path: str, desired: JsonDict, kind: Kind) -> JsonDict:
    """Create an object, and its namespace if that does not exist."""
    collection = path.rpartition("/")[0]
    try:
        return dict(call.write("POST", collection, desired, manager=_MANAGER))
    except KubeError as error:
        if error.code != 404 or not kind.namespaced:
            raise
    namespace = {"metadata": {"name": desired["metadata"]["namespace"]}}
    call.write("POST", "/api/v1/namespaces", namespace, manager=_MANAGER)
    return desired if call.dry_run else call.write("POST", collection, desired, manager=_MANAGER)


def _update(
    call: Call, kind: Kind, path: str, field: str, live: JsonDict, desired: JsonDict
) -> None:
    """Merge a manifest into the live object, and write that if it changes."""
    current, requested = live.get(field) or [], desired.get(field) or []
    difference = _uncovered_rules if field == "rules" else _other_subjects
    removes = call.flags[
        "remove-extra-permissions" if field == "rules" else "remove-extra-subjects"
    ]
    missing = difference(requested, current)
    # A controller writes the rules of an aggregated role.
    extra = difference(current, requested) if removes and "aggregationRule" not in desired else []
    merged = {**live, "metadata": _merged_metadata(live["metadata"], desired["metadata"])}
    if missing or extra:
        merged[field] = requested if extra else [*current, *missing]
    if kind.kind == "ClusterRole":
        _merge_aggregation_rule(merged, desired, removes=removes)
    is_rebound = field == "subjects" and live["roleRef"] != {
        "apiGroup": _GROUP,
        **{key: value for key, value in (desired.get("roleRef") or {}).items() if value},
    }
    operation = "recreate" if is_rebound else "update" if merged != live else ""
    if operation and (live["metadata"].get("annotations") or {}).get(_AUTOUPDATE) == "false":
        operation += f", but object opted out ({_AUTOUPDATE}: false)"
        missing, extra = [], []
    elif is_rebound:  # roleRef is immutable
        live = desired if call.dry_run else recreate(call, path, live, desired, _MANAGER)
        missing, extra = [], []
    elif operation:
        live = call.write("PUT", path, merged, manager=_MANAGER)
    print_write_result(call, kind, live, "reconciled")
    if operation:
        _report(call, operation, field, missing, extra)


def _merged_metadata(live: JsonDict, desired: JsonDict) -> JsonDict:
    """Add the labels and annotations that the live object lacks; its own values are kept."""
    return live | {
        field: {**desired[field], **live.get(field, {})}
        for field in ("labels", "annotations")
        if desired.get(field)
    }


def _merge_aggregation_rule(merged: JsonDict, desired: JsonDict, *, removes: bool) -> None:
    if "aggregationRule" not in desired:
        merged.pop("aggregationRule", None)
        return
    current, requested = (
        (role.get("aggregationRule") or {}).get("clusterRoleSelectors") or []
        for role in (merged, desired)
    )
    retained = [selector for selector in current if not removes or selector in requested]
    missing = [selector for selector in requested if selector not in current]
    merged["aggregationRule"] = {"clusterRoleSelectors": [*retained, *missing]}


def _other_subjects(subjects: Sequence[JsonDict], others: Sequence[JsonDict]) -> list[JsonDict]:
    """Return the subjects that are not among `others`. The API group follows from the kind."""

    def identity(subject: JsonDict) -> tuple[str, ...]:
        return tuple(subject.get(field) or "" for field in ("kind", "name", "namespace"))

    identities = set(map(identity, others))
    return [subject for subject in subjects if identity(subject) not in identities]


def _uncovered_rules(rules: Sequence[JsonDict], owners: Sequence[JsonDict]) -> list[JsonDict]:
    """Return the single permissions of `rules` that none of `owners` grants."""
    return [
        permission
        for rule in rules
        for permission in _permissions_of(rule)
        if not any(_covers(owner, permission) for owner in owners)
    ]


def _permissions_of(rule: JsonDict) -> Iterator[JsonDict]:
    """Split a rule into rules that have one verb and one resource or URL each."""
    names = ["resourceNames"] if rule.get("resourceNames") else []
    for fields in (["apiGroups", "resources", "verbs", *names], ["nonResourceURLs", "verbs"]):
        for values in product(*(rule.get(field) or () for field in fields)):
            yield {field: [value] for field, value in zip(fields, values, strict=True)}


def _covers(owner: JsonDict, permission: JsonDict) -> bool:
    """Return whether a rule grants a single permission."""

    def matches(field: str, pattern: str, value: str) -> bool:
        if field == "nonResourceURLs" and pattern.endswith("*"):
            return value.startswith(pattern[:-1])
        if field == "resources" and pattern.startswith("*/"):
            return value.endswith(pattern[1:])
        return pattern in ("*", value)

    names = owner.get("resourceNames")
    return (not names or permission.get("resourceNames", [None])[0] in names) and all(
        any(matches(field, pattern, value) for pattern in owner.get(field) or ())
        for field, (value,) in permission.items()
        if field != "resourceNames"
    )


def _report(
    call: Call, operation: str, field: str, missing: list[JsonDict], extra: list[JsonDict]
) -> None:
    call.warn(f"\treconciliation required {operation}")
    for title, items in ((f"missing {field} added", missing), (f"extra {field} removed", extra)):
        if items:
            call.warn(f"\t{title}:")
        for item in items:
            cells = (
                f"{name}:[{' '.join(item.get(key) or ())}]"
                if field == "rules"
                else f"{name}:{item.get(key) or ''}"
                for key, name in _TITLES[field].items()
            )
            call.warn(f"\t\t{{{' '.join(cells)}}}")
