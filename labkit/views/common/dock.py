"""The view that is beside the notebook. labkit's JupyterLab extension places it (dock.js)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class DockedOutput:
    """A widget as an output that asks to be docked. `name` is the view's name and arguments."""

    view: Any
    name: str

    def _repr_mimebundle_(self, **kwargs: Any) -> Any:
        data, metadata = self.view._repr_mimebundle_(**kwargs)
        return data, {**metadata, "labkit": {"dock": self.name}}


docked: list[DockedOutput] = []
"""That view, if there is one."""


def undock(reason: str) -> None:
    """Freeze the docked view, if there is one, and send it back to its cell."""
    while docked:
        view = docked.pop().view
        view.send({"type": "undock"})
        if hasattr(view, "end"):
            view.end(reason)


def docked_output() -> DockedOutput | None:
    """Return the docked view, if there is one. A page that was reloaded asks for it."""
    return docked[0] if docked else None
