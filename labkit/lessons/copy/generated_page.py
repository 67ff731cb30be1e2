"""Rewriting a generated page of the course copy without losing the learner's notes in it."""

from __future__ import annotations

from difflib import SequenceMatcher
from itertools import count
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_text
from labkit.records.course.course_copy import STATE, prepare_for_git

_HEADING = "## Your notes"


def write_page(folder: Path, name: str, text: str) -> None:
    """Write a page, followed by the lines that the learner added or changed. Raises OSError.

    If those cannot be told from the generated ones, the old page is kept as NAME.earlier.md.
    """
    page, original = folder / name, folder / STATE / f"{name}.generated"
    with locked(original):
        prepare_for_git(folder)
        theirs, generated, notes = _read(page), _read(original), ""
        # After an interruption, the page is made from either text.
        upcoming = original.with_suffix(".next")
        versions = [version for version in (generated, _read(upcoming)) if version]
        if theirs is not None and versions:
            notes = min((_notes(version, theirs) for version in versions), key=len)
        elif page.exists() and theirs != text:
            _keep_earlier(page)
        content = f"{text}\n{_HEADING}\n\n{notes}\n" if notes else text
        if text != generated or upcoming.exists():
            replace_file(upcoming, text, mode=0o644)
            replace_file(page, content, mode=0o644)
            upcoming.replace(original)
        elif not page.exists():
            replace_file(page, content, mode=0o644)


def _read(path: Path) -> str | None:
    try:
        return read_text(path).replace("\r\n", "\n")
    except (FileNotFoundError, InvalidParameter):
        return None


def _notes(generated: str, theirs: str) -> str:
    body, _heading, section = theirs.partition(f"\n{_HEADING}\n")
    lines, blocks = body.splitlines(), [section.strip("\n")]
    matcher = SequenceMatcher(None, generated.splitlines(), lines, autojunk=False)
    for operation, _, _, start, end in matcher.get_opcodes():
        if operation != "equal":
            blocks.append("\n".join(lines[start:end]).strip("\n"))
    return "\n\n".join(filter(None, blocks))


def _keep_earlier(page: Path) -> None:
    target = page.with_suffix(".earlier.md")
    for number in count(2):
        if not target.exists():
            break
        target = page.with_suffix(f".earlier-{number}.md")
    page.rename(target)
