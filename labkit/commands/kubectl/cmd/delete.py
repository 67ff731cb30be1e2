"""The `kubectl delete` command."""

from __future__ import annotations

import time
from collections.abc import Iterator

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.deletion import wait_deleted
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import DRY_RUN, FILES, SELECTOR

COMMANDS = (
    Command(
        "delete",
        "(-f FILENAME | TYPE [NAME... | -l LABEL | --all])",
        "Delete objects",
        "cmd.delete:delete",
        flags=FILES
        + SELECTOR
        + DRY_RUN
        + """\
    --all | Delete all objects of the given type in the namespace
-A, --all-namespaces | Look for matching objects in all namespaces
    --cascade string | Deletion of dependents: background, foreground, orphan (default "background")
    --field-selector string | Select objects by field, such as status.phase=Failed
    --force | Remove pods at once, without waiting for them to stop
    --grace-period int | Seconds a pod gets to stop; -1 uses its own setting (default -1)
    --ignore-not-found | Do not report an error if the object does not exist
    --now | Give pods a grace period of one second
-o, --output string | Output format; name prints only TYPE/NAME
    --wait | Wait until the objects no longer exist (default true)
    --timeout duration | The longest time to wait for the deletion, such as 30s
""",
    ),
)


def _deletion_targets(call: Call) -> Iterator[tuple[Kind, str, str]]:
    """Yield the kind, API path and name of each object to delete."""
    flags = call.flags
    if flags["filename"] or flags["kustomize"]:
        for _, kind, path, value in each_manifest(call):
            yield kind, path, value["metadata"]["name"]
        return
    references = call.kinds.parse_references(call.args)
    if not references:
        raise CommandError("error: resource(s) were provided, but no name was specified")
    for kind, name in references:
        namespace = call.search_namespace(kind, name)
        if name:
            yield kind, kind.path(namespace, name), name
        elif flags["all"] or flags["selector"] or flags["field-selector"]:
            objects = call.client.get(kind.path(namespace), **call.selectors)["items"]
            for value in objects:
                metadata = value["metadata"]
                yield (
                    kind,
                    kind.path(metadata.get("namespace", ""), metadata["name"]),
                    metadata["name"],
                )
        else:
            raise CommandError(
                "error: resource(s) were provided, but no name was specified",
                hint="give the names of the objects, or add --all",
            )


def delete(call: Call) -> int:
    """Run `kubectl delete`."""
    flags = call.flags
    policy = {"true": "Background", "false": "Orphan"}.get(flags["cascade"], "")
    options: JsonDict = {"propagationPolicy": policy or flags["cascade"].capitalize()}
    grace = 1 if flags["now"] else flags["grace-period"]
    if flags["force"] and grace < 0:
        grace = 0
    if grace >= 0:
        options["gracePeriodSeconds"] = grace
    if flags["force"]:
        call.warn(
            "Warning: Immediate deletion does not wait for confirmation that the running resource "
            "has been terminated. The resource may continue to run on the cluster indefinitely."
        )
    deleting: list[tuple[str, str]] = []
    failed = count = 0
    for kind, path, name in _deletion_targets(call):
        count += 1
        try:
            uid = call.client.get(path)["metadata"]["uid"]
            call.write("DELETE", path, options)
        except KubeError as error:
            if error.code != 404:
                raise
            # A listed object may have gone with its owner, which was deleted before it.
            is_listed = flags["all"] or flags["selector"] or flags["field-selector"]
            if flags["ignore-not-found"] or is_listed:
                continue
            call.warn(error.message)
            failed = 1
            continue
        deleting.append((path, uid))
        resource = kind.display_name("").rstrip("/")
        verb = "force deleted" if flags["force"] else "deleted"
        call.out(
            kind.display_name(name)
            if flags["output"] == "name"
            else f'{resource} "{name}" {verb}{call.dry_run.suffix}'
        )
    if not count:
        call.out("No resources found")
    if flags["wait"] and not flags["force"] and not call.dry_run:
        deadline = time.monotonic() + flags["timeout"] / 1e9 if flags["timeout"] else None
        for path, uid in deleting:
            wait_deleted(call, path, uid, deadline)
    return failed
