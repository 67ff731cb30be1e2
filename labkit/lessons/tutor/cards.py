"""The HTML of a note and of a verdict. Their style sheet lists what each kind of card means."""

from __future__ import annotations

from typing import Literal

from labkit.views.common.style import CARDS_CSS, with_style


def note_card(html: str) -> str:
    """Return a card with a remark of labkit's."""
    return _styled(f'<div class="lk-box">{html}</div>')


def verdict_card(html: str, outcome: Literal["met", "wrong", "not judged"], name: str) -> str:
    """Return a card that shows a verdict. `name` is an additional CSS class."""
    return _styled(f'<div class="lk-box lk-verdict {name}" data-outcome="{outcome}">{html}</div>')


def _styled(html: str) -> str:
    return f"<style>{CARDS_CSS}</style>{with_style(html)}"
