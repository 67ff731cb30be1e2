"""The file that a step writes or asks the learner to edit."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.text_files import read_text
from labkit.tutor.lesson import Step

__all__ = ["answer_from_file", "appended_by", "edits_file", "remove_appended"]

_EDITS = re.compile(r"# Task \S+: edit (\w[\w./-]*\w)")
_WRITES = re.compile(r"^%%writefile (\S+)(?: && .*)?\n", re.MULTILINE)
_APPENDS = re.compile(r"^%%writefile +(?:-a|--append) +(\S+).*\n", re.MULTILINE)
_COMMAND = re.compile(r"^(?:%%writefile .* && |%)(\w.*)", re.MULTILINE)


def edits_file(step: Step) -> bool:
    """Return whether a part of the step's answer is a change in the editor."""
    return _EDITS.match(step.source) is not None


def answer_from_file(step: Step) -> str:
    """Return a cell that writes the step's file as it is now and uses it, or "" if it has none."""
    if edit := _EDITS.match(step.source):
        name = edit[1]
        header = " && ".join([f"%%writefile {name}", *_COMMAND.findall(step.source)]) + "\n"
    elif magic := _WRITES.search(step.source):
        name, header = magic[1], magic[0]
    else:
        return ""
    try:
        return header + read_text(Path(name))
    except (OSError, LabkitError, UnicodeError):
        return ""


def appended_by(source: str) -> list[str]:
    """Return the file and the text of a cell with `%%writefile -a`, or else an empty list."""
    magic = _APPENDS.search(source)
    return [magic[1], source[magic.end() :].removesuffix("\n") + "\n"] if magic else []


def remove_appended(name: str, text: str) -> None:
    """Take back an appended text, unless the end of the file has been edited since."""
    appended = text.encode(errors="replace")
    with suppress(OSError), open(name, "r+b") as file:
        file.truncate(len(file.read().removesuffix(appended)))
