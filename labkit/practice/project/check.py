"""A learner's check of a milestone: first the files alone, then a copy in the grader's sandbox."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter, NotFound, SystemFailure
from labkit.base.files.trees import check_depth, copy_tree
from labkit.client.selection import Selection
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.grading.submissions.uploads import PROJECT_LIMITS
from labkit.practice.project.findings import Findings, judge
from labkit.practice.project.milestones import Milestone

_NOT_COPIED = {".git", ".venv", "venv", ".ipynb_checkpoints"}
_Notify = Callable[[str], None]


def check_project(
    learner: Selection, milestone: Milestone, directory: Path, notify: _Notify
) -> Findings:
    """Judge the project in `directory`, and pass each entry of the report to `notify` at once.

    Raises LabkitError if the project cannot be read.
    """
    if not directory.is_dir():
        raise NotFound(f"there is no project in {directory}", hint="labkit project start")
    findings = check_files(milestone, directory)
    if findings.unmet or findings.exemption:
        return findings
    return check_behaviour(learner, milestone, directory, notify)


def check_files(milestone: Milestone, directory: Path) -> Findings:
    """Return the requirements that the files alone refute. Nothing is built or started."""
    findings = Findings()
    for _ in judge(milestone, directory.resolve(), findings, has_lab=False):
        pass
    findings.rows = [row for row in findings.rows if row["outcome"] == "unmet"]
    return findings


def check_behaviour(
    learner: Selection, milestone: Milestone, directory: Path, notify: _Notify
) -> Findings:
    """Judge every requirement, as a grader does."""
    if sys.platform != "linux":
        return Findings(undecided="a disposable lab needs Linux; use labkit's container image")
    from labkit.practice.project.sandbox import judge_copy  # it needs the C core

    with closing(WorkFolder()) as work:
        folder = work.path / "milestone"
        _copy_project(directory, folder / "project", notify)
        return judge_copy(learner, milestone, folder, notify)


def _copy_project(source: Path, target: Path, notify: _Notify) -> None:
    size, not_copied = 0, _NOT_COPIED
    with suppress(OSError):
        if b"node_modules" in (source / ".dockerignore").read_bytes():
            not_copied = {*_NOT_COPIED, "node_modules"}

    def left_out(parent: str, names: list[str]) -> set[str]:
        nonlocal size
        check_depth(os.path.relpath(parent, source), source)
        skipped = set(not_copied)
        for name in set(names) - not_copied:
            path = Path(parent, name)
            if path.is_symlink():
                continue
            if os.access(path, os.R_OK) and (path.is_file() or path.is_dir()):
                size += max(path.stat().st_size, 4096)
            else:
                notify(f"The check cannot read {path}, and runs without it.")
                skipped.add(name)
        if size > PROJECT_LIMITS.size:
            raise InvalidParameter(
                f"cannot check {source}: it holds more than {PROJECT_LIMITS.size >> 20} MiB",
                hint="move what the build does not need out of it",
            )
        return skipped

    if target.is_relative_to(source.resolve()):
        raise InvalidParameter(f"{source} is no project", hint="name the project's own directory")
    try:
        for link in copy_tree(source, target, left_out):
            notify(f"{source / link} is a link out of the project, so the check runs without it.")
    except OSError as error:
        raise SystemFailure(
            f"cannot copy {source} for the check: {str(error)[-300:]}",
            hint="check its permissions, and the free space in TMPDIR",
        ) from error
