"""Moving work that was begun with 0.11.0 or earlier into a transcript, once.

Those releases kept an exercise's *history* in the ownership record: a `run` for each cell, a
`command` and an `end` for each typed command, and an `effect` with the stamps of changed files. The
rest of a command was in `typed-commands/`: since 0.8.0 in one store, and before in a file of its
own. 0.6.0 had only a command's line, with each of its requests. These files stay as they are.

Only a command's own files have earlier contents. Any other gets its present content, at the place
where it last changed.
"""

from __future__ import annotations

import hashlib
import json
import os
import shlex
import stat
from base64 import b64decode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import history, record
from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.recording.folder import FileVersion, read_version, work_files
from labkit.lessons.recording.incident_lines import restart_line
from labkit.lessons.recording.transcript import Entry, Transcript

TRANSCRIPT_VERSION = 1
_Command = tuple[list[Entry], dict[str, FileVersion]]
"""A command's entries, and the files that it read."""


def upgrade_history(lesson: str, root: Path, lab: LabPaths, transcript: Transcript) -> None:
    """Add a lesson's history, if it has one, to a new transcript. Raises OSError."""
    owner = history.owner_of(lesson)
    old = record.entries(owner, lab)
    if not old:
        return
    from labkit.client.ownership.files import stamp  # most callers need only TRANSCRIPT_VERSION

    stored, runs = _stored_commands(owner, lab), {e.step for e in old if e.kind == "run"}
    changed = {name for entry in old for name in entry.detail.get("stamps", ())}
    is_own = lesson in root.name
    _add_present(transcript, root, [n for n in work_files(root) if is_own and n not in changed])
    at, previous_line = 0.0, ""
    for index, entry in enumerate(old):
        step, detail = entry.step, entry.detail
        at = detail.get("at", at)
        entries: list[Entry] = []
        line = "" if step or detail.get("is_interactive") else detail.get("command", "")
        if entry.kind == "run":
            cell = {"source": detail["source"], "cell_id": entry.id, "cwd": "."}
            entries = [{"kind": "cell", "id": step, "pasted": detail.get("pasted", []), **cell}]
        elif entry.kind == "effect" and step in runs:
            entries = [{"kind": "end", "id": step, "status": int(detail.get("has_failed", 0))}]
        elif entry.kind == "command":
            entries, files = stored.get(step) or _command_of_0_7(entry, old, lab)
            entries[0]["pasted"] = detail.get("pasted", [])
            transcript.add_files(files)
            entries = [part for part in entries if part["kind"] != "end"]
        elif entry.kind == "end":
            entries = [{"kind": "end", "id": step, "status": detail["status"]}]
        elif entry.kind == "restart" and not detail["run"]:
            entries = list(_typed(step, restart_line(detail["incident"], "").strip(), "."))
        elif line and line != previous_line:
            with suppress(ValueError):  # a mask could replace a closing quote
                text = shlex.join(shlex.split(line[1:].removeprefix("labkit ")))
                entries = list(_typed(f"0.{index}", text, detail.get("directory", ".")))
        previous_line = line
        transcript.extend({"at": at, **part} for part in entries)
        stamps = detail.get("stamps", {}) if is_own else {}
        current = [name for name, value in stamps.items() if stamp(str(root / name)) == value]
        is_steps = step in runs or entry.kind == "end"
        _add_present(transcript, root, current, **({"by": step} if is_steps else {}))


def _add_present(transcript: Transcript, root: Path, names: Sequence[str], **fields: Any) -> None:
    existing = (name for name in names if os.path.exists(root / name))
    transcript.add_files({name: read_version(root, name) for name in existing}, **fields)


def _typed(step: str, line: str, cwd: str) -> Iterator[Entry]:
    yield {"kind": "command", "id": step, "line": line, "cwd": cwd, "environment": {}}
    yield {"kind": "end", "id": step, "status": 0}


def _version(data: bytes | None, is_executable: bool) -> FileVersion:
    return FileVersion(data, stat.S_IFREG | (0o755 if is_executable else 0o644))


def _stored_commands(owner: str, lab: LabPaths) -> dict[str, _Command]:
    """Return the commands of 0.8.0 and later by their IDs. Their store is a transcript."""
    directory, name = lab.home / "typed-commands", hashlib.sha256(owner.encode()).hexdigest()[:16]
    store = Transcript(directory / f"{name}.jsonl", directory / "store.key")
    contents = store.contents()
    commands: dict[str, _Command] = {}
    for entry in store.entries():
        entries, files = commands.setdefault(entry["id"], ([], {}))
        entries.append(entry)
        for path, (_, digest, is_executable) in entry.pop("files", {}).items():
            files[path] = _version(contents.get(digest), is_executable)
    return commands


def _command_of_0_7(
    start: OwnershipEntry, old: Sequence[OwnershipEntry], lab: LabPaths
) -> _Command:
    """Read a command's own file. Without it, only the history's masked line is known."""
    detail = start.detail
    line = shlex.join(detail.get("argv", [start.name, "…"]))
    command = next(_typed(start.step, line, detail.get("cwd", "."))) | {"root": detail.get("root")}
    try:
        fields = json.loads((lab.home / "typed-commands" / f"{start.step}.json").read_bytes())
        if "sealed" in fields:  # with a key that a restart clears
            cipher = AesGcm((lab.run / "typed-commands.key").read_bytes())
            fields = json.loads(cipher.open(b64decode(fields["sealed"])))
    except (OSError, ValueError, InvalidParameter):
        ends: list[Mapping[str, Any]] = [e.detail for e in old if e.step == start.step]
        is_lost = "argv" not in detail or any(end.get("has_input") for end in ends)
        gap = {"kind": "gap", "id": start.step, "reason": "its record, or the key to it, is lost"}
        return [command, *([gap] if is_lost else [])], {}
    command["line"] = shlex.join(fields["argv"])
    command |= {
        key: fields[key] for key in ("named", "environment", "variables", "stdin", "stdout")
    }
    files = {
        name: _version(None if f["data"] is None else b64decode(f["data"]), f["is_executable"])
        for name, f in fields["files"].items()
    }
    return [command, *({**fact, "id": start.step} for fact in fields["facts"])], files
