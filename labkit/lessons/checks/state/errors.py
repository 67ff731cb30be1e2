"""Exceptions that end a check without a verdict."""

from __future__ import annotations

from contextvars import ContextVar

from labkit.base.errors import LabkitError, NotFound, Unavailable


class Missing(NotFound):
    """An object that the check requires does not exist, so the student fails the check.

    `expected`, `found` and `look` become the verdict.
    """

    is_error = False
    """Whether `found` is a failed command's message."""

    def __init__(
        self, expected: str, *, found: str = "nothing of that name", look: str = ""
    ) -> None:
        super().__init__(f"expected {expected}, found {found}")
        self.expected = expected
        self.found = found
        self.look = look


UNANSWERED: ContextVar[list[Missing] | None] = ContextVar("unanswered", default=None)
"""While a check runs: the blank answers that it has read since its last verdict."""


class CannotJudge(Unavailable):
    """The check lacks something that is not the student's to provide, such as a base image."""


class NotGradableHere(LabkitError):
    """The host lacks a feature that the check needs, such as the memory controller."""

    http_status = 501
