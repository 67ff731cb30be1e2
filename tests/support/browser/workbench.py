"""A learner's JupyterLab window, prepared for pictures that will be published."""

from __future__ import annotations

import socket
from pathlib import Path
from typing import Any

from PIL import Image

from tests.browser.conftest import ROOT, Lab, Page

NOTEBOOK = "window.jupyterapp.shell.currentWidget.content"


def save_picture(screenshot: Path, target: Path) -> None:
    with Image.open(screenshot) as image:
        small = image.convert("RGB").quantize(256, Image.Quantize.MEDIANCUT)
    small.save(target, optimize=True)


class Workbench(Page):
    def __init__(self, page: Any, lab: Lab) -> None:
        super().__init__(page, lab)
        self.panel = page.locator("#labkit-course")

    def open(self, name: str) -> None:
        super().open(name)
        self.show_panel()
        self.page.add_style_tag(content=".jp-cell-toolbar {visibility: hidden}")

    def show_panel(self) -> None:
        self.page.evaluate("window.jupyterapp.shell.activateById('labkit-course')")

    def command(self, name: str) -> None:
        """Run a command of JupyterLab to its end."""
        self.page.evaluate("async name => { await jupyterapp.commands.execute(name); }", name)

    def settle(self) -> None:
        """Let the views finish their transitions, and check that the window can be published."""
        self.page.wait_for_timeout(2000)
        assert self.errors() == []
        self.assert_anonymous(self.page.inner_text("body"))

    def assert_anonymous(self, text: str) -> None:
        assert str(ROOT) not in text
        assert self.lab.home.parent.name not in text
        assert socket.gethostname() not in text.split()
