"""The MIME bundle of a static picture."""

from __future__ import annotations

import re

from labkit.base.sanitize import for_terminal


def picture_data(svg: str, text: str) -> dict[str, str]:
    """Return a drawing's MIME bundle: SVG, text and, if possible, PNG."""
    from labkit.views.common.raster import png_of
    from labkit.views.common.svg import without_details

    svg = without_details(svg)
    data = {"image/svg+xml": svg, "text/plain": for_terminal(text)}
    png = png_of(svg)
    return data if png is None else {**data, "image/png": png}


def picture_metadata(svg: str) -> dict[str, dict[str, int]]:
    """Return the metadata that shows the PNG, which has more pixels, at the drawing's size."""
    box = re.search(r'viewBox="0 0 (\d+)', svg)
    return {"image/png": {"width": int(box[1])}} if box else {}
