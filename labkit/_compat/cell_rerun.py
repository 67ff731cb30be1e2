"""The interface of earlier releases for rerunning a chapter's cell, on the ownership record."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.client import ownership
from labkit.client.ownership.actor import CHAPTER_VARIABLE

if TYPE_CHECKING:
    from labkit.client import Client

__all__ = ["CELL_LABEL", "CHAPTER_VARIABLE", "begin_step", "create_container"]

CELL_LABEL = "labkit.cell"
"""The label with which earlier releases marked a container's step."""


def begin_step(step: str | None, *, renews: bool = True) -> None:
    """Attribute new objects to `step` of the current chapter, or to no step if it is None.

    With `renews`, the containers of the step's earlier run are removed first.
    """
    if chapter := os.environ.get(CHAPTER_VARIABLE):
        owner = f"chapter:{chapter}"
        ownership.act_for(owner, step)
        if step and renews:
            ownership.remove(owner, step, only=lambda entry: entry.kind == "container")


def create_container(client: Client, arguments: Mapping[str, Any]) -> Any:
    """Create a container."""
    return client.request("POST", "/containers/create", **arguments)
