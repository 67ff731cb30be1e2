"""The `kubectl apply view-last-applied`, `edit-last-applied` and `set-last-applied` commands."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.files.shapes import shape_error
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED, last_applied
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.editor import EDIT_FORMAT, edit_document
from labkit.commands.kubectl.manifests import each_manifest, target_objects
from labkit.commands.kubectl.options import DRY_RUN, FILES, OUTPUT, SELECTOR
from labkit.commands.kubectl.printers.formats import format_object
from labkit.commands.kubectl.updates import MERGE, print_write_result, send_patch
from labkit.commands.manifest_files import read_yaml

COMMANDS = (
    Command(
        "apply view-last-applied",
        "TYPE NAME | -f FILENAME",
        "Print the manifest that was last applied to an object",
        "cmd.apply_last_applied:view_last_applied",
        flags=FILES
        + SELECTOR
        + '-o, --output string | Output format: yaml or json (default "yaml")\n',
    ),
    Command(
        "apply edit-last-applied",
        "TYPE NAME | -f FILENAME",
        "Edit the record of the last applied manifest without applying it",
        "cmd.apply_last_applied:edit_last_applied",
        flags=FILES + EDIT_FORMAT,
    ),
    Command(
        "apply set-last-applied",
        "-f FILENAME",
        "Record a manifest as the last applied one without applying it",
        "cmd.apply_last_applied:set_last_applied",
        flags=FILES
        + DRY_RUN
        + OUTPUT
        + "    --create-annotation | Also record it if the object has no such annotation yet\n",
    ),
)


def view_last_applied(call: Call) -> int:
    """Run `kubectl apply view-last-applied`."""
    if call.flags["output"] not in ("yaml", "json"):
        raise CommandError("error: --output must be yaml or json")
    for _, live in target_objects(call):
        call.print_object(format_object(call.flags["output"], _recorded_manifest(live), []))
    return 0


def _recorded_manifest(live: JsonDict) -> JsonDict:
    metadata = live["metadata"]
    text = (metadata.get("annotations") or {}).get(LAST_APPLIED) or ""
    for manifest in read_yaml(text.encode(), LAST_APPLIED):
        return manifest
    raise CommandError(
        f"error: no last-applied-configuration annotation found on resource: {metadata['name']}"
    )


def _annotation_patch(manifest: JsonDict) -> JsonDict:
    text = last_applied(manifest)["metadata"]["annotations"][LAST_APPLIED]
    return {"metadata": {"annotations": {LAST_APPLIED: text}}}


def edit_last_applied(call: Call) -> int:
    """Run `kubectl apply edit-last-applied`."""

    def patch_for(previous: JsonDict, edited: JsonDict) -> JsonDict:
        if mismatch := shape_error(edited, {"metadata!": {"annotations": {}}}):
            raise CommandError(f"error: the edited manifest is invalid: {mismatch}")
        return _annotation_patch(edited) if edited != previous else {}

    for kind, live in target_objects(call):
        manifest, manager = _recorded_manifest(live), "kubectl-client-side-apply"
        edit_document(call, kind, live, manifest, patch_for, content=MERGE, manager=manager)
    return 0


def set_last_applied(call: Call) -> int:
    """Run `kubectl apply set-last-applied`."""
    for _, kind, path, value in each_manifest(call):
        live = call.client.get(path)
        has_annotation = LAST_APPLIED in (live["metadata"].get("annotations") or {})
        if not has_annotation and not call.flags["create-annotation"]:
            raise CommandError(
                "error: no last-applied-configuration annotation found on resource: "
                + live["metadata"]["name"],
                hint="add --create-annotation",
            )
        body = _annotation_patch(value)
        print_write_result(call, kind, send_patch(call, path, live, body, MERGE), "configured")
    return 0
