"""The pruning of `kubectl apply --prune`: deleting applied objects that no manifest names."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.updates import path_of, print_write_result

_DEFAULT_KINDS = frozenset(
    {
        "configmaps", "endpoints", "namespaces", "persistentvolumeclaims", "persistentvolumes",
        "pods", "replicationcontrollers", "secrets", "services", "jobs.batch", "cronjobs.batch",
        "ingresses.networking.k8s.io", "daemonsets.apps", "deployments.apps", "replicasets.apps",
        "statefulsets.apps",
    }
)  # fmt: skip


def prunable_kinds(call: Call) -> list[Kind]:
    """Return the kinds to prune. Raises CommandError if the flags do not limit the pruning."""
    flags = call.flags
    if not flags["all"] and not flags["selector"]:
        raise CommandError(
            "error: all resources selected for prune without explicitly passing --all. To prune "
            "all resources, pass the --all flag. If you did not mean to prune all resources, "
            "specify a label selector"
        )
    kinds = []
    for entry in flags["prune-allowlist"]:
        if entry.count("/") != 2:
            raise CommandError(
                f"error: invalid GroupVersionKind format: {entry}, please follow "
                "<group/version/kind>"
            )
        api_version, _, name = entry.removeprefix("core/").rpartition("/")
        kinds.append(call.kinds.of({"apiVersion": api_version, "kind": name}))
    # With -n, objects outside the namespace are only pruned when the allowlist names their kind.
    return kinds or [
        kind
        for kind in call.kinds
        if kind.full in _DEFAULT_KINDS and (kind.namespaced or not flags["namespace"])
    ]


def prune(call: Call, kinds: list[Kind], applied: set[tuple[str, str, str]]) -> None:
    """Delete what an earlier apply created, in the namespaces that this apply has touched.

    `applied` holds the resource, namespace and name of each manifest.
    """
    namespaces = sorted({namespace for _, namespace, _ in applied if namespace})
    for kind in kinds:
        for namespace in namespaces if kind.namespaced else [""]:
            for value in call.client.get(kind.path(namespace), **call.selectors)["items"]:
                metadata = value["metadata"]
                was_applied = LAST_APPLIED in (metadata.get("annotations") or {})
                if was_applied and (kind.full, namespace, metadata["name"]) not in applied:
                    call.write("DELETE", path_of(kind, value), {"propagationPolicy": "Background"})
                    print_write_result(call, kind, value, "pruned")
