"""An exam's journal as it is handed in, with dummies for the student's own secrets.

Nothing is graded on the student's machine, so only values that no check can expect are replaced.
labkit knows every value of a drill. An instructor's own task may compute a password and let the
student read it, so there a value that was typed stays, unless its format gives it away.
"""

from __future__ import annotations

import zlib
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.variables import ENVIRONMENT
from labkit.client.lesson_variables import recorded_variables
from labkit.lessons.recording.redaction import Secrets, is_outside_login, strings_in
from labkit.practice.drills.drill import Drill
from labkit.practice.exam.attempt import ExamEntry
from labkit.practice.exam.definition import UNOPENED


def redact_journal(
    entries: Sequence[ExamEntry], directory: Path, drills: Mapping[str, Drill]
) -> list[ExamEntry]:
    """Return the entries of the exam in `directory` without secrets. `drills` are by task."""
    secrets = Secrets(_supplied_text(entries, directory, drills))
    secrets.find_in_variables(ENVIRONMENT)
    contents = {e["digest"]: b64decode(e["data"]) for e in entries if e["kind"] == "content"}
    logins = set()
    for entry in entries:
        text = entry.get("line") or entry.get("source") or ""
        secrets.find_in_inherited(entry.get("environment", {}))
        secrets.find_in_text(text)
        if entry.get("task") in drills:
            secrets.find_in_command(text)
        if entry["kind"] == "command" and is_outside_login(text):
            logins.add(entry["id"])
        elif entry["kind"] == "input":
            data = b64decode(entry["data"])
            secrets.find_in_file("", data)
            if entry["id"] in logins:
                secrets.add_password(data.decode(errors="replace").strip())
        elif entry["kind"] == "file":
            data = contents.get(entry.get("content"), b64decode(entry["data"]))
            secrets.find_in_file(entry["path"], data)
        elif entry["kind"] in ("written", "reply"):
            secrets.find_in_text("\n".join(strings_in(entry)))
    return [_redacted(entry, secrets) for entry in entries]


def _redacted(entry: ExamEntry, secrets: Secrets) -> ExamEntry:
    if entry["kind"] in ("start", "built"):  # they identify the student and the variant
        return entry
    redacted: ExamEntry = secrets.replace_in_json({**entry, "data": None})
    del redacted["data"]
    if "data" in entry:
        data = b64decode(entry["data"])
        if entry["kind"] == "state":
            data = zlib.compress(secrets.replace_in_bytes(zlib.decompress(data)))
        else:
            data = secrets.replace_in_bytes(data)
        redacted["data"] = b64encode(data).decode()
    return redacted


def _supplied_text(
    entries: Sequence[ExamEntry], directory: Path, drills: Mapping[str, Drill]
) -> str:
    texts: list[str] = []
    for entry in entries:
        if entry["kind"] == "built":
            variables = recorded_variables(Path(entry["paths"]["home"]))
            texts += [*strings_in(entry), *filter(None, variables.values())]
    for drill in drills.values():
        # Their statements, files, scripts and repairs.
        texts += [*drill.values.values(), drill.fill(f"{drill.scene!r} {drill.faults!r}")]
    for path in (directory / UNOPENED).rglob("*"):
        with suppress(OSError):  # a directory
            texts.append(path.read_text(encoding="utf-8", errors="replace"))
    return "\n".join(texts)
