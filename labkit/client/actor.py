"""The owner and the step that requests are made for (see `labkit.client.ownership`).

Pipelines, shell escapes and background jobs inherit them through these variables.
"""

from __future__ import annotations

from typing import NamedTuple

CHAPTER_VARIABLE = "LABKIT_CHAPTER"
OWNER_VARIABLE = "LABKIT_OWNER"
RUN_VARIABLE = "LABKIT_CELL_RUN"


class Actor(NamedTuple):
    """An owner such as `chapter:08`, and one of its steps or ""."""

    owner: str
    step: str = ""

    @property
    def title(self) -> str:
        """The owner as messages name it."""
        return self.owner.replace(":", " ")

    @property
    def is_confined(self) -> bool:
        """Whether the guard applies. A drill's scripts replace the learner's repairs on purpose."""
        return not self.owner.startswith("drill:")

    @property
    def chapter(self) -> str:
        """The chapter's number, or "" for another kind of owner."""
        kind, _, name = self.owner.partition(":")
        return name if kind == "chapter" else ""
