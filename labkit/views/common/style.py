"""The colours and CSS shared by the magics' outputs.

The palette is Okabe and Ito's (https://jfly.uni-koeln.de/color/), which readers with common forms
of colour blindness can distinguish; no information relies on colour alone. Text and backgrounds use
VS Code's or JupyterLab's variables, so light and dark themes both work. VS Code's come first,
because its widget support defines JupyterLab's too, with light colours in every theme.
"""

from __future__ import annotations

import re
from html import escape
from pathlib import Path

OKABE_ITO = {
    "orange": "#E69F00",
    "sky": "#56B4E9",
    "green": "#009E73",
    "yellow": "#F0E442",
    "blue": "#0072B2",
    "vermillion": "#D55E00",
    "purple": "#CC79A7",
}


def read_css(path: Path) -> str:
    """Return a style sheet without its comments and layout, because every output stores a copy."""
    css = re.sub(r"/\*.*?\*/", "", path.read_text("utf-8"), flags=re.DOTALL)
    return " ".join(css.split())


CSS = read_css(Path(__file__).with_suffix(".css"))
# It is among the extension's files, because JupyterLab loads nothing from elsewhere.
CARDS_CSS = read_css(Path(__file__).parents[2] / "jupyter/labextension/style/cards.css")


def with_style(body: str) -> str:
    """Wrap HTML with the shared CSS and exclude it from MathJax."""
    return f"<style>{CSS}</style><div class='lk mathjax_ignore'>{body}</div>"


def note_html(text: str, *, bad: bool = False) -> str:
    """Return the HTML of a line of status. `text` must be escaped already."""
    return with_style(f"<span class='lk-note{' lk-bad' if bad else ''}'>{text}</span>")


def as_code(text: str) -> str:
    """Escape `text` as HTML and render backquoted spans as code."""
    pieces = escape(text, quote=False).split("`")
    if len(pieces) % 2 == 0:
        return "`".join(pieces)
    return "".join(f"<code>{piece}</code>" if i % 2 else piece for i, piece in enumerate(pieces))
