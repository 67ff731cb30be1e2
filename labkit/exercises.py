"""What labkit's own exercises import, and those that it generates from drills and milestones."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labkit.cluster.raft.commit import maybe_commit
    from labkit.practice.drills.assignment import judge_assignment
    from labkit.practice.exam.assignment import build_task, collect_files, judge_task
    from labkit.practice.project.assignment import examine, judge_milestone, milestone_images
    from labkit.practice.raft.check import expect_raft
    from labkit.practice.scheduler.stages import expect_stage
    from labkit.records.course.exercise_source import students_notebook

__all__ = [
    "build_task",
    "collect_files",
    "examine",
    "expect_raft",
    "expect_stage",
    "judge_assignment",
    "judge_milestone",
    "judge_task",
    "maybe_commit",
    "milestone_images",
    "students_notebook",
]

_MODULES = {
    "build_task": "labkit.practice.exam.assignment",
    "collect_files": "labkit.practice.exam.assignment",
    "examine": "labkit.practice.project.assignment",
    "expect_raft": "labkit.practice.raft.check",
    "expect_stage": "labkit.practice.scheduler.stages",
    "judge_assignment": "labkit.practice.drills.assignment",
    "judge_milestone": "labkit.practice.project.assignment",
    "judge_task": "labkit.practice.exam.assignment",
    "maybe_commit": "labkit.cluster.raft.commit",
    "milestone_images": "labkit.practice.project.assignment",
    "students_notebook": "labkit.records.course.exercise_source",
}

if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        """Import a name on first use, because an exercise needs only one or two of them."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name]), name)
