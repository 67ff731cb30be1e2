"""Lesson banners: the current part, a remark, and the revealed answer."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from html import escape
from typing import Any

from labkit.lessons.outline.lesson import Lesson, Part, Step
from labkit.lessons.outline.navigation import Navigation, part_link
from labkit.lessons.progress.store import chosen_route, finished, part_progress, steps_done
from labkit.lessons.tutor.cards import note_card
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.views.common.style import OKABE_ITO, as_code, with_style


class Note:
    """A message with a plain-text and an HTML form."""

    def __init__(self, text: str, html: str) -> None:
        self.text = text
        self._html = html

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return self._html


def show(displayable: object, metadata: dict[str, Any] | None = None) -> None:
    """Display a note, a card or a question below the running cell."""
    from IPython.display import display

    display(displayable, metadata=metadata)


def notice(text: str, *more: str) -> Note:
    """Return a note with one or more remarks. Unlike a card, it does not judge an answer."""
    remarks = (text, *more)
    html = "".join(f'<div class="lk-spoken">{as_code(remark)}</div>' for remark in remarks)
    return Note("\n".join(f"→ {remark}" for remark in remarks), note_card(html))


def unwrapped(text: str) -> Note:
    """Return a command's output whose columns stay aligned in a narrow notebook."""
    attributes = 'class="lk-scroll lk-said" style="white-space:pre" tabindex="0"'
    return Note(text, with_style(f"<div {attributes}>{escape(text)}</div>"))


def folded(text: str, summary: str) -> Note:
    """Return a command's long output. In a browser it stays folded until it is opened."""
    return Note(text, _folded_note(summary, f"<pre>{escape(text)}</pre>"))


def answer_note(answer: str, *, title: str = "Show a solution") -> Note:
    """Return a note that offers code to copy. In a browser it stays folded until it is opened."""
    code = f'<pre class="lk-paste">{escape(answer)}</pre>'
    return Note(f"→ {title}:\n{answer}", _folded_note(title, code))


def reset_note(text: str, commands: Sequence[str]) -> Note:
    """Return a remark on what labkit has changed. In a browser it unfolds to the commands."""
    if not commands:
        return notice(text)
    listing = "\n".join(commands)
    return Note(f"→ {text}", _folded_note(text, f"<pre>{escape(listing)}</pre>"))


def _folded_note(summary: str, html: str) -> str:
    return note_card(f"<details><summary>{as_code(summary)}</summary>{html}</details>")


def _listed_parts(lesson: Lesson, part: Part) -> list[Part]:
    """Return the parts that the course panel lists with `part`: on the route, only the route's."""
    route = load_course(course_files()).routes.get(chosen_route())
    if route is None or route.skips(lesson.number, part.number):
        return list(lesson.parts)
    return [other for other in lesson.parts if not route.skips(lesson.number, other.number)]


def _place(part: Part, listed: list[Part]) -> str:
    """Return "Part 1 of 2", or only "Part 4" if the route skips parts, so that 4 is no count."""
    total = f" of {len(listed)}" if listed[-1].number == len(listed) else ""
    return f"Part {part.number}{total}"


def part_banner(lesson: Lesson, part: Part, done: Iterable[str], *, restored: bool) -> Note:
    """Return the banner of a part: its title, its duration and the chapter's progress."""
    done = list(done)
    listed = _listed_parts(lesson, part)
    phrases = [f"{_place(part, listed)}: {part.title}"]
    phrases.append(f"about {part.minutes} minutes")
    if restored:
        phrases.append("the state from earlier parts was restored")
    bars = []
    for lesson_part in listed:
        share = (
            1.0 if finished(lesson, lesson_part, done) else part_progress(lesson, lesson_part, done)
        )
        rest = f"{OKABE_ITO['blue']}66" if lesson_part is part else "#80889033"
        label = f"part {lesson_part.number}, {lesson_part.title}: {round(share * 100)} % done"
        bars.append(
            f'<span role="img" aria-label="{escape(label)}" title="{escape(label)}" '
            f'style="flex:{lesson_part.minutes};height:4px;border-radius:2px;background:'
            f"linear-gradient(90deg,{OKABE_ITO['green']} {share:.0%},{rest} {share:.0%})"
            '"></span>'
        )
    head = f"<b>{escape(phrases[0])}</b> · {escape(' · '.join(phrases[1:]))}"
    html = (
        f'<div class="lk" data-part-cell="{escape(part.id)}" '
        f'style="max-width:46em;padding:.3em 0">{head}'
        f'<div style="display:flex;gap:4px;margin-top:6px">{"".join(bars)}</div></div>'
    )
    return Note(" · ".join(phrases), with_style(html))


def finish_text(lesson: Lesson, number: int) -> str:
    """Return Markdown that marks the end of a part or of the chapter, and says what is next."""
    done = steps_done(lesson.number)
    navigation = Navigation(load_course(course_files()), chosen_route())
    unfinished = [part for part in lesson.parts if not finished(lesson, part, done)]
    remaining = [part for part in unfinished if part in navigation.required_parts(lesson)]
    current = next(part for part in lesson.parts if part.number == number)
    place = _place(current, _listed_parts(lesson, current))
    is_at_end = _has_run_to_end(lesson, number, done)
    has_open_part_above = any(part.number < number for part in remaining)
    if navigation.has_signpost(lesson, current) and not has_open_part_above:
        return f"**✓ {place} is finished.**" + (
            "" if is_at_end else " Run its remaining cells below."
        )
    optional = [part for part in unfinished if part not in remaining and part.number > number]
    if remaining:
        part = next((part for part in remaining if part.number > number), remaining[0])
        # If cells remain below the task, say so: the link would skip them, and the next part would
        # then run them unseen.
        lead = "Next" if is_at_end else "Run its remaining cells below. Then"
        text = f"**✓ {place} is finished.** {lead}: {_link(part)}."
        if task := open_task(lesson, part, done):
            text = f"**✓ {place} is finished.** Still open: [{task.title}](#cell-id={task.id})."
        if optional and optional[0].number < part.number:
            text += f" That skips {_link(optional[0])}."
        return text
    chapter = navigation.chapters.get(lesson.number)
    if unfinished and lesson.number in navigation.route.parts:
        lines = [f"### ✓ You have finished your route's parts of chapter {lesson.number}", ""]
    else:
        lines = [f"### ✓ You have finished chapter {lesson.number}", ""]
        lines += [f"- Go deeper with {_link(part)}" for part in optional]
    lines += navigation.next_steps(chapter) if chapter else []
    return "\n".join(lines)


def open_task(lesson: Lesson, part: Part, done: Iterable[str]) -> Step | None:
    """Return the first task of a part that the learner has reached, or passed, and not solved."""
    steps, finished_ids = [step for step in lesson.steps if step.part == part.number], set(done)
    for index, step in enumerate(steps):
        is_reached = any(other.id in finished_ids for other in steps[max(0, index - 1) :])
        if step.task and step.id not in finished_ids and is_reached:
            return step
    return None


def _has_run_to_end(lesson: Lesson, part: int, done: list[str]) -> bool:
    return [step for step in lesson.steps if step.part == part][-1].id in done


def _link(part: Part) -> str:
    return f"{part_link(part)}, about {part.minutes} minutes"
