"""The start of a chapter's part: its lab, its guide and its banner."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.lessons.cells.execution import execute, extension_of, omit_traceback
from labkit.lessons.cells.lesson_entry import entry_of
from labkit.lessons.cells.rejection import NotRunError
from labkit.lessons.progress.store import steps_done
from labkit.lessons.tutor.banner import notice, part_banner, show
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.guide import Guide, guide_of, load_guide
from labkit.lessons.tutor.needs import single_id_warning
from labkit.lessons.tutor.next_images import prepare_next_images
from labkit.lessons.tutor.upgrade_advice import changed_output_warning


def enter_chapter(place: str, *, earlier: bool = False) -> None:
    """Return to the chapter of `place`. The directory also decides which course that is in."""
    from IPython import get_ipython

    if (shell := get_ipython()) is None:
        return
    number, guide = place.partition(".")[0], guide_of(shell)
    entry = guide.entry if guide and guide.lesson.number == number else entry_of(shell)
    try:
        # A notebook that an update kept would spoil the lab of the chapter that replaced it.
        entry.enter(f"chapter:{number}", own_lab=not earlier)
    except LabkitError as error:
        omit_traceback(error)
        raise


def start_part(place: str, *, tells: bool) -> None:
    """Start the part `place`, such as "01.2", in this kernel."""
    from IPython import get_ipython

    number, _, part_number = place.partition(".")
    lesson = load_lesson(number)
    part = next(
        (candidate for candidate in lesson.parts if str(candidate.number) == part_number), None
    )
    if part is None:
        available = ", ".join(f"{number}.{candidate.number}" for candidate in lesson.parts)
        raise InvalidParameter(f"there is no part {place!r}", hint=f"parts: {available or 'none'}")
    shell = get_ipython()
    if shell is None:
        raise InvalidParameter("a part begins in a notebook", hint="labkit lab opens the course")
    try:
        guide = load_guide(shell, lesson, tells=tells)
        guide.state.load()
        is_begun = guide.state.is_begun(part.number)
        restored = guide.restore(part.number)
        if tells and not is_begun:  # the learner's cell has only the line that starts the part
            execute(shell, part.preamble, shell.user_ns)
        need = guide.state.missing_need(part.needs)
        warning = (
            "" if need else single_id_warning(extension_of(shell).session, guide.state.selection)
        )
    except LabkitError as error:
        omit_traceback(error)
        raise
    except KeyboardInterrupt:
        raise NotRunError("it was interrupted. Run it again before you continue") from None
    show(part_banner(lesson, part, steps_done(number), restored=bool(restored)))
    guide.docked_view.follow(part.number)
    if tells:
        prepare_next_images(guide.state, part.number)
    if changed_output := changed_output_warning(lesson, part.number):
        show(notice(changed_output))
    if warning:
        show(notice(f"This lab has {warning}."))
    if need:
        show(notice(f"Skipped: this part needs {need}."))
    elif is_begun and not _is_at_start(guide, part.number):
        show(notice(_where_to_continue(guide)))


def _is_at_start(guide: Guide, part: int) -> bool:
    journal = guide.state.journal
    steps = [step.id for step in guide.lesson.steps if step.part == part]
    return journal.part == part and not journal.last_step and journal.attempted.isdisjoint(steps)


def _where_to_continue(guide: Guide) -> str:
    journal = guide.state.journal
    place = f"in part {journal.part}"
    for step in guide.lesson.steps:
        if step.id == journal.last_step and step.part == journal.part:
            place += f", at {step.title}"
    return (
        f"The lab is as you left it {place}. Continue there, or start this part again: run its "
        "cells from here, or `%lab again`. The present lab then goes to the trash."
    )
