"""Continuing a chapter at any cell of a new kernel."""

from __future__ import annotations

import ast
from typing import Any

from labkit.base.errors import LabkitError
from labkit.tutor.edition import chapter_of_cell, current_request
from labkit.tutor.rejection import CellRejectedError

__all__ = ["ChapterResumer"]


class ChapterResumer:
    """An input transformer that loads the magics and the guide for a marked chapter's first cell.

    A `pre_run_cell` hook would be too late: by then IPython has translated the cell without them.
    """

    has_side_effects = True  # so IPython does not call it to see whether input is complete

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self.has_resumed = False
        self._failure = ""
        shell.input_transformers_cleanup.append(self)
        shell.ast_transformers.append(self)

    def __call__(self, lines: list[str]) -> list[str]:
        self._failure = ""
        metadata = current_request(self._shell).get("metadata") or {}
        if self.has_resumed or not metadata.get("cellId"):  # papermill begins with the first cell
            return lines
        ours = metadata.get("labkit")  # VS Code sends the cell's metadata, and a URI as its ID
        cell_id = ours.get("id") if isinstance(ours, dict) else metadata["cellId"]
        number = chapter_of_cell(self._shell, str(cell_id))
        if not number:
            return lines
        from labkit.tutor.parts import resume

        known = list(self._shell.input_transformers_cleanup)
        try:
            resume(self._shell, number)
            self.has_resumed = True
        except LabkitError as error:
            self._failure = f"{error.message}\ntry next: {error.hint or 'labkit doctor'}"
        for transformer in self._shell.input_transformers_cleanup:
            if transformer not in known:
                lines = transformer(lines)
        return lines

    def visit(self, tree: ast.Module) -> ast.Module:
        """Hold back a cell that would otherwise run in the learner's own lab."""
        if self._failure:
            raise CellRejectedError(self._failure)
        return tree
