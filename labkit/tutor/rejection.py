"""The errors with which a hook keeps IPython from running a cell."""

from __future__ import annotations

from IPython.core.error import InputRejected

__all__ = ["CellRejectedError", "NotRunError"]


class CellRejectedError(InputRejected):
    """A rejection that shows its message instead of a traceback."""

    def _render_traceback_(self) -> list[str]:
        return [str(self)]


class NotRunError(CellRejectedError):
    """A rejection whose message is only the reason."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: {self}."]
