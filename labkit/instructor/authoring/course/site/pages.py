"""The Markdown pages of a site, and their conversion to HTML with Zensical."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from html import escape
from pathlib import Path
from typing import Any

import yaml

from labkit.base.errors import CommandError
from labkit.base.output.sanitize import strip_ansi
from labkit.views.common.linker import link
from labkit.views.common.style import CSS

HOME = "index.md"
Menu = list[Any]
"""Zensical's `nav`: paths of pages, and tables of one title with a page or another menu."""
_HERE = Path(__file__).parent
_EMBEDDED = re.compile(r"<!--embedded (\d+)-->")
_WARNING = re.compile(r"(?m)^Warning: (.*)\n.*?\[ (\S+):(\d+):(\d+) \]")
"""Zensical's report of a link, with the page, the line and the column."""


class Pages:
    """A site's sources in `directory`. They keep the course's layout, so its links work."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._pieces: list[str] = []
        self.add_file("assets/site.css", _HERE / "site.css")
        self.add_text("assets/outputs.css", CSS)
        # A browser loads no module from a file, and the site should open without a server.
        script = re.sub(r"(?m)^export .*", "", link([_HERE / "site.js"]))
        self.add_text("assets/site.js", f'"use strict";\n{script}')

    def embed(self, html: str) -> str:
        """Return a block of Markdown that becomes `html`, unchanged."""
        self._pieces.append(html)
        return f"<!--embedded {len(self._pieces) - 1}-->"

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

    def convert(self, title: str, menu: Menu) -> tuple[Path, list[str]]:
        """Write the site beside its sources. Return its directory, and the links that are dead."""
        root, site = self._directory.parent, self._directory.with_name("site")
        config = yaml.safe_load((_HERE / "mkdocs.yml").read_text("utf-8"))
        config.update(site_name=escape(title), nav=menu, docs_dir=self._directory.name)
        (root / "mkdocs.yml").write_text(yaml.safe_dump(config), "utf-8")
        process = subprocess.run(
            [sys.executable, "-P", "-m", "zensical", "build", "--config-file", "mkdocs.yml"],
            cwd=root,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
            check=False,
        )
        report = strip_ansi(process.stdout)
        if process.returncode:
            raise CommandError(f"cannot build the site: Zensical failed:\n{report[-2000:]}")
        # Only now, because Markdown would find its own syntax in an output.
        for source in self._directory.rglob("*.md"):
            page = site / source.relative_to(self._directory).with_suffix(".html")
            if page.exists():
                html = _EMBEDDED.sub(
                    lambda match: self._pieces[int(match[1])], page.read_text("utf-8")
                )
                page.write_text(html, "utf-8", "replace")
        # The theme's versions of these two need the site's address, which is not known.
        shutil.copyfile(_HERE / "404.html", site / "404.html")
        (site / "sitemap.xml").unlink(missing_ok=True)
        problems = [self._describe(*warning) for warning in _WARNING.findall(report)]
        if len(problems) < report.count("Warning: "):
            return site, [report]
        return site, problems

    def _describe(self, problem: str, page: str, line: str, column: str) -> str:
        """Name a link by its target. The author does not have these pages, nor their lines."""
        text = (self._directory / page).read_text("utf-8").split("\n")[int(line) - 1]
        link = re.search(r"[^(\s]*$", text[: int(column)])
        start = link.start() if link else 0
        return f"{page}: {problem}: {re.split(r'[) ]', text[start:])[0]}"
