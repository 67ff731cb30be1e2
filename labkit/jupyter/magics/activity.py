"""A live panel that shows a command's progress with one row per object."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape
from typing import TYPE_CHECKING

from labkit.views.common.style import OKABE_ITO, with_style

if TYPE_CHECKING:
    from labkit.commands.compose.output.progress import ProgressRow


_COLOURS = {
    "working": OKABE_ITO["orange"],
    "done": OKABE_ITO["green"],
    "warning": OKABE_ITO["yellow"],
    "failed": OKABE_ITO["vermillion"],
}


def activity_html(rows: Sequence[ProgressRow]) -> str:
    """Render the rows with their latest status, and a bar where progress is known."""
    return with_style(f"<div class='lk-act' role='list'>{''.join(map(_row, rows))}</div>")


def _row(row: ProgressRow) -> str:
    colour = _COLOURS[row.kind]
    filled = "transparent" if row.kind == "working" else colour
    dot = f"<span class='lk-dot' style='border-color:{colour};background:{filled}'></span>"
    bar = ""
    if row.share is not None and row.kind == "working":
        percent = round(100 * row.share)
        bar = (
            f"<span class='lk-bar' role='progressbar' aria-valuemin='0' aria-valuemax='100' "
            f"aria-valuenow='{percent}'><i style='width:{percent}%'></i></span>"
        )
    took = f"{row.seconds:.1f} s" if row.kind != "working" or row.seconds >= 1 else ""
    return (
        f"<span role='listitem'>{dot}{escape(row.name)}</span><span>{escape(row.status)}</span>"
        f"<span>{bar}</span><span class='lk-took'>{took}</span>"
    )
