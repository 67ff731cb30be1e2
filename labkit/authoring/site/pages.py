"""The Markdown pages of a site, and their conversion to HTML with MkDocs Material."""

from __future__ import annotations

import logging
import re
import shutil
from html import escape
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any

from mkdocs.commands.build import build
from mkdocs.config import load_config
from mkdocs.plugins import BasePlugin

from labkit.views.common.linker import link
from labkit.views.common.style import CSS

__all__ = ["HOME", "Menu", "Pages"]

HOME = "index.md"
Menu = list[Any]
"""MkDocs' `nav`: paths of pages, and tables of one title with a page or another menu."""
_HERE = Path(__file__).parent
_EMBEDDED = re.compile(r"<!--embedded (\d+)-->")
_MAX_WARNINGS = 10_000


class _Embedding(BasePlugin):  # type: ignore[type-arg,no-untyped-call]
    """Puts HTML into the converted pages. Markdown would find its own syntax in an output."""

    def __init__(self) -> None:
        self.pieces: list[str] = []

    def on_page_content(self, html: str, /, **_: Any) -> str:
        return _EMBEDDED.sub(lambda match: self.pieces[int(match[1])], html)


class Pages:
    """A site's sources in `directory`. They keep the course's layout, so its links work."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._embedding = _Embedding()
        self.add_file("assets/site.css", _HERE / "site.css")
        self.add_text("assets/outputs.css", CSS)
        # A browser loads no module from a file, and the site should open without a server.
        script = re.sub(r"(?m)^export .*", "", link([_HERE / "site.js"]))
        self.add_text("assets/site.js", f'"use strict";\n{script}')

    def embed(self, html: str) -> str:
        """Return a block of Markdown that becomes `html`, unchanged."""
        self._embedding.pieces.append(html)
        return f"<!--embedded {len(self._embedding.pieces) - 1}-->"

    def add_page(self, name: str, markdown: str) -> None:
        """Add a page. Its links to notebooks and to the start page lead to their pages."""
        markdown = re.sub(r"(\]\([^):]+)\.ipynb\b", r"\1.md", markdown)
        self.add_text(name, re.sub(r"(\]\((?:\.\./)*)start\.md", rf"\1{HOME}", markdown))

    def add_text(self, name: str, text: str) -> None:
        """Add a file with this text."""
        self._path(name).write_text(text, "utf-8", "replace")

    def add_file(self, name: str, source: Path) -> None:
        """Add a copy of a file."""
        shutil.copyfile(source, self._path(name))

    def _path(self, name: str) -> Path:
        path = self._directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def convert(self, title: str, menu: Menu, target: Path) -> list[str]:
        """Write the site to `target`, which MkDocs empties. Return the warnings, as on links."""
        warnings = BufferingHandler(_MAX_WARNINGS)
        warnings.setLevel(logging.WARNING)
        logger = logging.getLogger("mkdocs")
        logger.addHandler(warnings)
        try:
            config = load_config(
                str(_HERE / "mkdocs.yml"),
                site_name=escape(title),
                nav=menu,
                docs_dir=str(self._directory),
                site_dir=str(target),
            )
            config.plugins["embedding"] = self._embedding
            build(config)
        finally:
            logger.removeHandler(warnings)
        return [record.getMessage() for record in warnings.buffer]
