"""The text editor of `kubectl edit` and `apply edit-last-applied`, in a terminal or a notebook."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.text_files import read_text
from labkit.base.types import JsonDict
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.serialization import as_json, as_yaml
from labkit.commands.kubectl.updates import path_of
from labkit.commands.manifest_files import read_yaml
from labkit.records.exam_journal import STEP_VARIABLE, note

EDIT_FORMAT = '-o, --output string | The format to edit in: yaml or json (default "yaml")\n'
_HEADER = "# Edit the object and save. Saving without changes cancels the edit.\n"


def edit_document(
    call: Call,
    kind: Kind,
    live: JsonDict,
    document: JsonDict,
    patch_for: Callable[[JsonDict, JsonDict], JsonDict],
    *,
    content: str,
    manager: str,
    subresource: str = "",
) -> None:
    """Open `document` in an editor, and patch `live` whenever it is saved. Raises CommandError.

    `patch_for` gets the previous and the saved document, and returns {} if nothing has changed.
    """
    if call.flags["output"] not in ("yaml", "json"):
        raise CommandError("error: --output must be yaml or json")
    name = live["metadata"]["name"]
    exam_step = os.getenv(STEP_VARIABLE)

    def save(text: str) -> str:
        nonlocal document
        edited = next(read_yaml(text.encode(), "the edited text"), None)
        changes = patch_for(document, edited) if edited else {}
        if not changes or edited is None:
            return "Edit cancelled, no changes made."
        # A save may come from another thread after the command ends, so use a new connection.
        saving = replace(call, known={})
        try:
            saving.write(
                "PATCH", path_of(kind, live, subresource), changes, content=content, manager=manager
            )
        finally:
            saving.client.close()
        # A replay cannot operate the editor, so it sends the same patch.
        patch = ["kubectl", "patch", kind.display_name(name), "-p", json.dumps(changes)]
        patch += ["--type", "strategic" if "strategic" in content else "merge"]
        patch += ["-n", live["metadata"].get("namespace", "default")]
        patch += ["--subresource", subresource] if subresource else []
        note("edit", exam_step, line=shlex.join(patch), paths=call.selection.paths)
        document = edited
        return f"{kind.display_name(name)} edited"

    text = as_json(document) if call.flags["output"] == "json" else _HEADER + as_yaml(document)
    title = f"{kind.singular or kind.kind.lower()}-{name}"
    kube_editor = os.getenv("KUBE_EDITOR")
    if not kube_editor and call.surface.open_text(title, text, save):
        return
    editor = kube_editor or os.getenv("EDITOR")
    if not editor and not call.surface.is_terminal:
        raise CommandError(
            "error: no editor is available", hint="use kubectl patch, or apply a changed manifest"
        )
    text = _run_editor(editor or "vi", text)
    try:
        call.out(save(text))
    except CommandError as error:
        copy = _store_copy(text, call.flags["output"])
        raise CommandError(
            f'{error.message}\nA copy of your changes has been stored to "{copy}"\n'
            "error: Edit cancelled, no valid changes were saved.",
            hint=error.hint,
        ) from None


def _store_copy(text: str, extension: str) -> str:
    """Write refused changes to a file that only the user can read, and return its path."""
    handle, path = tempfile.mkstemp(prefix="kubectl-edit-", suffix=f".{extension}")
    with os.fdopen(handle, "w", encoding="utf-8") as file:
        file.write(text)
    return path


def _run_editor(editor: str, text: str) -> str:
    with tempfile.NamedTemporaryFile("w+", suffix=".yaml", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        try:
            process = subprocess.run([*shlex.split(editor), file.name], check=False)
        except OSError as error:
            reason = (error.strerror or "").lower()
            raise CommandError(f"error: unable to launch the editor {editor!r}: {reason}") from None
        if process.returncode:
            raise CommandError(f"error: there was a problem with the editor {editor!r}")
        return read_text(Path(file.name))
