"""The view that is beside the notebook. labkit's JupyterLab extension places it (dock.js)."""

from __future__ import annotations

from typing import Any

docked: list[Any] = []
"""That view, if there is one."""


def undock(reason: str) -> None:
    """Freeze the docked view, if there is one, and send it back to its cell."""
    while docked:
        view = docked.pop()
        view.send({"type": "undock"})
        if hasattr(view, "end"):
            view.end(reason)


def docked_id() -> str:
    """Return the docked widget's model ID or "". A page that was reloaded asks for it."""
    return str(docked[0].model_id) if docked else ""
