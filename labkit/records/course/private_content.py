"""Detection of the content that is for instructors only. See docs/courses.md.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from difflib import get_close_matches
from typing import Any
from urllib.parse import unquote

from labkit.base.errors import InvalidParameter
from labkit.records.course.markdown import without_comments
from labkit.records.course.markup import source_of

INSTRUCTOR_TAG = "instructor"
_DELIMITER = re.compile(
    r"^([ \t]*)[^\w\n`]*(BEGIN|END) +(MARK SCHEME|HIDDEN TESTS|SOLUTION)[^\w\n]*$\n?",
    re.MULTILINE | re.IGNORECASE,
)
"""A line that begins or ends one of nbgrader's regions."""
_NOTEBOOK_METADATA = ("kernelspec", "language_info", "labkit", "title")
_CELL_METADATA = ("tags", "labkit", "nbgrader", "deletable", "editable", "jupyter", "slideshow")


def is_for_instructors(cell: Mapping[str, Any]) -> bool:
    """Return whether a cell has the instructors' tag, or is a slide's notes."""
    metadata = cell.get("metadata") or {}
    is_notes = (metadata.get("slideshow") or {}).get("slide_type") == "notes"
    return is_notes or INSTRUCTOR_TAG in (metadata.get("tags") or ())


def public_markdown(text: str) -> str:
    """Return Markdown without comments and nbgrader's regions."""
    return without_comments(_without_regions(text, "Your answer"))


def public_document(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a notebook as students may have it, apart from its outputs."""
    cells = [public_cell(cell) for cell in document["cells"] if not is_for_instructors(cell)]
    return {**document, "cells": cells, "metadata": _metadata(document, _NOTEBOOK_METADATA)}


def _metadata(owner: Mapping[str, Any], keys: tuple[str, ...]) -> dict[str, Any]:
    return {key: value for key, value in (owner.get("metadata") or {}).items() if key in keys}


def public_cell(cell: Mapping[str, Any]) -> dict[str, Any]:
    """Return a cell without its private regions, and without other tools' metadata."""
    public = {**cell, "metadata": _metadata(cell, _CELL_METADATA)}
    original = source_of(cell)
    if cell["cell_type"] == "markdown":
        source = public_markdown(original)
    else:
        source = _without_regions(original, "# YOUR CODE HERE")
    if source != original:
        public["source"] = source.rstrip()
    # A pasted picture stays in its cell after the text that showed it is deleted.
    for name, picture in (public.pop("attachments", None) or {}).items():
        if f"attachment:{unquote(name)}" in unquote(source):
            public.setdefault("attachments", {})[name] = picture
    return public


def _without_regions(text: str, placeholder: str) -> str:
    public, position, region = "", 0, ""
    for match in _DELIMITER.finditer(text):
        indent, edge, kind = match[1], match[2].upper(), match[3].upper()
        if edge == "BEGIN" and not region:
            public += text[position : match.start()]
            public += f"{indent}{placeholder}\n" if kind == "SOLUTION" else ""
            region = kind
        elif edge == "END" and kind == region:
            position, region = match.end(), ""
    return public if region else public + text[position:]


def has_solution_region(text: str) -> bool:
    """Return whether a text marks its answer as nbgrader does."""
    return any(kind.upper() == "SOLUTION" for _, _, kind in _DELIMITER.findall(text))


def check_regions(text: str, place: str) -> None:
    """Raise InvalidParameter unless it is clear where each private region begins and ends."""
    edges: dict[str, list[str]] = {}
    for _, edge, kind in _DELIMITER.findall(text):
        edges.setdefault(kind.upper(), []).append(edge.upper())
    for kind in ("MARK SCHEME", "HIDDEN TESTS", "SOLUTION"):
        sequence = edges.get(kind, [])
        pairs = len(sequence) // 2
        mentions = len(re.findall(rf"(?m)^[^`\n]*BEGIN {kind}", text))
        if sequence != ["BEGIN", "END"] * pairs or mentions > pairs:
            raise InvalidParameter(
                f"{place}: cannot tell what to leave out as {kind.lower()}",
                hint=f"put BEGIN {kind} and END {kind} around it, each on a line of its own",
            )


def check_private_marks(document: Mapping[str, Any], name: str) -> None:
    """Raise InvalidParameter for a misspelt mark, which would publish what it should hide."""
    for position, cell in enumerate(document["cells"], 1):
        if is_for_instructors(cell):
            continue
        place = f"cell {position} of {name}"
        check_regions(source_of(cell), place)
        for tag in cell.get("metadata", {}).get("tags", ()):
            first_word = re.split(r"[-_ ]", tag.lower())[0]
            is_similar = get_close_matches(first_word, [INSTRUCTOR_TAG], cutoff=0.8)
            if is_similar and not first_word.startswith("instruction"):
                raise InvalidParameter(
                    f"{place} has the tag `{tag}`, so students would get it",
                    hint=f"write `{INSTRUCTOR_TAG}`",
                )
