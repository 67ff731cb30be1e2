"""Views that are one SVG document: Python draws it, and drawing.js shows it.

Their state has `name`, `svg`, `text` and `error`, and may have:

    narrower  [[pixels, svg], …], ascending: the drawing for a pane of fewer pixels
    variants  [{label, svg, narrower}, …], between which the reader switches
    say       the sentence below the picture, in place of the facts in its heading
    details   by the key of an item (`open_item`), the tables that a click opens
    choices   by the key of a choice (`open_choice`), what selecting it does: it may `say` another
              sentence, offer `code`, and light the `parts` with these `data-part` attributes
    selected  the key of the choice that is selected at first
    table     {head, rows}, which "More" opens
    code      the engine's functions that "More" offers (source/panel.py)
    label     the view's accessible name, in place of "NAME view"

A trait `live` has the texts of `data-live` elements, and animates `data-flow` lines. It is for what
changes too often to be drawn again.
"""

from __future__ import annotations

from labkit.views.common.base import LiveView, view_module


class DrawingView(LiveView):
    """A live view whose `fetch` returns a finished drawing."""

    _esm = view_module("drawing.js")

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return str(self.state["svg"]), str(self.state["text"])
