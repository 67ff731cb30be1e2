"""The errors with which a stage keeps IPython from running a cell."""

from __future__ import annotations

from IPython.core.error import InputRejected

from labkit.base.errors import LabkitError


class CellRejectedError(InputRejected):
    """A rejection that shows its message instead of a traceback."""

    @classmethod
    def of(cls, error: LabkitError, fallback_hint: str = "") -> CellRejectedError:
        """Return a rejection with an error's message and hint."""
        hint = error.hint or fallback_hint
        return cls(f"{error.message}\ntry next: {hint}" if hint else error.message)

    def _render_traceback_(self) -> list[str]:
        return [str(self)]


class NotRunError(CellRejectedError):
    """A rejection whose message is only the reason."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: {self}."]
