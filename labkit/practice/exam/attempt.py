"""One student's attempt at an exam, read from the entries of its journal."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.format_version import format_version
from labkit.practice.exam.upgrade import JOURNAL_VERSION, upgrade_journal

ExamEntry = dict[str, Any]
METADATA_KEY = "labkit_exam"
"""The key under which the handed-in notebook's metadata holds the journal."""

_STEP = {"task": str, "id": str, "cwd": str, "pasted": list}
_FIELDS: dict[str, dict[str, type]] = {
    "start": {"student": str, "exam": str},
    "extend": {"minutes": int},
    "again": {"task": str},
    "open": {"task": str},
    "built": {
        "task": str,
        "lab": str,
        "seed": int,
        "given": str,
        "variant": str,
        "text": str,
        "files": dict,
        "paths": dict,
    },
    "command": {**_STEP, "line": str, "environment": dict},
    "cell": {**_STEP, "source": str, "cell_id": str},
    "file": {"task": str, "path": str, "digest": str, "data": str, "is_executable": bool},
    "content": {"digest": str, "data": str},
    "written": {"task": str, "cells": list},
    "skipped": {"task": str, "path": str},
    "input": {"id": str, "data": str},
    "reply": {"id": str, "question": str, "reply": str},
    "edit": {"id": str, "line": str},
    "gap": {"id": str, "reason": str},
    "interrupt": {"id": str},
    "end": {"id": str, "status": int},
    "finish": {},
    "state": {"task": str, "data": str},
}
"""The fields of each kind of entry. A `file` without a digest was deleted.

Its `content` is the digest of an entry of that kind, from which `work_on` fills in its `data`.
"""
_MAX_NUMBER = 2**32


def _is_valid(entry: Any) -> bool:
    if not isinstance(entry, dict) or str(entry.get("kind")) not in _FIELDS:
        return False
    for name, kind in {"at": float, **_FIELDS[entry["kind"]]}.items():
        if not isinstance(entry.get(name), kind):
            return False
        if kind in (int, float) and not abs(entry[name]) < _MAX_NUMBER:
            return False
    return True


class ExamAttempt:
    """An untrusted journal of an exam of `minutes`. Raises InvalidParameter if it is damaged."""

    def __init__(self, entries: Any, minutes: int) -> None:
        start = entries[0] if isinstance(entries, list) and entries else None
        try:
            version = format_version(start, JOURNAL_VERSION, "the exam's journal")
        except Conflict as error:  # the grader shows this message, and goes on with the class
            raise InvalidParameter(f"{error.message}; {error.hint}") from None
        if start is None or not all(map(_is_valid, entries)) or start["kind"] != "start":
            raise InvalidParameter("the exam's journal is missing or damaged")
        if version < JOURNAL_VERSION:
            entries = upgrade_journal(entries)
        self.entries: list[ExamEntry] = list(entries)
        self.student: str = entries[0]["student"]
        self.exam_id: str = entries[0]["exam"]
        self.started_at: float = entries[0]["at"]
        self.ends_at = self.started_at + 60 * minutes
        for entry in self.of_kind("extend"):
            self.ends_at = max(self.ends_at, entry["at"]) + 60 * entry["minutes"]

    def of_kind(self, *kinds: str) -> list[ExamEntry]:
        return [entry for entry in self.entries if entry["kind"] in kinds]

    @property
    def open_task(self) -> str:
        opened = self.of_kind("open")
        return opened[-1]["task"] if opened else ""

    def work_on(self, task: str) -> list[ExamEntry]:
        """Return a task's entries since it was last built, or none if it was never opened."""
        work: list[ExamEntry] = []
        steps: set[str] = set()
        contents = {entry["digest"]: entry["data"] for entry in self.of_kind("content")}
        for entry in self.entries:
            if entry["kind"] == "file":
                entry = {**entry, "data": contents.get(str(entry.get("content")), "")}
            fields = _FIELDS[entry["kind"]]
            if "task" not in fields:
                if "id" in fields and entry["id"] in steps:
                    work.append(entry)
            elif entry["task"] == task and entry["kind"] == "built":
                work, steps = [entry], set()
            elif entry["task"] == task and entry["kind"] == "again":
                work, steps = [], set()
            elif entry["task"] == task and work:
                work.append(entry)
                if "id" in fields:
                    steps.add(entry["id"])
        return work
