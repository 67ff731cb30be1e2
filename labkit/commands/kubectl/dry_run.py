"""The values of `--dry-run`. `Call.write` applies the chosen one to every request."""

from __future__ import annotations

from enum import Enum

from labkit.base.errors import CommandError
from labkit.base.go.strconv import parse_bool


class DryRun(Enum):
    """kubectl's DryRunStrategy: writes are stored, not sent at all, or only checked."""

    NONE = "none"
    CLIENT = "client"
    SERVER = "server"

    def __bool__(self) -> bool:
        return self is not DryRun.NONE

    @property
    def suffix(self) -> str:
        """The text that follows "created" or "deleted" in a command's output."""
        return {"client": " (dry run)", "server": " (server dry run)"}.get(self.value, "")


def parse_dry_run(text: str) -> DryRun:
    """Return the strategy that `--dry-run=TEXT` selects; booleans are its deprecated spelling.

    Raises CommandError for any other value, so that a typo never turns into a write.
    """
    try:
        return DryRun(text)
    except ValueError:
        pass
    try:
        return DryRun.CLIENT if parse_bool(text) else DryRun.NONE
    except ValueError:
        raise CommandError(
            f'error: Invalid dry-run value ({text}). Must be "none", "server", or "client".'
        ) from None
