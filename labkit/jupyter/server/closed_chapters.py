"""The end of a closed chapter's kernel, which would otherwise keep its memory all day.

Only the page knows that a tab was closed: to the server, a sleeping laptop looks the same.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from tornado.web import HTTPError

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import OWN
from labkit.jupyter.server.workloads import find_lab
from labkit.lessons.outline.index import chapters, lesson_of
from labkit.lessons.tutor.journal import ChapterJournal, is_between_parts, journal_path
from labkit.records.course.course_directory import course_of, is_course

GRACE_S = 10
"""The time in which a tab that was closed by mistake comes back with its live views."""


def can_resume(server: LabPaths, folder: Path, notebook: Path) -> bool:
    """Return whether a notebook is a chapter of this copy that a new kernel can continue."""
    if is_course(folder):  # an author's kernel has more in it than the chapter's steps
        return False
    for chapter in chapters(course_of(folder)):
        if notebook == folder / "notebooks" / chapter.notebook.name:
            lab, paths = find_lab(server, folder, notebook)
            if paths is None:  # no part has begun
                return True
            if lab == OWN:  # only a lesson's own lab keeps a journal
                return False
            journal = ChapterJournal.read(journal_path(f"chapter:{chapter.number}", paths))
            return journal is None or is_between_parts(lesson_of(chapter), journal)
    return False


async def stop_when_unused(sessions: Any, path: str, may_stop: Callable[[], bool]) -> None:
    """Stop a notebook's kernel, unless it is busy, a page shows it, or another notebook has it."""
    await asyncio.sleep(GRACE_S)
    with suppress(LabkitError, OSError, HTTPError, KeyError):  # it was moved or stopped meanwhile
        if not await asyncio.to_thread(may_stop):
            return
        session = await sessions.get_session(path=path)
        kernel, running = session["kernel"], await sessions.list_sessions()
        users = [other["path"] for other in running if other["kernel"]["id"] == kernel["id"]]
        if users == [path] and not kernel["connections"] and kernel["execution_state"] != "busy":
            await sessions.delete_session(session["id"])
