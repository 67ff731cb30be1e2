"""The generated first page of a course copy, with a welcome, the routes and the progress."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from pathlib import Path
from urllib.parse import quote

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.lessons.outline.index import ChapterInfo, exercise_minutes, exercise_title, lesson_of
from labkit.lessons.outline.lesson import Lesson
from labkit.lessons.outline.navigation import LAST_PAGE, Navigation, part_address
from labkit.lessons.outline.project import MilestoneStep
from labkit.lessons.progress.projects import milestones_done, milestones_exempt
from labkit.lessons.progress.review import cards, topic_results
from labkit.lessons.progress.store import (
    chosen_route,
    finished,
    last_part,
    progress_snapshot,
    steps_done,
)
from labkit.records.course.course_config import PROJECT, Route, Section, load_course, number_of
from labkit.records.course.course_directory import SOURCE, builtin_course
from labkit.records.course.links import GLOSSARY
from labkit.records.course.markdown import escape_markdown
from labkit.records.course.published_list import LIST_FILE, read_list
from labkit.records.course.schedule import week_dates

_LAST_LINK = f"[Leaving the lab]({LAST_PAGE})"
_DAY_MINUTES = 8 * 60
_PICTURE = "notebooks/diagrams/start.svg"
_ABOUT_PICTURE = "You type a command, real containers run, and labkit draws and checks them."
_EXPLORE = (
    "**[Take the tour](tour.ipynb)** of containers, a swarm and Kubernetes, in a minute. "
    "Then try anything in the [playground](playground.ipynb), with the "
    f"[cheat sheet](cheat-sheet.md) and the [glossary]({GLOSSARY})."
)
_DOCKER_TEST = "25-containerizing"
_KNOWS_DOCKER = (
    "**Do you know Docker already?** Test that with "
    f"[exercise 25](exercises/{_DOCKER_TEST}/{_DOCKER_TEST}.ipynb), which asks for a "
    "Dockerfile, a Compose file and a repair. In a cell, type `%docker` for `docker`. If **Check** "
    "gives you all points, choose the route *Docker and Kubernetes*, and begin with "
    "[chapter 15](notebooks/15-pods.ipynb). If not, begin that route with "
    "[chapter 05](notebooks/05-building-images.ipynb)."
)
_TEACH = (
    "In a terminal, `labkit grade --sample` grades a sample class, and opens it in a browser. "
    "`labkit course new DIRECTORY` begins a course of your own. Add `--workshop` to get the "
    "afternoon workshop, with slides and a timetable."
)


@dataclass(frozen=True, slots=True)
class ContentsLine:
    """One line of the contents: a chapter, or a part of one."""

    chapter: ChapterInfo
    title: str
    minutes: int
    done: bool
    next: bool
    part: int = 0
    is_optional: bool = False


def entries(course: Path) -> list[ContentsLine]:
    """Return all chapters and their parts. The next one on the learner's route is marked."""
    navigation = Navigation(load_course(course), chosen_route())
    contents = _contents(navigation)
    upcoming = _upcoming(navigation, _on_route(contents, navigation.route))
    return [replace(entry, next=entry is upcoming) for entry in contents]


def upcoming_milestone(
    navigation: Navigation, contents: list[ContentsLine]
) -> MilestoneStep | None:
    """Return the milestone that comes before the learner's next part, if one does.

    A milestone follows its finished chapter. One that the learner has passed over waits until the
    route has no open part.
    """
    done = milestones_done() | milestones_exempt()
    steps = [step for step in navigation.milestones if step.number not in done]
    route = _on_route(contents, navigation.route)
    unfinished = {entry.chapter.number for entry in route if not (entry.done or entry.is_optional)}
    finished_parts = [entry.chapter.number for entry in route if entry.done]
    current = last_part()[:2] or "".join(finished_parts[-1:])
    for step in steps:
        if step.chapter == current and current not in unfinished:
            return step
    return steps[0] if steps and not unfinished else None


def _contents(navigation: Navigation) -> list[ContentsLine]:
    contents: list[ContentsLine] = []
    with progress_snapshot():
        for chapter in navigation.chapters.values():
            contents += _chapter_entries(chapter)
    return contents


def _on_route(contents: list[ContentsLine], route: Route) -> list[ContentsLine]:
    taken = _of_chapters(contents, route.chapters)
    return [entry for entry in taken if not route.skips(entry.chapter.number, entry.part)]


def _of_chapters(contents: list[ContentsLine], numbers: Sequence[str]) -> list[ContentsLine]:
    return [entry for number in numbers for entry in contents if entry.chapter.number == number]


def _upcoming(navigation: Navigation, route: list[ContentsLine]) -> ContentsLine | None:
    """Return the next unfinished entry, counting from the last visited or furthest finished one.

    After a chapter that was taken early, the learner returns to where they left the route.
    """
    done = [index for index, entry in enumerate(route) if entry.done]
    start = max(done, default=0)
    names, visited = [f"{entry.chapter.number}.{entry.part}" for entry in route], last_part()
    if visited in names:
        start = names.index(visited)
    for position in [start, *(index for index in reversed(done) if index < start)]:
        entry = _first_open(route, position)
        if (
            not entry
            or entry.chapter == route[start].chapter
            or _is_reached(navigation, route, entry, route[start].chapter.number)
        ):
            return entry
    return _first_open(route, start)


def _first_open(route: list[ContentsLine], start: int) -> ContentsLine | None:
    ahead = route[start:] + route
    return next((entry for entry in ahead if not entry.done and not entry.is_optional), None)


def _is_reached(
    navigation: Navigation, route: list[ContentsLine], entry: ContentsLine, current: str
) -> bool:
    """Return whether the learner has begun the last prerequisite of an entry's chapter.

    The `current` chapter may have been taken early, so the one before it counts if that is
    required too: 26 needs 23 and 25, and 25 alone does not lead there.
    """
    required = navigation.prerequisites(entry.chapter.number)
    before = dict(pairwise(reversed(dict.fromkeys(part.chapter.number for part in route))))
    if before.get(current) in required:
        required = [number for number in required if number != current]
    parts = [part for part in route if part.chapter.number in required]
    return not parts or any(part.done for part in parts if part.chapter == parts[-1].chapter)


def _chapter_entries(chapter: ChapterInfo) -> Iterator[ContentsLine]:
    lesson = lesson_of(chapter)
    done = steps_done(chapter.number)
    if not lesson.parts:
        yield ContentsLine(chapter, _plain_title(chapter), 45, _is_mostly_done(lesson, done), False)
    for part in lesson.parts:
        is_done, is_optional = finished(lesson, part, done), part not in lesson.required_parts
        yield ContentsLine(
            chapter, part.title, part.minutes, is_done, False, part.number, is_optional
        )


def _is_mostly_done(lesson: Lesson, done: list[str]) -> bool:
    steps = {step.id for step in lesson.steps}
    return len(steps & set(done)) >= 0.8 * len(steps) > 0


def _plain_title(chapter: ChapterInfo) -> str:
    return chapter.title.partition(" · ")[2] or chapter.title


def start_page(course: Path, copy: Path | None = None, notice: str = "") -> str:
    """Return the map of the course as Markdown, for the learner's copy in `copy`.

    A `notice` about the machine comes first if it has a title of its own, and otherwise last.
    """
    config = load_course(course)
    navigation = Navigation(config, chosen_route())
    contents = _contents(navigation)
    lines = [f"# {escape_markdown(config.title)}", "", *_upgrade_lines(course)]
    if course / _PICTURE in config.files:
        lines += [f"![{_ABOUT_PICTURE}]({_PICTURE})", ""]
    if config.page:
        lines += [read_text(config.page).strip(), ""]
    lines += ["### Learn", "", *_continue_lines(navigation, contents)]
    lines += _route_choice(navigation, contents)
    is_builtin = course == builtin_course()  # any other course has its instructor already
    if is_builtin and _DOCKER_TEST in config.exercises:  # a clone's own lesson 25 can replace it
        lines += [_KNOWS_DOCKER, ""]
    lines += ["### Explore", "", _EXPLORE, ""]
    if is_builtin:
        lines += ["### Teach", "", _TEACH, ""]
    if course.name == SOURCE:  # nbgitpuller fetches a course without this warning
        lines += ["This course is code: its cells and checks run with your permissions.", ""]
    # JupyterLab's course panel shows the rest, but other editors have only this page.
    has_handouts = any(section.files for section in config.sections)  # the panel omits handouts
    lines += [
        "<details open>" if has_handouts or not config.chapters else "<details>",
        "<summary>All chapters, and your progress</summary>",
    ]
    lines += _routes_section(navigation, contents)
    if course / PROJECT in config.files:
        project = f"**[Your project]({PROJECT})** is one application of your own, which grows"
        lines += ["", f"{project} with the course. Milestones done: {len(milestones_done())}"]
    for section in config.sections:
        lines += _section(navigation, section, contents)
    lines += [*_practice_section(course), "", "</details>"]
    lines += _versions_section(copy) if copy else []
    page = "\n".join(lines) + "\n"
    if notice.startswith("# "):
        return f"{notice}\n---\n\n{page}"
    return f"{page}\n{notice}" if notice else page


def _upgrade_lines(course: Path) -> list[str]:
    """Warn if the course needs a newer labkit. nbgitpuller fetches one without that check."""
    try:
        if course.name == SOURCE and (course / LIST_FILE).exists():
            read_list(course / LIST_FILE)
    except InvalidParameter as error:
        return [f"**Warning:** {error.message}; {error.hint}.", ""]
    return []


def _continue_lines(navigation: Navigation, contents: list[ContentsLine]) -> list[str]:
    """Return where to go on: one line, or one for each route while they differ."""
    if not navigation.chapters:
        return ["This course has no chapter yet. Its exercises are listed below.", ""]
    if step := upcoming_milestone(navigation, contents):
        link = f"[Your project]({step.path})"
        return [f"**Continue here:** {link}, milestone {step.number}: {step.title}.", ""]
    verb = "Continue" if last_part() or any(entry.done for entry in contents) else "Start"
    upcoming = {
        route.title: _upcoming(navigation, _on_route(contents, route))
        for route in navigation.routes
    }
    if len(set(upcoming.values())) == 1:
        upcoming = {"": upcoming.popitem()[1]}
    lines = []
    for title, entry in upcoming.items():
        if entry:
            part = escape_markdown(f"{entry.title} ({title})" if title else entry.title)
            lines += [f"**{verb} here:** {_link(entry.chapter, entry.part)}, {part}.", ""]
    if not lines and navigation.ends_with_choice:
        return ["You have finished your route. **Choose what comes next:**", ""]
    if not lines and navigation.route.is_excerpt:
        return ["You have finished every part of your route.", ""]
    if not lines and navigation.has_last_page:
        return [f"You have finished every chapter of your route. **Last step:** {_LAST_LINK}.", ""]
    return lines or ["You have finished every chapter so far. Drills keep it fresh.", ""]


def _required_minutes(contents: list[ContentsLine]) -> int:
    return sum(entry.minutes for entry in contents if not entry.is_optional)


def route_minutes(navigation: Navigation, contents: list[ContentsLine], route: Route) -> int:
    """Return the estimated time for a route's required parts, milestones and exercises."""
    minutes = _required_minutes(_on_route(contents, route))
    minutes += sum(step.minutes for step in navigation.milestones_on(route))
    return minutes + sum(map(exercise_minutes, _exercises_on(navigation, route)))


def rounded_hours(minutes: int) -> float:
    """Return whole hours, or half hours for what fits into a day's work."""
    return round(minutes / 30) / 2 if minutes < _DAY_MINUTES else round(minutes / 60)


def _format_minutes(minutes: int) -> str:
    return f"{rounded_hours(minutes):g} hours" if minutes >= 90 else f"{minutes} minutes"


def _duration(
    contents: list[ContentsLine], exercises: Sequence[Path], milestones: Sequence[MilestoneStep]
) -> str:
    practice = sum(map(exercise_minutes, exercises))
    project = sum(step.minutes for step in milestones)
    total = f"about {_format_minutes(_required_minutes(contents) + practice + project)}"
    shares = []
    if practice:
        shares.append(f"{_format_minutes(practice)} of exercises")
    if project:
        shares.append(f"{_format_minutes(project)} for your project")
    return f"{total}, including {' and '.join(shares)}" if shares else total


def _exercises_on(navigation: Navigation, route: Route) -> list[Path]:
    exercises = []
    for chapter in navigation.chapters.values():
        if route.has_exercises and chapter.number in route.chapters:
            exercises += navigation.exercises_after(chapter)
    return exercises


def _route_choice(navigation: Navigation, contents: list[ContentsLine]) -> list[str]:
    """Return a table of the routes. The course panel's extension follows its links."""
    routes = navigation.course.routes
    if len(routes) < 2:
        return []
    lines = ["| Route | Time | What you learn | |", "|:--|--:|:--|:--|"]
    for name, route in routes.items():
        minutes = route_minutes(navigation, contents, route)
        time = _format_minutes(minutes).replace(" ", "&nbsp;")
        choice = "✓&nbsp;Yours" if route is navigation.route else f"[Choose](#route={quote(name)})"
        lines.append(f"| **{escape_markdown(route.title)}** | {time} | {route.about} | {choice} |")
    return [*lines, "", "You can change at any time: what you finish counts on every route.", ""]


def _routes_section(navigation: Navigation, contents: list[ContentsLine]) -> list[str]:
    routes, lines = navigation.course.routes, [""]
    for route in routes.values():
        taken, exercises = _on_route(contents, route), _exercises_on(navigation, route)
        links = " · ".join(
            f"[{place}](notebooks/{navigation.chapters[place[:2]].notebook.name})"
            for place in route.places(navigation.chapters)
        )
        if taken == contents:
            links = "all chapters, in order"
        if navigation.has_last_page and not route.is_excerpt:
            links += f", then {_LAST_LINK}"
        title = escape_markdown(route.title)
        if route.about and len(routes) == 1:  # otherwise the table of routes says it
            title += f": {route.about}"
        chosen = " (yours)" if navigation.routes == [route] else ""
        duration = _duration(taken, exercises, navigation.milestones_on(route))
        lines.append(f"- **{title}**{chosen}, {duration}: {links}")
    if any(entry.is_optional for entry in contents):
        lines += ["", "The times are estimates, and leave out what is marked as optional."]
    if len(routes) > 1:
        commands = " or ".join(f"`labkit course route {name}`" for name in routes)
        lines += ["", f"Choose your route in the course panel, or in a terminal: {commands}."]
    return lines if routes else []


def _section(navigation: Navigation, section: Section, contents: list[ContentsLine]) -> list[str]:
    course = navigation.course
    if navigation.route.is_excerpt and not navigation.ends_with_choice:
        contents = _on_route(contents, navigation.route)
    dates = week_dates(course, section)
    date = f" ({dates.release_text})" if dates.release else ""
    lines = ["", f"## {escape_markdown(section.title)}{date}", ""]
    if dates.due:
        lines += [f"**Due {dates.due_text}.**", ""]
    taken = _of_chapters(contents, [number_of(path) for path in section.chapters])
    if taken:
        numbers = {entry.chapter.number for entry in taken}
        milestones = [step for step in navigation.milestones if step.chapter in numbers]
        duration = _duration(taken, section.exercises, milestones)
        lines += [f"{duration.capitalize()}. {section.about}".strip(), ""]
        lines += ["| Chapter | Parts | Minutes | Practice |", "|:--|:--|--:|:--|"]
        for _, parts in groupby(taken, lambda entry: entry.chapter):
            lines.append(_row(list(parts), section, milestones))
    elif section.about or not (section.exercises or section.files):
        lines.append(section.about or "Not released yet.")
    for exercise in section.exercises:
        if all(entry.chapter.exercise != exercise for entry in taken):
            name = exercise.name
            link = f"[{exercise_title(exercise)}](exercises/{name}/{name}.ipynb)"
            lines += ["", f"Exercise: {link}, {exercise_minutes(exercise)} min"]
    for path in section.files:
        lines += ["", f"File: {_file_link(path, course.root)}"]
    return lines


def _practice_section(course: Path) -> list[str]:
    lines = [
        *("", "## Practice", ""),
        (
            "In the course panel, **New drill** breaks an application for you to repair, and "
            "**Review** repeats what you got wrong. In a terminal, these are `labkit drill` and "
            "`labkit review`. **Practice exam**, or `labkit exam start`, begins a timed exam."
        ),
    ]
    if by_topic := topic_results(cards(course)):
        lines += ["", "| Topic | Strength | Predictions and drills |"]
        lines += ["|:--|:--|:--|"]
    for topic, (strength, result) in by_topic.items():
        bar = ("●" * round(5 * strength)).ljust(5, "○")
        lines.append(f"| {topic.title()} | {bar} | {result} |")
    return lines


def _versions_section(copy: Path) -> list[str]:
    """Return links to the notebooks that an update kept beside another version."""
    patterns = {
        "notebooks/*.earlier*.ipynb": "your work in an earlier version of the chapter",
        "exercises/*/*.new.ipynb": "the new version of an exercise that you had started",
        "*.earlier*.md": "the page before the update; delete it unless you wrote notes in it",
    }
    links = [
        f"- {_file_link(path, copy)}: {description}"
        for pattern, description in patterns.items()
        for path in sorted(copy.glob(pattern))
    ]
    return ["", "## Kept by an update", "", *links] if links else []


def _file_link(path: Path, root: Path) -> str:
    return f"[{escape_markdown(path.name)}]({quote(path.relative_to(root).as_posix())})"


def _link(chapter: ChapterInfo, part: int = 0) -> str:
    return f"[{chapter.title}](notebooks/{part_address(chapter, part)})"


def _row(parts: list[ContentsLine], section: Section, milestones: list[MilestoneStep]) -> str:
    chapter = parts[0].chapter
    name = chapter.notebook.stem
    practice = []
    if chapter.exercise and chapter.exercise in section.exercises:
        minutes = exercise_minutes(chapter.exercise)
        practice.append(f"[Exercise](exercises/{name}/{name}.ipynb), {minutes} min")
    for step in milestones:
        if step.chapter == chapter.number:
            mark = "✓" if step.number in milestones_done() else "○"
            practice.append(f"{mark} [Milestone {step.number}]({step.path}), {step.minutes} min")
    titles = "<br>".join(
        f"{'✓' if part.done else '○'} {escape_markdown(part.title)}" for part in parts
    )
    return f"| {_link(chapter)} | {titles} | {_required_minutes(parts)} | {'<br>'.join(practice)} |"
