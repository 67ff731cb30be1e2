"""The `kubectl edit` command."""

from __future__ import annotations

from functools import partial

from labkit.base.kubeapi.three_way_merge import three_way_patch
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.editor import EDIT_FORMAT, edit_document
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import FILES, RECORD, SUBRESOURCE
from labkit.commands.kubectl.updates import MERGE, STRATEGIC, path_of

COMMANDS = (
    Command(
        "edit",
        "TYPE NAME",
        "Edit an object in a text editor",
        "cmd.edit:edit",
        flags=FILES + RECORD + SUBRESOURCE + EDIT_FORMAT,
    ),
)


def edit(call: Call) -> int:
    """Run `kubectl edit`."""
    subresource = call.flags["subresource"]
    for kind, obj in target_objects(call):
        live = call.client.get(path_of(kind, obj, subresource)) if subresource else obj
        metadata = {k: v for k, v in live["metadata"].items() if k != "managedFields"}
        strategic = kind.is_built_in
        edit_document(
            call,
            kind,
            live,
            {**live, "metadata": metadata},
            partial(_patch, strategic=strategic),
            content=STRATEGIC if strategic else MERGE,
            manager="kubectl-edit",
            subresource=subresource,
        )
    return 0


def _patch(previous: JsonDict, edited: JsonDict, *, strategic: bool) -> JsonDict:
    return three_way_patch(previous, edited, previous, strategic=strategic)
