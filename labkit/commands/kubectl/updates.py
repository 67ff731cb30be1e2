"""Helpers for the commands that patch live objects."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.types import JsonDict
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.dry_run import DryRun
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.patches import json_patched, strategically_merged
from labkit.commands.kubectl.printers.formats import (
    format_object,
    is_object_format,
    without_managed_fields,
)

STRATEGIC = "application/strategic-merge-patch+json"
MERGE = "application/merge-patch+json"


def path_of(kind: Kind, value: JsonDict, part: str = "") -> str:
    """Return the API path of an object, or of a subresource such as its scale."""
    metadata = value["metadata"]
    return kind.path(metadata.get("namespace", ""), metadata["name"], part)


def dry_run_suffix(call: Call) -> str:
    """Return the suffix that marks an output line as a dry run, or ""."""
    return call.dry_run.suffix


def send_patch(
    call: Call, path: str, live: JsonDict, body: Any, content: str, **query: Any
) -> JsonDict:
    """Patch `live` and return the result, which a client dry run computes locally."""
    patched: JsonDict = call.write("PATCH", path, body, content=content, **query)
    if call.dry_run is not DryRun.CLIENT:
        return patched
    if isinstance(body, dict):
        body = patched  # it now holds the change cause
    if content == STRATEGIC:
        return strategically_merged(live, body)
    return merge_patched(live, body) if content == MERGE else json_patched(live, body)


def is_unchanged(call: Call, before: JsonDict, after: JsonDict) -> bool:
    """Return whether a patch had no effect. A dry run never advances the resourceVersion."""
    if call.dry_run:
        return before == after
    return bool(after["metadata"]["resourceVersion"] == before["metadata"]["resourceVersion"])


def split_key_values(words: list[str]) -> tuple[list[str], JsonDict]:
    """Split arguments into object names and KEY=VALUE updates; `KEY-` maps to None (remove)."""
    names: list[str] = []
    pairs: JsonDict = {}
    for arg in words:
        key, equals, value = arg.partition("=")
        if equals:
            pairs[key] = value
        elif arg.endswith("-"):
            pairs[arg[:-1]] = None
        else:
            names.append(arg)
    return names, pairs


def fetch_nodes(call: Call, names: list[str]) -> list[tuple[Kind, JsonDict]]:
    """Fetch the named nodes, or those that `--selector` or `--all` selects."""
    if not names and not call.flags.get("selector") and not call.flags.get("all"):
        raise CommandError(f"error: USAGE: {call.name} NODE [flags]", hint="name a node, or use -l")
    return call.selected_objects(["nodes", *(name.removeprefix("node/") for name in names)])


def update_metadata(call: Call, field: str, past_tense: str) -> int:
    call.args, pairs = split_key_values(call.args)
    if not pairs and not call.flags["list"]:
        singular = field.removesuffix("s")
        raise CommandError(f"error: at least one {singular} update is required")
    for kind, value in target_objects(call):
        current = value["metadata"].get(field) or {}
        for key, text in pairs.items():
            if text is not None and current.get(key, text) != text and not call.flags["overwrite"]:
                raise CommandError(
                    f"error: '{key}' already has a value ({current[key]}), and --overwrite is false"
                )
        changes = {k: v for k, v in pairs.items() if current.get(k) != v}
        for key in (key for key, text in pairs.items() if text is None and key not in current):
            call.out(f'{field.removesuffix("s")} "{key}" not found.')
        verb = past_tense
        if field == "labels":
            verb = "labeled" if changes else "not labeled"
            if changes and all(text is None for text in changes.values()):
                verb = "unlabeled"
        if changes:
            body = {"metadata": {field: changes}}
            manager = f"kubectl-{call.name}"
            value = send_patch(call, path_of(kind, value), value, body, MERGE, manager=manager)
        if call.flags["list"]:
            for key, text in sorted((value["metadata"].get(field) or {}).items()):
                call.out(f"{key}={'' if text is None else text}")
        else:
            print_write_result(call, kind, value, verb)
    return 0


def print_write_result(call: Call, kind: Kind, value: JsonDict, verb: str) -> None:
    """Print the object as `-o` asks, or else its name and what happened to it."""
    name = kind.result_name(value)
    if is_object_format(call.flags["output"]):
        call.print_object(
            format_object(call.flags["output"], without_managed_fields(value), [name])
        )
    else:
        call.out(f"{name} {verb}{'' if call.flags.get('local') else call.dry_run.suffix}")


def field_validation_mode(call: Call) -> str:
    mode = call.flags["validate"] or "strict"
    return {"true": "Strict", "false": "Ignore"}.get(mode, mode.capitalize())
