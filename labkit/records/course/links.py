"""The links in a course's Markdown, and the supporting files that students get through them."""

from __future__ import annotations

import posixpath
import re
from collections import deque
from collections.abc import Container, Iterator
from pathlib import Path
from urllib.parse import unquote

from labkit.base.files.text_files import read_text
from labkit.records.course.course_config import MILESTONE_PAGES, PROJECT, Course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.exercise_source import exercise_file, prose_for_students
from labkit.records.course.markdown import link_addresses
from labkit.records.course.private_content import public_markdown

AGENTS = "AGENTS.md"
"""The file in which coding assistants look for instructions."""
GLOSSARY = "notebooks/glossary.md"
_NEVER_LINKED = (".", "/", "exercises/", "lectures/", "preview/")
# Code is matched first, so that what looks like a link within it is passed over.
_INLINE_LINK = re.compile(
    r"```.*?```|`[^`\n]*`"
    r"|!?\[(?P<text>(?:[^\[\]]|\[[^\[\]]*\])*)\]\((?P<target><[^>]+>|[^)\s]+)[^)\n]*\)",
    re.DOTALL,
)


def _target(address: str, page: str) -> str:
    """Return the path in the course that a link on `page` leads to, or "" if it leads elsewhere."""
    path = unquote(address.strip("<>").partition("#")[0])
    if not path or ":" in path:
        return ""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path))


def links_in(page: str, file: Path) -> Iterator[str]:
    """Yield the paths in the course that students see links to, if `file` is at the path `page`."""
    if file.suffix == ".md":
        yield from links_of_text(page, public_markdown(read_text(file)))
    elif file.suffix == ".ipynb":
        for text in prose_for_students(file):
            yield from links_of_text(page, text)


def links_of_text(page: str, text: str) -> Iterator[str]:
    """Yield the paths in the course that a Markdown text on `page` links to."""
    for address in link_addresses(text):
        if target := _target(address, page):
            yield target


def without_links_outside(
    text: str, page: str, notebooks: Container[str], withheld: Container[str] = ()
) -> str:
    """Return Markdown in which links to other notebooks, and to withheld files, are plain text."""

    def replace(match: re.Match[str]) -> str:
        target = _target(match["target"] or "", page)
        is_missing = "/" in target and target.endswith(".ipynb") and target not in notebooks
        return match["text"] if is_missing or target in withheld else match[0]

    return _INLINE_LINK.sub(replace, text)


def notebooks_of(course: Course) -> dict[str, Path]:
    """Return the notebooks of chapters and exercises, by their paths in a student's copy.

    An exercise's file may be its source, which has the answers: see `read_for_students`.
    """
    notebooks = {f"notebooks/{path.name}": path for path in course.chapters.values()}
    for name, folder in course.exercises.items():
        notebooks[f"exercises/{name}/{name}.ipynb"] = exercise_file(folder)
    return notebooks


def replaced_notebooks(course: Course) -> set[str]:
    """Return the paths that labkit's replaced lessons would have in a student's copy."""
    return {
        f"notebooks/{path.name}" if path.suffix else f"exercises/{path.name}/{path.name}.ipynb"
        for path in course.replaced
    }


def supporting_files(course: Course) -> dict[str, Path]:
    """Return the files that course.toml lists or a page links to, apart from those of exercises."""
    return {name: path for name, (path, _) in supporting_files_with_reasons(course).items()}


def supporting_files_with_reasons(course: Course) -> dict[str, tuple[Path, str]]:
    """Return each supporting file, and why students get it.

    A file that the course lacks may be one of labkit's, such as a diagram.
    """
    listed = dict.fromkeys(course.files, "listed in course.toml")
    for section in course.sections:
        listed |= dict.fromkeys(section.files, f"listed in {section.title}")
    files, pages = {}, notebooks_of(course)
    if course.agents_file:
        files[AGENTS] = course.agents_file, "the agents_file that course.toml names"
        pages[AGENTS] = course.agents_file
    for path, reason in listed.items():
        if path.resolve() not in course.withheld:
            name = path.relative_to(course.root).as_posix()
            files[name], pages[name] = (path, reason), path
    if course.page:
        pages["start.md"] = course.page
    pending = deque([(GLOSSARY, "start.md")])
    if PROJECT in files:  # the course panel opens them, also if the course has its own overview
        pending.extend((name, PROJECT) for name in MILESTONE_PAGES)
    for page, path in pages.items():
        pending.extend((target, page) for target in links_in(page, path))
    while pending:
        name, page = pending.popleft()
        is_private = name.startswith(_NEVER_LINKED) or name == "course.toml"
        if name in files or is_private or name.endswith((".ipynb", ".checks.py")):
            continue
        path = course.root / name
        if not path.is_file() and name.startswith("notebooks/"):
            path = builtin_course() / name
        if path.is_file() and path.resolve() not in course.withheld:
            files[name] = path, f"linked from {page}"
            pending.extend((target, name) for target in links_in(name, path))
    return files
