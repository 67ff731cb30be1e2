"""What `down` and `reset` do in a terminal and in a notebook."""

from __future__ import annotations

from pathlib import Path

from labkit.base.lab_state import LEARNERS_FILES
from labkit.base.lesson_labs import all_labs
from labkit.base.listing import abbreviate
from labkit.base.paths import LabPaths
from labkit.base.sanitize import for_terminal
from labkit.client.shutdown import remove_lab, take_down

__all__ = ["describe_reset", "reset_labs", "stop_labs"]

_MAX_NAMED = 8


def _labs(paths: LabPaths) -> list[LabPaths]:
    """Return a lab, after the one that `%lab separate` has created beside it, if any."""
    own = paths.own
    lessons = [lab.paths for lab in all_labs(own)]
    return [*lessons, own.separate, own] if own.separate.home.is_dir() else [*lessons, own]


def stop_labs(paths: LabPaths) -> str:
    """Stop a lab and its separate lab, and return the text that says so."""
    stopped = [lab for lab in _labs(paths) if take_down(lab)]
    if paths.separate in stopped:
        return "labkit is down, and so is the lab of %lab separate.\n"
    return "labkit is down.\n" if stopped else "labkit was not running.\n"


def describe_reset(paths: LabPaths) -> str:
    """Return the sentences that say what a reset erases and what it keeps."""
    homes = " and ".join(str(lab.home) for lab in reversed(_labs(paths)))
    return (
        f"A reset erases every container, image, volume, node and cluster in {homes}, "
        "with the volumes in the trash and the lab's settings, logins and logs. "
        "It keeps your notebooks, your progress in the course, the files in the trash "
        "and any other files of yours there."
    )


def reset_labs(paths: LabPaths) -> str:
    """Stop and delete a lab and its separate lab, and return the text that says so."""
    text = ""
    for lab in _labs(paths):
        take_down(lab, remove_data=True)
        if lab != paths and (lab.home / "answers").is_symlink():  # %lab separate shares progress
            (lab.home / "answers").unlink()
        remove_lab(lab)
        text += f"Removed the containers, images, volumes, nodes and clusters in {lab.home}.\n"
        kept = [name for name in LEARNERS_FILES if (lab.home / name).exists()]
        if kept:
            text += f"Kept your progress and files there: {', '.join(kept)}.\n"
        text += _describe_others(lab.home, kept)
        if lab.run != lab.home:
            text += _describe_others(lab.run, [])
    return text


def _describe_others(directory: Path, mentioned: list[str]) -> str:
    names = sorted(path.name for path in directory.glob("*") if path.name not in mentioned)
    if not names:
        return ""
    listed = for_terminal(abbreviate(names, _MAX_NAMED))
    return f"Kept what labkit does not know as its own in {directory}: {listed}.\n"
