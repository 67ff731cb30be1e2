"""The files that steps write or ask the learner to edit, and whether the lab has their changes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.client.diagnosis.findings import Finding
from labkit.client.selection import Selection
from labkit.lessons.outline.lesson import Step
from labkit.records.course.markup import BLANK
from labkit.records.course.writefile_cell import parse_writefile

_MAGIC = re.compile(r"^%(\w.*)", re.MULTILINE)


def commands_of(step: Step) -> list[str]:
    """Return the command lines of the chapter's own answer."""
    if written := parse_writefile(step.source):
        return (written.command or "").split(" && ")
    return _MAGIC.findall(step.source)


def answer_from_file(step: Step) -> str:
    """Return a cell that writes the step's file as it is now and uses it, or "" if it has none."""
    if name := step.edited_file:
        commands = commands_of(step)
        if parse_writefile(step.source):
            commands = commands[-1:]  # the earlier ones make the edit, in place of a learner
        header = " && ".join(filter(None, [f"%%writefile {name}", *commands]))
    elif (written := parse_writefile(step.source)) and not written.appends:
        name, header = written.name, written.header
    else:
        return ""
    try:
        return f"{header}\n{read_text(Path(name))}"
    except (OSError, LabkitError, UnicodeError):
        return ""


@contextmanager
def keeping_file(step: Step, outdated: Sequence[Step]) -> Iterator[None]:
    """Preserve the file in which the learner is answering `step`, while the block resets files.

    It is not preserved if one of the `outdated` steps names it, because it may lack that step's
    change. The learner then finds it in the trash.
    """
    answer = parse_writefile(answer_from_file(step)) if step.gap is not None else None
    content = None
    if answer is not None and not any(answer.name in other.source for other in outdated):
        with suppress(OSError):
            content = Path(answer.name).read_bytes()
    yield
    if answer is not None and content is not None:
        with suppress(OSError):  # the trash has it too
            Path(answer.name).write_bytes(content)


def unapplied_files(step: Step, selection: Selection, *, since_s: float = 0) -> list[Finding]:
    """Return the differences between the files that a step applies and the objects that run."""
    from labkit.commands.unapplied.files import unapplied_by

    if BLANK in answer_from_file(step):  # the Editor button has written it, not the learner
        return []
    findings = []
    for line in commands_of(step):
        findings += unapplied_by(line, selection, since_s=since_s)
    return findings


def appended_by(source: str) -> list[str]:
    """Return the file and the text of a cell with `%%writefile -a`, or else an empty list."""
    cell = parse_writefile(source)
    return [cell.name, cell.body.removesuffix("\n") + "\n"] if cell and cell.appends else []


def remove_appended(name: str, text: str) -> None:
    """Take back an appended text, unless the end of the file has been edited since."""
    appended = text.encode(errors="replace")
    with suppress(OSError), open(name, "r+b") as file:
        file.truncate(len(file.read().removesuffix(appended)))
