"""Front-end detection and the display of static pictures."""

from __future__ import annotations

from labkit.views.common.still import picture_data, picture_metadata


def has_frontend() -> bool:
    """Return whether a browser is connected; papermill and nbclient disallow stdin."""
    from IPython import get_ipython

    kernel = getattr(get_ipython(), "kernel", None)
    return bool(getattr(kernel, "_allow_stdin", False))


def show_static(svg: str, text: str, *, name: str | None = None, update: bool = False) -> None:
    """Display a drawing and its text; with `name`, the output can be updated later."""
    from IPython.display import display

    data, metadata = picture_data(svg, text), picture_metadata(svg)
    if name is None:
        display(data, raw=True, metadata=metadata)
    else:
        display(data, raw=True, metadata=metadata, display_id=name, update=update)
