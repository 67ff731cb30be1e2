"""Completions and errors for a file, or for a cell whose magic takes one.

Each function takes the file's name, or "" for a cell.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice

from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.nodes import ComposeFileError, Source
from labkit.jupyter.editing import compose, dockerfile, manifest
from labkit.jupyter.editing.outline import locate
from labkit.jupyter.editing.results import Completions, Problem, Suggestion, matching
from labkit.records.course.markup import BLANK
from labkit.records.course.writefile_cell import parse_writefile, split_command

_MAX_CHARACTERS = 200_000
_MAX_PROBLEMS = 10
_MAGIC = re.compile(r"(?:#.*\n|[ \t]*\n)*%%(\w+)\b(.*)\n")
_DOCKERFILE = re.compile(r"(^|[ ./-])dockerfile([.-]\w+)?$", re.IGNORECASE)
_OTHER_TOOLS = re.compile(r"^\.|(^|[._-])values[._-]|^chart\.")
_TEMPLATE = re.compile(r"(^ *|[:-] +)\{\{", re.MULTILINE)


def complete(name: str, before: str, after: str) -> Completions | None:
    """Return the completions between two texts, or None if the cursor is in another language."""
    language, start = _language(name, before + after)
    if not language or len(before) < start:
        return None
    # The text comes from the editor, so `decode` has not removed a byte-order mark.
    before = before[start:].removeprefix("\ufeff").replace("\r\n", "\n")
    if language == "dockerfile":
        return dockerfile.complete(before)
    place = locate(before, after)
    suggestions: list[Suggestion] = []
    if language in ("manifest", "yaml"):
        suggestions += manifest.suggest(place)
    if language in ("compose", "yaml"):
        suggestions += compose.suggest(place)
    if place.is_value and not place.prefix and before.endswith(":"):
        suggestions = [replace(item, text=f" {item.text}") for item in suggestions]
    return matching(place.prefix, suggestions)


def find_problems(name: str, text: str) -> list[Problem]:
    """Return the first errors. In a cell, line 1 is the one below the magic, as for its command."""
    language, start = _language(name, text)
    text = text[start:]
    if not language or not text.strip() or BLANK in text:
        return []
    if language == "dockerfile":
        return list(dockerfile.problems(text))
    return list(islice(_yaml_problems(language, text), _MAX_PROBLEMS))


def _yaml_problems(language: str, text: str) -> Iterator[Problem]:
    if _TEMPLATE.search(text):  # a Helm template is YAML only once it is rendered
        return
    try:
        documents = parse(Source("", text))
    except ComposeFileError as error:
        yield _syntax_problem(error)
        return
    if language == "compose":
        yield from compose.problems(documents)
    elif language == "manifest":
        yield from manifest.problems(text)


def _syntax_problem(error: ComposeFileError) -> Problem:
    message = re.sub(r"^yaml: (line \d+: )?", "", error.reason)
    key_mark = getattr(error.__context__, "context_mark", None)
    if key_mark and "expected ':'" in message:  # the parser notices it only in a later line
        return Problem(key_mark.line + 1, message, "a ':' and a space must follow a key")
    return Problem(error.mark.line if error.mark else 1, message, error.advice)


def _language(name: str, text: str) -> tuple[str, int]:
    """Return `dockerfile`, `compose`, `manifest`, `yaml`, `other` or "", and where it starts.

    `yaml` may still become a manifest or a Compose file, and `other` is another tool's YAML.
    """
    if len(text) > _MAX_CHARACTERS:
        return "", 0
    if name:
        return _file_language(name, text), 0
    header = _MAGIC.match(text)
    if header is None:
        return "", 0
    magic, words = header[1], split_command(header[2])[0].split()
    language = ""
    if (written := parse_writefile(text)) and not written.appends:
        language = _file_language(written.name, text)
    elif magic == "kubectl" and "exec" not in words:
        language = "manifest"
    elif magic == "compose" or (magic in ("docker", "swarm") and {"compose", "stack"} & set(words)):
        language = "compose"
    elif magic == "docker" and "build" in words:
        language = "dockerfile"
    return language, header.end()


def _file_language(path: str, text: str) -> str:
    name = path.rpartition("/")[2].lower()
    if not name.endswith((".yaml", ".yml")):
        return "dockerfile" if _DOCKERFILE.search(name) else ""
    if re.search(r"(?m)^(apiVersion|kind):", text):
        return "manifest"
    if "compose" in name:
        return "compose"
    if _OTHER_TOOLS.search(name):
        return "other"
    # In the files of CI systems, `services` is a list.
    return "compose" if re.search(r"(?m)^services:(?!\s*[-\[])", text) else "yaml"
