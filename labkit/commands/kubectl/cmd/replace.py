"""The `kubectl replace` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.kubeapi.three_way_merge import last_applied
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.deletion import wait_deleted
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import DRY_RUN, FILES, OUTPUT, SUBRESOURCE
from labkit.commands.kubectl.suggestions import report_error
from labkit.commands.kubectl.updates import field_validation_mode, print_write_result

COMMANDS = (
    Command(
        "replace",
        "-f FILENAME",
        "Replace existing objects with those in manifests",
        "cmd.replace:replace",
        flags=FILES
        + DRY_RUN
        + OUTPUT
        + SUBRESOURCE
        + """\
    --force           | Delete each object and create it again
    --grace-period int | With --force, seconds a pod gets to stop; 0 unless given, -1 for its own
    --save-config     | Store the manifest in an annotation for a later apply
    --validate string | How to treat unknown fields: strict (fail), warn or ignore
""",
    ),
)


def replace(call: Call) -> int:
    """Run `kubectl replace`."""
    if call.flags["force"] and call.dry_run:
        raise CommandError("error: --dry-run can not be used when --force is set")
    if call.flags["force"] and call.flags["subresource"]:
        raise CommandError("error: --subresource can not be used when --force is set")
    if call.flags.given("grace-period") and not call.flags["force"]:
        raise CommandError("error: --grace-period must have --force specified")
    failed = 0
    for source, kind, path, value in each_manifest(call):
        sent = last_applied(value) if call.flags["save-config"] else value
        try:
            replaced = _replace_object(call, path, sent)
        except KubeError as error:
            message = error.sentence(f'error when replacing "{source}": ')
            report_error(call, CommandError(message, hint=error.hint))
            failed = 1
            continue
        print_write_result(call, kind, replaced, "replaced")
    return failed


def _replace_object(call: Call, path: str, value: JsonDict) -> JsonDict:
    manager_option: JsonDict = {"manager": "kubectl-replace"}
    if not call.flags["force"]:
        path = f"{path}/{call.flags['subresource']}".rstrip("/")
        updated: JsonDict = call.write(
            "PUT", path, value, fieldValidation=field_validation_mode(call), **manager_option
        )
        return updated
    grace_s = call.flags["grace-period"]
    try:
        uid = call.client.get(path)["metadata"]["uid"]
        call.write("DELETE", path, {"gracePeriodSeconds": grace_s} if grace_s >= 0 else {})
        wait_deleted(call, path, uid, None)
    except KubeError as error:
        if error.code != 404:
            raise
    created: JsonDict = call.write("POST", path.rpartition("/")[0], value, **manager_option)
    return created
