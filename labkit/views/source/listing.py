"""A step's function as it stands in the installed source, and its highlighting."""

from __future__ import annotations

import ast
import re
import textwrap
from collections.abc import Iterator
from functools import cache
from html import escape
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import NotFound
from labkit.views.source.steps import SourceStep

_PACKAGE = Path(__file__).parents[2]
_ANSI_COLOURS = {"keyword": "35", "string": "32", "comment": "36"}
_HTML_TAGS = {"keyword": "b", "string": "samp", "comment": "i"}
"""Tags without attributes keep the state of a view small."""


class Listing(NamedTuple):
    """A function with the comment above it. `place` is its file and first line."""

    place: str
    text: str
    is_c: bool


def read_listing(file: str, function: str) -> Listing:
    """Return a function of a file as steps.toml names them. Raises NotFound."""
    is_c = file.endswith(".c")
    path = _PACKAGE / file
    if is_c and not path.exists():
        path = _PACKAGE.parent / file  # a checkout has native/ beside the package
    try:
        lines = path.read_text("utf-8").splitlines()
        first, last = _c_span(lines, function) if is_c else _python_spans(path)[function]
    except (OSError, SyntaxError, ValueError, KeyError):
        raise NotFound(
            f"cannot read {function} in {file}: this installation's source lacks it",
            hint="install labkit again",
        ) from None
    text = textwrap.dedent("\n".join(lines[first - 1 : last]))
    return Listing(f"{'' if is_c else 'labkit/'}{file}:{first}", text, is_c)


@cache
def _python_spans(path: Path) -> dict[str, tuple[int, int]]:
    """Return the first and last line of a module's functions and methods, by qualified name."""
    module = ast.parse(path.read_text("utf-8"))
    scopes = [("", module.body)]
    scopes += [(f"{node.name}.", node.body) for node in module.body if type(node) is ast.ClassDef]
    spans = {}
    for prefix, body in scopes:
        for node in body:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                first = min(part.lineno for part in (node, *node.decorator_list))
                spans[prefix + node.name] = first, node.end_lineno or first
    return spans


def _c_span(lines: list[str], function: str) -> tuple[int, int]:
    """Return the first and last line of a definition in clang-format's layout."""
    head = re.compile(rf"\w.*\b{function}\(.*[^;]$")
    for index, line in enumerate(lines):
        if head.match(line):
            first = index
            while first and lines[first - 1].startswith(("/*", " *")):
                first -= 1
            return first + 1, lines.index("}", index) + 1
    raise KeyError(function)


def upstream_text(step: SourceStep) -> str:
    """Return the sentence that names a step's counterpart."""
    project, _, name = step.upstream.partition(": ")
    return f"Upstream: {name}, in {project}." if name else "It has no counterpart upstream."


def _runs(listing: Listing) -> Iterator[tuple[str, str]]:
    """Yield the listing's text in runs of one kind: "keyword", "string", "comment" or ""."""
    from pygments.lexers import get_lexer_by_name

    lexer = get_lexer_by_name("c" if listing.is_c else "python", ensurenl=False)
    for kind, tokens in groupby(lexer.get_tokens(listing.text), lambda token: _kind(token[0])):
        yield kind, "".join(text for _, text in tokens)


@cache
def _kind(token_type: object) -> str:
    from pygments.token import Comment, Keyword, String

    if token_type in Comment or token_type in String.Doc:
        return "comment"
    if token_type in String:
        return "string"
    return "keyword" if token_type in Keyword else ""


@cache
def as_html(listing: Listing) -> str:
    """Return the content of a `pre` element, which listing.css colours."""
    pieces = []
    for kind, text in _runs(listing):
        tag, escaped = _HTML_TAGS.get(kind), escape(text, quote=False)
        pieces.append(f"<{tag}>{escaped}</{tag}>" if tag else escaped)
    return "".join(pieces)


def as_ansi(listing: Listing) -> str:
    """Return the text in the terminal's own colours, which suit its background."""
    pieces = []
    for kind, text in _runs(listing):
        pieces.append(f"\x1b[{_ANSI_COLOURS[kind]}m{text}\x1b[0m" if kind else text)
    return "".join(pieces)
