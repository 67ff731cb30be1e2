"""Markdown: its links, its text without comments, and the escaping of plain text.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache, lru_cache
from html.parser import HTMLParser
from typing import Any

_MAY_LINK = re.compile(r"\][(:]|(?i:src|href)\s*=")
# The second form is a link definition that nothing uses: [//]: # (text)
_COMMENT_START = re.compile(r"<!--|^\[[^\]\n]*\]: *(?:#|<>) +[(\"']", re.MULTILINE)
_LABEL = "\ue000"  # a private-use character
_MARKUP = re.compile(r"[\\`*_~\[\]<>|{}$]|&(?=[#\w])|(?<!\S)#")


@cache
def _parser() -> Callable[[str], Any]:
    import mistune  # slow to import, and most callers never get here

    return mistune.create_markdown(renderer=None)


def _tokens(text: str) -> Iterator[dict[str, Any]]:
    pending: list[Any] = list(_parser()(text))
    while pending:
        token = pending.pop()
        pending += token.get("children", ())
        yield token


class _HtmlLinks(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.addresses: list[str] = []

    def handle_starttag(self, _tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.addresses += [value for name, value in attrs if value and name in ("src", "href")]


def escape_markdown(text: str) -> str:
    """Return one line of Markdown that shows `text` as it is, also in a link or a table's cell."""
    # Every dialect reads a character reference, while each has its own backslash escapes.
    escaped = _MARKUP.sub(lambda match: f"&#{ord(match[0])};", " ".join(text.split()))
    return escaped.replace("&#36;", "<span>&#36;</span>")  # MathJax reads the rendered page


def link_addresses(text: str) -> Iterator[str]:
    """Yield the address of each link and image."""
    if _MAY_LINK.search(text):
        yield from _addresses(text)


@lru_cache(maxsize=512)  # checking, publishing and copying a course each follow all its links
def _addresses(text: str) -> tuple[str, ...]:
    addresses: list[str] = []
    for token in _tokens(text):
        if token["type"] in ("link", "image"):
            addresses.append(token["attrs"]["url"])
        elif token["type"] in ("block_html", "inline_html"):
            parser = _HtmlLinks()
            parser.feed(token["raw"])
            addresses += parser.addresses
    return tuple(addresses)


def without_comments(text: str) -> str:
    """Return Markdown without its comments. One within code is an example, and stays."""
    if not _COMMENT_START.search(text):
        return text
    # The parser reports no positions, so each candidate carries its own through it.
    labelled = _COMMENT_START.sub(lambda match: f"{match[0]}{_LABEL}{match.start()};", text)
    in_code: set[int] = set()
    for token in _tokens(labelled):
        if token["type"] in ("codespan", "block_code"):
            in_code.update(map(int, re.findall(rf"{_LABEL}(\d+);", token["raw"])))
    pieces, position = [], 0
    for match in _COMMENT_START.finditer(text):
        if match.start() >= position and match.start() not in in_code:
            pieces.append(text[position : match.start()])
            terminator = "-->" if match[0] == "<!--" else "\n"
            end = text.find(terminator, match.end())
            position = end + len(terminator) if end >= 0 else len(text)
    return "".join(pieces) + text[position:]
