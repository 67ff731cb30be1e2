"""What `down` and `reset` do in a terminal and in a notebook."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labkit.base.dockerapi.quantities import format_size
from labkit.base.lab.lab_state import LEARNERS_FILES
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.client.shutdown import remove_lab, take_down
from labkit.client.storage import find_parts, free_bytes, remove_parts
from labkit.records.grader_mode import is_grading
from labkit.records.labs.labs import all_labs

_MAX_NAMED = 8


def _labs(paths: LabPaths) -> list[LabPaths]:
    """Return a lab, after the one that `%lab separate` has created beside it, if any."""
    return [paths.separate, paths] if paths.separate.home.is_dir() else [paths]


def stop_labs(paths: LabPaths) -> str:
    """Stop all labs of the learner who has this one, and return the text that says so."""
    if is_grading():  # the student's lab started again for their next step, which this one cannot
        return "The grader's lab keeps running.\n"
    paths = paths.own
    # All at once, so that one that cannot be stopped leaves no other running.
    with ThreadPoolExecutor() as pool:
        labs = [*(lesson.paths for lesson in all_labs(paths)), *_labs(paths)]
        stops = {lab: pool.submit(take_down, lab) for lab in labs}
    stopped = [lab for lab, stop in stops.items() if stop.result()]
    if paths.separate in stopped:
        return "labkit is down, and so is the lab of %lab separate.\n"
    return "labkit is down.\n" if stopped else "labkit was not running.\n"


def describe_reset(paths: LabPaths) -> str:
    """Return the sentences that say what a reset erases and what it keeps."""
    homes = " and ".join(str(lab.home) for lab in reversed(_labs(paths.own)))
    if all_labs(paths):
        homes += " and in the labs of all lessons"
    return (
        f"A reset erases every container, image, volume, node and cluster in {homes}, "
        "with the volumes in the trash and the lab's settings, logins and logs. "
        "It keeps your notebooks, your progress in the course, the files in the trash "
        "and any other files of yours there."
    )


def reset_labs(paths: LabPaths) -> str:
    """Stop and delete all labs of a learner, and return the text that says so."""
    paths, lessons = paths.own, all_labs(paths)
    for lesson in lessons:
        take_down(lesson.paths, remove_data=True)
        remove_lab(lesson.paths)
    names = for_terminal(abbreviate([lesson.name for lesson in lessons], _MAX_NAMED))
    text = f"Removed the labs of the lessons: {names}.\n" if lessons else ""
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


def plan_reset(paths: LabPaths, names: list[str]) -> tuple[str, Callable[[], str]]:
    """Return the warning for a reset of these parts, or of everything, and what performs it."""
    if not names:
        return describe_reset(paths), lambda: reset_labs(paths)
    parts = find_parts(paths, names)

    def remove() -> str:
        remove_parts(paths, parts)
        free = format_size(free_bytes(paths), digits=3)
        return f"Reset {', '.join(part.name for part in parts)}. The disk now has {free} free.\n"

    losses = [f"A reset of {part.name} erases {part.loss}." for part in parts]
    return " ".join([*losses, "It keeps your notebooks and your progress in the course."]), remove


def _describe_others(directory: Path, mentioned: list[str]) -> str:
    names = sorted(path.name for path in directory.glob("*") if path.name not in mentioned)
    if not names:
        return ""
    listed = for_terminal(abbreviate(names, _MAX_NAMED))
    return f"Kept what labkit does not know as its own in {directory}: {listed}.\n"
