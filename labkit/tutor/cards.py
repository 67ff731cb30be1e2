"""The HTML of a note and of a verdict. Their style sheet lists what each kind of card means."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

from labkit.views.common.style import read_css, with_style

__all__ = ["note_card", "verdict_card"]

# It is among the extension's files, because JupyterLab loads nothing from elsewhere.
_CSS = read_css(Path(__file__).parents[1] / "notebook/jupyter/labextension/style/cards.css")


def note_card(html: str) -> str:
    """Return a card with a remark of labkit's."""
    return _styled(f'<div class="lk-box">{html}</div>')


def verdict_card(html: str, outcome: Literal["met", "wrong", "not judged"], name: str) -> str:
    """Return a card that says how something has turned out. `name` is a further class."""
    return _styled(f'<div class="lk-box lk-verdict {name}" data-outcome="{outcome}">{html}</div>')


def _styled(html: str) -> str:
    return f"<style>{_CSS}</style>{with_style(html)}"
