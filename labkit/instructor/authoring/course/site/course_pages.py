"""The pages of a course: its chapters, its default route, its exercises and its other files."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Container, Sequence
from dataclasses import replace
from html import escape
from itertools import pairwise
from pathlib import Path
from urllib.parse import quote

from labkit.base.files.text_files import read_text
from labkit.instructor.authoring.course.site.chapter import RUN_IT, Cell, ChapterText, code_block
from labkit.instructor.authoring.course.site.figures import OpeningScene
from labkit.instructor.authoring.course.site.pages import Menu, Pages
from labkit.instructor.authoring.course.site.run import Run, kept_run
from labkit.lessons.outline.index import ChapterInfo, exercise_title, lesson_of
from labkit.lessons.outline.lesson import Lesson, read_chapter_marks
from labkit.lessons.outline.navigation import Navigation
from labkit.records.course.course_config import Course, Section
from labkit.records.course.exercise_source import exercise_file, read_for_students
from labkit.records.course.links import AGENTS, links_in, supporting_files
from labkit.records.course.markdown import escape_markdown
from labkit.records.course.markup import is_on_route, source_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.pictures import source_with_pictures
from labkit.records.course.schedule import week_dates

_RECORDED = (
    "**This page is a recording** of a real run, on {date}. You can answer its questions, and step "
    "through its views. Where the text asks you to run or change something, the page shows what "
    "happened then. To do it yourself, [run it for real](#{anchor})."
)
_NOT_RUN = (
    "**This chapter was not run for this site**, so it has no outputs and no views. "
    "To see them, [run it for real](#{anchor})."
)
_EXERCISE = (
    "**This page has only the exercise's text.** To solve it and have it checked, "
    "[run it for real](#{anchor})."
)
_NOT_SEARCHED = "---\nsearch: {exclude: true}\n---"
_BEFORE_SECTION = re.compile(r"^(?=## )", re.MULTILINE)


class CoursePages:
    """The writer of a published course's pages, which therefore have nothing private.

    `setup` is Markdown that says how to open the course. `{root}` in it leads to the site's root.
    """

    def __init__(self, pages: Pages, course: Course, runs: Path, setup: str) -> None:
        self._pages, self._course, self._runs, self._setup = pages, course, runs, setup
        whole = {name: route for name, route in course.routes.items() if not route.is_excerpt}
        self._navigation = Navigation(replace(course, routes=whole))
        self._chapters = self._navigation.chapters
        # A route of parts gets pages of its own, because a reader should not have to skip.
        routes = [route for route in course.routes.values() if route.is_default and route.parts]
        self._route = routes[0] if routes else None
        self._on_route = list(self._route.chapters) if self._route else []
        self._samples: list[tuple[OpeningScene, ChapterInfo]] = []

    def add(self) -> Menu:
        """Add all pages, and return their menu."""
        for name, path in supporting_files(self._course).items():
            if name.endswith(".md") and name != AGENTS:
                self._pages.add_page(name, read_text(path))
            elif name != AGENTS:
                self._pages.add_file(name, path)
        for chapter in self._chapters.values():
            self._add_chapter(chapter)
        for folder in self._course.exercises.values():
            self._add_exercise(folder)
        sections = []
        for title, links in self._sections().items():
            sections.append({escape(title): [{escape(text): page} for text, page in links]})
        menu: Menu = [{"Course": sections}]
        if self._route and self._on_route:
            route_pages = [self._route_page(number) for number in self._on_route]
            menu.insert(0, {escape(self._route.title): route_pages})
        return menu

    def contents(self) -> str:
        """Return the course's contents as Markdown, for a page in the site's root."""
        lines = []
        for title, links in self._sections().items():
            lines += [f"### {escape_markdown(title)}", ""]
            lines += [f"- [{escape(text)}]({quote(page)})" for text, page in links]
            lines.append("")
        return "\n".join(lines)

    @property
    def has_view(self) -> bool:
        """Whether a page that was added has a recorded view."""
        return bool(self._samples)

    def opening_view(self) -> str:
        """Return Markdown with the recorded view that best opens the site, or "" if none does."""
        if not self._samples:
            return ""
        sample, chapter = max(self._samples, key=lambda pair: pair[0].rank)
        return self._pages.embed(sample.frame(self._pages, f"A recording from {chapter.title}"))

    def first_page(self) -> str:
        """Return the address of the page on which a reader begins."""
        if self._on_route:
            return quote(self._route_page(self._on_route[0]))
        return quote(_page_of(next(iter(self._chapters.values()))))

    def schedule(self) -> str:
        """Return each week with its dates as Markdown. One that is not released has no links."""
        lines = []
        for week in self._course.sections:
            dates = week_dates(self._course, week)
            links = [(c.title, _page_of(c)) for c in self._chapters_of(week)]
            links += [(f"Exercise: {exercise_title(f)}", _exercise_page(f)) for f in week.exercises]
            times = [f"From {dates.release_text}"] if dates.release else []
            times += [f"due {dates.due_text}"] if dates.due else []
            lines += [f"### {escape_markdown(week.title)}", ""]
            if times:
                lines += [escape(" · ".join(times)), "{ .aside }", ""]
            lines += [escape(week.about), ""]
            lines += [f"- [{escape(text)}]({quote(page)})" for text, page in links]
            lines.append("")
        return "\n".join(lines)

    def _chapters_of(self, section: Section) -> list[ChapterInfo]:
        return [c for c in self._chapters.values() if c.notebook in section.chapters]

    def _sections(self) -> dict[str, list[tuple[str, str]]]:
        """Return the titles and pages of each section's chapters, and of exercises without one."""
        sections: dict[str, list[tuple[str, str]]] = {}
        chapters = self._chapters.values()
        after_chapters = {chapter.exercise for chapter in chapters}
        for section in self._course.sections:
            links = [(c.title, _page_of(c)) for c in self._chapters_of(section)]
            others = [folder for folder in section.exercises if folder not in after_chapters]
            links += [(exercise_title(folder), _exercise_page(folder)) for folder in others]
            if links:
                sections.setdefault(section.title, []).extend(links)
        return sections

    def _add_chapter(self, chapter: ChapterInfo) -> None:
        run = kept_run(chapter.notebook, self._runs)
        text = ChapterText(self._pages, lesson_of(chapter), run)
        self._samples += [(sample, chapter) for sample in text.figures.samples]
        document = read_chapter_marks(read_document(chapter.notebook))
        whole = self._navigation.without_other_routes(document)
        cells = self._navigation.add_to(chapter.number, whole)["cells"]
        body = _with_notice(text.markdown(cells), _notice(run))
        ending = self._ending(f"choose *{escape(chapter.title)}*", "..")
        self._pages.add_page(_page_of(chapter), f"{body}\n\n{ending}")
        if chapter.number in self._on_route:
            body = self._route_text(chapter, text, document["cells"])
            page = [_NOT_SEARCHED, _with_notice(body, _notice(run)), ending]
            self._pages.add_page(self._route_page(chapter.number), "\n\n".join(page))

    def _route_page(self, number: str) -> str:
        return f"notebooks/route-{self._chapters[number].notebook.stem}.md"

    def _route_text(self, chapter: ChapterInfo, text: ChapterText, cells: list[Cell]) -> str:
        assert self._route is not None
        cells = [cell for cell in cells if is_on_route(cell, self._route.name)]
        blocks = []
        if parts := self._route.parts.get(chapter.number):
            cells = cells_of_parts(cells, lesson_of(chapter), parts)
            taken = " and ".join(f"part {number}" for number in parts)
            blocks.append(f"# {escape(chapter.title)}")
            blocks.append(f"This is {taken} of [the chapter]({quote(chapter.notebook.name)}).")
        blocks += [text.markdown(cells), "## Next"]
        following = self._on_route[self._on_route.index(chapter.number) + 1 :]
        if following:
            title = escape(self._chapters[following[0]].title)
            page = posixpath.basename(self._route_page(following[0]))
            blocks.append(f"Continue with [{title}]({quote(page)}).")
        else:
            blocks.append("Choose another chapter on the [first page](../start.md).")
        return "\n\n".join(blocks)

    def _add_exercise(self, folder: Path) -> None:
        notebook, page = exercise_file(folder), _exercise_page(folder)
        blocks = []
        for cell in read_for_students(notebook)["cells"]:
            if cell["cell_type"] == "markdown":
                blocks.append(source_with_pictures(cell))
            elif cell["cell_type"] == "code":
                blocks.append(code_block(source_of(cell)))
        body = _with_notice("\n\n".join(blocks), _EXERCISE.format(anchor=RUN_IT))
        ending = self._ending(f"choose *{escape(exercise_title(folder))}*", "../..")
        self._pages.add_page(page, f"{body}\n\n{ending}")
        for name in links_in(page, notebook):
            path = self._course.root / name
            if path.is_file() and folder in path.parents and path.suffix != ".ipynb":
                self._pages.add_file(name, path)

    def _ending(self, choice: str, root: str) -> str:
        setup = self._setup.replace("{root}", root)
        return (
            f"## Run it for real\n\n{setup}\n\nJupyterLab opens. In its course panel, {choice}. "
            "There, every cell runs on real containers, and the lab checks your answers."
        )


def _page_of(chapter: ChapterInfo) -> str:
    return f"notebooks/{chapter.notebook.stem}.md"


def _exercise_page(folder: Path) -> str:
    return f"exercises/{folder.name}/{folder.name}.md"


def _notice(run: Run | None) -> str:
    return (_RECORDED if run else _NOT_RUN).format(date=run and run.date, anchor=RUN_IT)


def _with_notice(markdown: str, notice: str) -> str:
    title, _, rest = markdown.lstrip().partition("\n")
    return f"{title}\n\n{notice}\n{{ .notice }}\n\n{rest}"


def cells_of_parts(cells: Sequence[Cell], lesson: Lesson, numbers: Container[int]) -> list[Cell]:
    """Return the cells of these parts, without the chapter's opening and its summary.

    A part begins at the last `##` heading above its first cell, or else at that cell.
    """
    pieces = _split_at_headings(cells)
    ids = [cell.get("id") for cell in pieces]
    headings = [index for index, cell in enumerate(pieces) if _is_heading(cell)]
    bounds = []
    previous = -1
    for part in lesson.parts:
        first = ids.index(part.id)
        bounds.append(max((index for index in headings if previous < index < first), default=first))
        previous = first
    last_code = max(index for index, cell in enumerate(pieces) if cell["cell_type"] == "code")
    bounds.append(min((index for index in headings if index > last_code), default=len(pieces)))
    selected = []
    for part, (start, end) in zip(lesson.parts, pairwise(bounds), strict=True):
        if part.number in numbers:
            selected += pieces[start:end]
    return selected


def _is_heading(cell: Cell) -> bool:
    return cell["cell_type"] == "markdown" and source_of(cell).startswith("## ")


def _split_at_headings(cells: Sequence[Cell]) -> list[Cell]:
    pieces: list[Cell] = []
    for cell in cells:
        if cell["cell_type"] == "markdown":
            texts = _BEFORE_SECTION.split(source_of(cell))
            pieces += [{**cell, "source": text} for text in texts if text]
        else:
            pieces.append(cell)
    return pieces
