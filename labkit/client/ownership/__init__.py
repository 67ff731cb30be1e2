"""The ownership rule: labkit's own cleanup removes only what it recorded as its own.

An *owner* is a chapter, an exercise or a drill, such as `chapter:08`. The clients of a `Selection`
that acts for one record each object that they create, so that a step can be undone. Outside a
lesson's lab, they also refuse to change an object that no record gives to the course.
See docs/other-engines.md.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labkit.client.ownership.names import conflicts
    from labkit.client.ownership.record import OwnershipEntry, entries
    from labkit.client.ownership.removal import Removal, fingerprint, remove

__all__ = [
    "OwnershipEntry",
    "Removal",
    "conflicts",
    "entries",
    "fingerprint",
    "remove",
]

_MODULES = {
    "OwnershipEntry": "record",
    "entries": "record",
    "Removal": "removal",
    "fingerprint": "removal",
    "remove": "removal",
    "conflicts": "names",
}

if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        """Import these on first use, because every typed command imports `history`."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
