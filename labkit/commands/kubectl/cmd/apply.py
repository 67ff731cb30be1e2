"""The `kubectl apply` command, client-side and server-side."""

from __future__ import annotations

import json

from labkit.base.errors import CommandError
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.label_selector import matches_expressions, parse_label_selector
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED, last_applied, three_way_patch
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.deletion import recreate
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.dry_run import DryRun
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import DRY_RUN, FILES, OUTPUT, RECORD, SELECTOR, SUBRESOURCE
from labkit.commands.kubectl.prune import prunable_kinds, prune
from labkit.commands.kubectl.suggestions import report_error
from labkit.commands.kubectl.updates import (
    MERGE,
    STRATEGIC,
    field_validation_mode,
    print_write_result,
    send_patch,
)

COMMANDS = (
    Command(
        "apply",
        "-f FILENAME",
        "Create or update objects from manifests",
        "cmd.apply:apply",
        flags=FILES
        + DRY_RUN
        + OUTPUT
        + RECORD
        + SELECTOR
        + SUBRESOURCE
        + """\
    --prune                | Delete applied objects that are no longer in the manifests
    --prune-allowlist list | Prune only this GROUP/VERSION/KIND, such as core/v1/ConfigMap
    --all                  | With --prune, consider all objects instead of those that -l selects
    --force                | Delete and recreate an object whose change is refused as invalid
    --server-side          | Merge on the server, which tracks who owns each field
    --force-conflicts      | With --server-side, take over fields of other managers
    --field-manager string | The name recorded as the owner of the fields that are set
    --validate string      | How to treat unknown fields: strict (fail), warn or ignore
""",
    ),
)


def apply(call: Call) -> int:
    """Run `kubectl apply`."""
    if call.flags["server-side"] and call.dry_run is DryRun.CLIENT:
        raise CommandError(
            "error: --dry-run=client doesn't work with --server-side (did you mean "
            "--dry-run=server instead?)"
        )
    if call.args:
        raise CommandError(
            f"error: Unexpected args: [{' '.join(call.args)}]\n"
            "See 'kubectl apply -h' for help and examples"
        )
    if call.flags["force"] and (call.flags["server-side"] or call.dry_run is DryRun.SERVER):
        raise CommandError("error: --force cannot be used with --server-side or --dry-run=server")
    if call.flags["subresource"] and not call.flags["server-side"]:
        raise CommandError("error: --subresource can only be specified for --server-side")
    kinds_to_prune = prunable_kinds(call) if call.flags["prune"] else []
    applied = set()
    failed = 0
    for source, kind, path, value in each_manifest(call):
        metadata = value["metadata"]
        if call.flags["selector"] and not _is_selected(
            call.flags["selector"], metadata.get("labels") or {}
        ):
            continue
        applied.add((kind.full, call.namespace_for(kind, value), metadata["name"]))
        try:
            if call.flags["server-side"]:
                _server_side_apply(call, kind, path, value)
            else:
                _client_side_apply(call, kind, path, value, source)
        except CommandError as error:  # continue with the other manifests
            report_error(call, error)
            failed = 1
    if not applied:
        raise CommandError("error: no objects passed to apply")
    if not failed:
        prune(call, kinds_to_prune, applied)
    return failed


def _is_selected(selector: str, labels: JsonDict) -> bool:
    try:
        return matches_expressions(parse_label_selector(selector), labels)
    except StatusError as error:
        raise CommandError(f"error: {error}") from None


def _server_side_apply(call: Call, kind: Kind, path: str, value: JsonDict) -> None:
    try:
        applied = call.write(
            "PATCH",
            f"{path}/{call.flags['subresource']}".rstrip("/"),
            value,
            content="application/apply-patch+yaml",
            manager=call.flags["field-manager"] or "kubectl",
            force=call.flags["force-conflicts"] or "false",
            fieldValidation=field_validation_mode(call),
        )
    except KubeError as error:
        if error.reason != "Conflict":
            raise
        raise CommandError(
            f"error: {error.said}\nThese fields belong to other field managers. Take ownership "
            "with --force-conflicts, or remove them from your manifest."
        ) from None
    print_write_result(call, kind, applied, "serverside-applied")


def _client_side_apply(call: Call, kind: Kind, path: str, value: JsonDict, source: str) -> None:
    desired = last_applied(value)
    manager_option = {"manager": call.flags["field-manager"] or "kubectl-client-side-apply"}
    validation = field_validation_mode(call)
    try:
        live = call.client.get(path)
    except KubeError as error:
        if error.code != 404:
            raise
        collection = path.rpartition("/")[0]
        try:
            created = call.write(
                "POST", collection, desired, fieldValidation=validation, **manager_option
            )
        except KubeError as write_error:
            prefix = f'error when creating "{source}": '
            raise CommandError(write_error.sentence(prefix), hint=write_error.hint) from None
        print_write_result(call, kind, created, "created")
        return
    text = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if text is None:
        call.warn(
            f"Warning: resource {kind.plural}/{value['metadata']['name']} is missing the "
            f"{LAST_APPLIED} annotation which is required by kubectl apply. kubectl apply should "
            "only be used on resources created declaratively by either kubectl create "
            "--save-config or kubectl apply. The missing annotation will be patched automatically."
        )
    original = json.loads(text) if text else {}
    strategic = kind.is_built_in
    changes = three_way_patch(original, desired, live, strategic=strategic)
    if not changes or changes == {"metadata": {"annotations": {LAST_APPLIED: text}}}:
        print_write_result(call, kind, live, "unchanged")
        return
    content = STRATEGIC if strategic else MERGE
    try:
        live = send_patch(
            call, path, live, changes, content, fieldValidation=validation, **manager_option
        )
    except KubeError as write_error:
        if call.flags["force"] and write_error.reason in ("Invalid", "Conflict"):
            created = recreate(call, path, live, desired, manager_option["manager"], validation)
            print_write_result(call, kind, created, "configured")
            return
        metadata, text = (
            value["metadata"],
            json.dumps(changes, sort_keys=True, separators=(",", ":")),
        )
        group_version = f"{kind.group}/{kind.version}"
        prefix = (
            f'error when applying patch:\n{text}\nto:\nResource: "{group_version}, '
            f'Resource={kind.plural}", '
            f'GroupVersionKind: "{group_version}, Kind={kind.kind}"\nName: "{metadata["name"]}", '
            f'Namespace: "{metadata.get("namespace", "")}"\nfor: "{source}": error when patching '
            f'"{source}": '
        )
        raise CommandError(write_error.sentence(prefix), hint=write_error.hint) from None
    print_write_result(call, kind, live, "configured")
