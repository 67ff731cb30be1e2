"""The MIME bundle of a static picture."""

from __future__ import annotations

from labkit.base.sanitize import for_terminal

__all__ = ["picture_data"]


def picture_data(svg: str, text: str) -> dict[str, str]:
    """Return a drawing's MIME bundle: SVG, text and, if possible, PNG."""
    from labkit.views.common.raster import png_of

    data = {"image/svg+xml": svg, "text/plain": for_terminal(text)}
    png = png_of(svg)
    return data if png is None else {**data, "image/png": png}
