"""What a learner is told about a chapter that was written for an earlier release."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.manual import manual_page
from labkit.lessons.cells.execution import omit_traceback
from labkit.lessons.outline.lesson import Gap, Lesson
from labkit.records.course.upgrade_published import is_published_before

# The text by which a part depends on a command's output, that command, and the release of a change.
_CHANGES = (
    ("pre-candidate", "%lab raft", "0.11"),
    ("lab raft", "%lab raft", "0.8"),
    ("lab capture underlay", "%lab capture", "0.8"),
)


def refuse_checks_in_metadata(lesson: Lesson, document: Mapping[str, Any], name: str) -> None:
    """Raise InvalidParameter if a cell has checks or waits only in its metadata, as up to 0.3.0.

    Nothing reads them there, so the gap would accept any answer.
    """
    metadata = {str(cell.get("id", "")): cell.get("metadata", {}) for cell in document["cells"]}
    for step in lesson.steps:
        stored = metadata[step.id].get("labkit")
        if not isinstance(stored, Mapping):
            continue
        is_bare_gap = step.gap is not None and step.gap == Gap(step.gap.text)
        loses_checks = is_bare_gap and set(stored.get("gap") or ()) - {"text"}
        if loses_checks or (stored.get("wait") and not step.waits):
            error = InvalidParameter(
                f"cannot use {name}.ipynb: the cell {step.id} has its checks or waits in its "
                "metadata, where labkit no longer reads them",
                hint=f"the chapter's author moves them to {name}.checks.py, as "
                f"{manual_page('chapters.md')} describes, and publishes again. Your answers and "
                "progress are kept",
            )
            omit_traceback(error)
            raise error


def changed_output_warning(lesson: Lesson, part: int) -> str:
    """Return a warning if a part's text and checks expect a command's former output, or ""."""
    texts = []
    for step in lesson.steps:
        if step.part == part:
            texts += [step.source, step.explanation, *(wait.until for wait in step.waits)]
    for sign, command, release in _CHANGES:
        if any(sign in text for text in texts) and is_published_before(release):
            return (
                f"This course was published before labkit {release}, which changed the output of "
                f"`{command}`. So the text may differ from what you see, and a wait or a check "
                "may fail through no fault of yours. Ask your instructor to upgrade labkit and "
                "publish again, and then open the course again."
            )
    return ""
