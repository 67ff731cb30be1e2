"""The `kubectl patch` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.files.text_files import describe_yaml_error, read_text
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import DRY_RUN, FILES, LOCAL, OUTPUT, RECORD, SUBRESOURCE
from labkit.commands.kubectl.updates import (
    MERGE,
    STRATEGIC,
    is_unchanged,
    path_of,
    print_write_result,
    send_patch,
)

COMMANDS = (
    Command(
        "patch",
        "TYPE NAME -p PATCH",
        "Change fields of an object with a patch",
        "cmd.patch:patch",
        flags=OUTPUT
        + DRY_RUN
        + FILES
        + LOCAL
        + RECORD
        + SUBRESOURCE
        + """\
-p, --patch string       | The patch to apply, as JSON or YAML
    --patch-file string  | Read the patch from this file
    --type string        | The patch format: strategic, merge or json (default "strategic")
""",
    ),
)


def patch(call: Call) -> int:
    """Run `kubectl patch`."""
    flags = call.flags
    text = flags["patch"]
    if flags["patch-file"]:
        text = read_text(call.cwd / flags["patch-file"], flags["patch-file"])
    if not text:
        raise CommandError(
            "error: must specify --patch or --patch-file containing the contents of the patch"
        )
    import yaml

    from labkit.base.files.yaml_loader import load_only_document

    try:
        body = load_only_document(text)
    except yaml.YAMLError as error:
        problem = describe_yaml_error(error, text)
        raise CommandError(
            f'error: unable to parse "{flags["patch-file"] or text}": yaml: {problem}'
        ) from None
    types = {"json": "application/json-patch+json", "merge": MERGE, "strategic": STRATEGIC}
    patch_type = flags["type"].lower()
    if patch_type not in types:
        raise CommandError(
            f'error: --type must be one of [json merge strategic], not "{flags["type"]}"'
        )
    is_operation_list = isinstance(body, list) and all(
        isinstance(operation, dict) for operation in body
    )
    if not (is_operation_list if patch_type == "json" else isinstance(body, dict)):
        expected = "a list of operations" if patch_type == "json" else "an object"
        raise CommandError(
            f"error: a {flags['type']} patch must be {expected}",
            hint="""-p '{"spec": {...}}', or --type=json -p '[{"op": ...}]'""",
        )
    for kind, value in target_objects(call):
        path = path_of(kind, value, flags["subresource"])
        after = send_patch(call, path, value, body, types[patch_type], manager="kubectl-patch")
        verb = "patched (no change)" if is_unchanged(call, value, after) else "patched"
        print_write_result(call, kind, after, verb)
    return 0
