"""The pause of advice during a practice exam, in which finding the cause is the task."""

from __future__ import annotations

from labkit.base.files.stored_file import replace_file
from labkit.client.diagnosis.practice import exam_file


def pause_advice(until: int) -> None:
    """Pause advice in all kernels and terminals of this lab until a Unix time."""
    exam_file().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_file(exam_file(), str(until))


def resume_advice() -> None:
    """End the pause."""
    exam_file().unlink(missing_ok=True)
