"""Store errors, classified by whether the command may have taken effect.

A *definite* error changed nothing and never will. After an *indefinite* one the command may have
been committed, or may still be: read before retrying, or use `based_on` as a precondition.
"""

from __future__ import annotations

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unavailable


class Compacted(Conflict):
    """The revision has been compacted; list again and watch from the revision of the list."""

    definite = True
    oldest = 0
    """The oldest revision from which the history is complete."""


class FutureRevision(InvalidParameter):
    """The revision does not exist yet."""

    definite = True


class SessionExpired(Conflict):
    """The client's session was evicted, so a retry cannot be deduplicated. Read, then use a new
    client name.
    """

    definite = True


class ProposalDropped(Unavailable):
    """A new leader overwrote this command's log entry, so the command will never be committed."""

    definite = True


class OutcomeUnknown(Unavailable):
    """Leadership changed while the command was in flight; it may or may not have been committed."""

    definite = False


def is_definite(error: LabkitError) -> bool:
    """Return whether the error guarantees that the command had and will have no effect."""
    return bool(getattr(error, "definite", False))
