"""The links in a course's Markdown, and the supporting files that students get through them."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Container, Iterator
from pathlib import Path
from urllib.parse import unquote

from labkit.base.course_directory import builtin_course
from labkit.base.text_files import read_text
from labkit.coursefiles.course_config import Course
from labkit.coursefiles.markup import source_of
from labkit.coursefiles.notebook_file import read_document

__all__ = ["GLOSSARY", "links_in", "notebooks_of", "supporting_files", "without_links_outside"]

GLOSSARY = "notebooks/glossary.md"
# Code is matched first, so that what looks like a link within it is passed over.
_LINK = re.compile(
    r"```.*?```|`[^`\n]*`"
    r"|\[(?P<text>(?:[^\[\]]|\[[^\[\]]*\])*)\]\((?P<target><[^>]+>|[^)\s]+)[^)\n]*\)"
    r"""|<(?:img|a)\s[^>]*?(?:src|href)=["'](?P<html>[^"']+)"""
    r"|^\[[^\]^\n]+\]: +(?P<reference>\S+)",
    re.DOTALL | re.MULTILINE,
)


def _target(match: re.Match[str], page: str) -> str:
    """Return the path in the course that a link on `page` leads to, or "" if it leads elsewhere."""
    address = match["target"] or match["html"] or match["reference"] or ""
    path = unquote(address.strip("<>").partition("#")[0])
    if not path or ":" in path:
        return ""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path))


def links_in(page: str, file: Path) -> Iterator[str]:
    """Yield the paths in the course that `file` links to when it is at the path `page`."""
    texts = []
    if file.suffix == ".md":
        texts = [read_text(file)]
    elif file.suffix == ".ipynb":
        texts = [source_of(c) for c in read_document(file)["cells"] if c["cell_type"] == "markdown"]
    for text in texts:
        for match in _LINK.finditer(text):
            if target := _target(match, page):
                yield target


def without_links_outside(text: str, page: str, notebooks: Container[str]) -> str:
    """Return Markdown in which each link to another notebook than these is plain text."""

    def replace(match: re.Match[str]) -> str:
        target = _target(match, page)
        is_missing = "/" in target and target.endswith(".ipynb") and target not in notebooks
        return match["text"] if is_missing and match["text"] else match[0]

    return _LINK.sub(replace, text)


def notebooks_of(course: Course) -> dict[str, Path]:
    """Return the notebooks of chapters and exercises, by their paths in a student's copy."""
    notebooks = {f"notebooks/{path.name}": path for path in course.chapters.values()}
    for name, folder in course.exercises.items():
        notebooks[f"exercises/{name}/{name}.ipynb"] = folder / f"{name}.ipynb"
    return notebooks


def supporting_files(course: Course) -> dict[str, Path]:
    """Return the files that course.toml lists or a page links to, apart from those of exercises.

    A file that the course lacks may be one of labkit's, such as a diagram.
    """
    listed = [*course.files, *(path for section in course.sections for path in section.files)]
    files = {path.relative_to(course.root).as_posix(): path for path in listed}
    pages = notebooks_of(course) | files
    if course.page:
        pages["start.md"] = course.page
    pending = [GLOSSARY]
    for page, path in pages.items():
        pending += links_in(page, path)
    while pending:
        name = pending.pop()
        is_private = name.startswith((".", "/", "exercises/")) or name == "course.toml"
        if name in files or is_private or name.endswith((".ipynb", ".checks.py")):
            continue
        path = course.root / name
        if not path.is_file() and name.startswith("notebooks/"):
            path = builtin_course() / name
        if path.is_file():
            files[name] = path
            pending += links_in(name, path)
    return files
