"""The line that says what went to the trash.

It is held back until the step or the removal ends, because checks read a command's output.
"""

from __future__ import annotations

import atexit
import sys
from typing import TextIO

from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.records.labs.trash import TrashItem

_pending: list[TrashItem] = []
_dropped: list[str] = []


def add(*items: TrashItem) -> None:
    """Include items in the next line."""
    _pending.extend(items)


def add_dropped(description: str) -> None:
    """Report something that the trash's limits have deleted."""
    _dropped.append(description)


def flush(file: TextIO | None = None) -> None:
    """Print the line, if anything went to the trash since the last one."""
    if _pending:
        titles = for_terminal(abbreviate([item.title for item in _pending]))
        _pending.clear()
        print(f"moved to the trash: {titles} (`%lab trash` lists and restores)", file=file)
    if _dropped:
        print(f"dropped from the trash: {for_terminal(abbreviate(_dropped))}", file=file)
        _dropped.clear()


# A command in a cell's pipeline is a process of its own. At exit, sys.stderr may be another file.
atexit.register(lambda: flush(sys.stderr))
