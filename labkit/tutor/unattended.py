"""A lesson that papermill or nbclient runs, apart from the learner's lab, files and progress."""

from __future__ import annotations

from typing import Any


def _request(shell: Any, part: str) -> dict[str, Any]:
    return dict((getattr(shell, "parent_header", None) or {}).get(part) or {})


def is_attended(shell: Any) -> bool:
    """Return whether a person has run the current cell, in an editor."""
    content = _request(shell, "content")
    return content.get("store_history") is not False and bool(content) and not is_unattended(shell)


def is_unattended(shell: Any) -> bool:
    """Return whether a program runs the notebook.

    nbclient, which papermill and nbconvert use, allows no input and sends no cell ID. JupyterLab
    and VS Code send both with a cell, and keep their own code out of the history.
    """
    content = _request(shell, "content")
    is_cell = content.get("store_history") is not False
    has_id = "cellId" in _request(shell, "metadata")
    return is_cell and content.get("allow_stdin") is False and not has_id
