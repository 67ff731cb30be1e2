"""The code that `%check --add` appends to a notebook: the typed commands that it lacks."""

from __future__ import annotations

import os
import stat
from base64 import b64decode

from labkit.lessons.recording.cell_source import CellSource
from labkit.lessons.recording.folder import FileVersion, is_within, read_file
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.lessons.recording.timeline import timeline
from labkit.lessons.recording.typed_command import read_commands


def missing_commands(transcript: LessonTranscript, notebook: str) -> list[str]:
    """Return the code for each typed command whose ID is not in the text `notebook`, in order.

    It carries each file that the command names, if that has changed since or lies outside.
    """
    entries = transcript.with_contents()
    commands = read_commands(entries).values()
    steps = timeline([c for c in commands if not c.line.is_idle and c.id not in notebook], ())
    codes, endings = [], {}
    files: dict[str, FileVersion] = {}
    for entry in entries:
        if entry["kind"] == "file":
            files[entry["path"]] = FileVersion(b64decode(entry["data"]), entry["mode"])
        elif entry["kind"] == "command" and (timed := steps.get(entry["id"])):
            read = {
                name: file
                for name, file in files.items()
                if stat.S_ISREG(file.mode)
                and is_within(name, timed.command.named.values())
                and (name.startswith(os.pardir) or file.data != read_file(transcript.root / name))
            }
            cell = CellSource(timed, read)
            codes.append(cell.text)
            endings[entry["id"]] = cell.end_text
        elif entry["kind"] == "end":
            codes.append(endings.get(entry["id"], ""))
    return list(filter(None, codes))
