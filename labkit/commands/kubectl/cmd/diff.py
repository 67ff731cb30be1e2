"""The `kubectl diff` command, which shows what `apply` would change."""

from __future__ import annotations

import difflib
import json

from labkit.base.errors import CommandError
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED, last_applied, three_way_patch
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.dry_run import DryRun
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import FILES
from labkit.commands.kubectl.serialization import as_yaml

COMMANDS = (
    Command(
        "diff",
        "-f FILENAME",
        "Show what kubectl apply would change",
        "cmd.diff:diff",
        flags=FILES
        + """\
    --server-side     | Compare with the result of a server-side apply
    --force-conflicts | With --server-side, take over fields of other managers
""",
    ),
)


def diff(call: Call) -> int:
    """Run `kubectl diff`. The exit code is 1 if there are differences and 2 on failure."""
    call.dry_run = DryRun.SERVER
    exit_code = 0
    for source, kind, path, value in each_manifest(call):
        try:
            live: JsonDict | None = call.client.get(path)
        except KubeError as error:
            if error.code != 404:
                raise
            live = None
        try:
            after = _dry_run_apply(call, path, value, live, kind.is_built_in)
        except KubeError as error:
            prefix = f'error when patching "{source}": '
            raise CommandError(error.sentence(prefix), 2, hint=error.hint) from None
        metadata = value["metadata"]
        version = f"{kind.group}.{kind.version}" if kind.group else kind.version
        name = f"{version}.{kind.kind}.{metadata.get('namespace', '')}.{metadata['name']}"
        lines = difflib.unified_diff(
            _diff_lines(live), _diff_lines(after), f"LIVE/{name}", f"MERGED/{name}", n=3
        )
        text = "".join(lines)
        if text:
            exit_code = 1
            call.surface.out(f"diff -u -N LIVE/{name} MERGED/{name}\n{text}")
    return exit_code


def _dry_run_apply(
    call: Call, path: str, value: JsonDict, live: JsonDict | None, strategic: bool
) -> JsonDict:
    """Return the object as `apply` would leave it, using a server-side dry run."""
    if call.flags["server-side"]:
        content_type = "application/apply-patch+yaml"
        force = call.flags["force-conflicts"] or "false"
        response = call.write(
            "PATCH", path, value, content=content_type, manager="kubectl", force=force
        )
    elif live is None:
        collection = path.rpartition("/")[0]
        response = call.write("POST", collection, last_applied(value))
    else:
        text = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
        original = json.loads(text) if text else {}
        changes = three_way_patch(original, last_applied(value), live, strategic=strategic)
        if not changes:
            return live
        # Ignore a stale resourceVersion in the manifest.
        changes.setdefault("metadata", {})["resourceVersion"] = live["metadata"]["resourceVersion"]
        content_type = f"application/{'strategic-merge' if strategic else 'merge'}-patch+json"
        response = call.write("PATCH", path, changes, content=content_type)
    result: JsonDict = response
    return result


def _diff_lines(value: JsonDict | None) -> list[str]:
    """Return an object's YAML lines without managedFields and the last-applied annotation."""
    if value is None:
        return []
    metadata = {
        name: field_value
        for name, field_value in value["metadata"].items()
        if name != "managedFields"
    }
    annotations = {
        k: v for k, v in (metadata.pop("annotations", None) or {}).items() if k != LAST_APPLIED
    }
    metadata |= {"annotations": annotations} if annotations else {}
    return as_yaml({**value, "metadata": metadata}).splitlines(keepends=True)
