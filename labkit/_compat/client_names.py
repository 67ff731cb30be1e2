"""Released names of `labkit.client` that labkit itself no longer uses."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import SystemFailure
from labkit.client.chapter_scope import Request
from labkit.client.engine_api import EngineApi
from labkit.client.ownership.actor import Actor
from labkit.client.ownership.engine_guard import _PRUNE, EngineGuard
from labkit.client.ownership.files import clear_directory
from labkit.client.ownership.record import OwnershipEntry


class ChapterGuard:
    """The check of `EngineGuard` for a chapter, with the interface of an earlier release."""

    def __init__(self, send: Any, address: str, chapter: str) -> None:

        self._client = getattr(send, "__self__", None) or EngineApi(address)
        self._actor = Actor(f"chapter:{chapter}")

    def confine(self, method: str, request: Request) -> Request:
        """Return the request to send. Raises ApiError if it would change the learner's objects."""
        guard = EngineGuard(self._client, self._actor)
        if _PRUNE.fullmatch(request.path):
            raise guard.refusal(guard.place, "no filter limits prune to a chapter's objects")
        return guard.check(method, request)


def remove_files(chosen: list[OwnershipEntry]) -> list[str]:
    """Move the work directories among `chosen` to the trash, and return those that stay."""
    kept = []
    for entry in chosen:
        if entry.kind == "directory":
            try:
                clear_directory(entry, remove=True)
            except SystemFailure:
                kept.append(entry.name)
    return kept
