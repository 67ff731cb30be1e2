"""Replies to questions such as that of `docker volume prune`, saved with a cell and replayed.

A forged reply can do no more than `--force` in the same cell.
"""

from __future__ import annotations

import json
import os
from functools import cache
from pathlib import Path

from labkit.grading.replay.saved_outputs import saved_replies
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.records.course.notebook_file import Attachment, Notebook

_FILE = ".labkit-replies.json"


def reply_files(notebook: Notebook) -> list[Attachment]:
    """Return the file that takes a notebook's replies into the sandbox, if it has any."""
    replies = saved_replies(notebook)
    return [Attachment(_FILE, json.dumps(replies).encode())] if replies else []


def next_reply(question: str) -> str | None:
    """In the sandbox, return the student's next reply to a question, or None without one."""
    replies = _remaining().get(question.strip())
    return replies.pop(0) if replies else None


@cache
def _remaining() -> dict[str, list[str]]:
    path = Path(STUDENT_HOME, os.getenv("LABKIT_EXERCISE", ""), _FILE)
    return dict(json.loads(path.read_bytes())) if path.exists() else {}
