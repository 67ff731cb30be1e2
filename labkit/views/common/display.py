"""Front-end detection and the display of static pictures."""

from __future__ import annotations

import re

from labkit.base.output.sanitize import for_terminal


def has_frontend() -> bool:
    """Return whether a browser is connected; papermill and nbclient disallow stdin."""
    from IPython import get_ipython

    kernel = getattr(get_ipython(), "kernel", None)
    return bool(getattr(kernel, "_allow_stdin", False))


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


def show_static(svg: str, text: str, *, name: str | None = None, update: bool = False) -> None:
    """Display a drawing and its text; with `name`, the output can be updated later."""
    from IPython.display import display

    data, metadata = picture_data(svg, text), picture_metadata(svg)
    if name is None:
        display(data, raw=True, metadata=metadata)
    else:
        display(data, raw=True, metadata=metadata, display_id=name, update=update)
