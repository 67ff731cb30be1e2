"""Building a course's site: running its chapters, and writing the result to a directory."""

from __future__ import annotations

import json
import shlex
import tempfile
import time
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from labkit.base.errors import CommandError, Conflict, LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.files.text_files import read_settings, read_text
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.base.kubeapi.programs import installed_programs
from labkit.client.disposable_lab import DisposableLab
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.publish import write_preview
from labkit.instructor.authoring.course.site.course_pages import CoursePages
from labkit.instructor.authoring.course.site.images import fetch_with_login, link_downloads
from labkit.instructor.authoring.course.site.pages import HOME, Menu, Pages
from labkit.instructor.authoring.course.site.questions import QUESTIONS, questions_page
from labkit.instructor.authoring.course.site.recorder import record_notebook
from labkit.instructor.authoring.course.site.run import Run, keep_run
from labkit.lessons.outline.index import ChapterInfo, chapters_of, lesson_of
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_directory import SOURCE
from labkit.records.course.markdown import escape_markdown
from labkit.records.course.notebook_file import read_document

_RECORD = ".labkit-site.json"
"""In the site's directory: the hash of each file that a build wrote, and may therefore replace."""
_HOME_PAGE = """\
---
title: Home
hide: [navigation, toc]
---

<div class="{layout}" markdown>
<div markdown>

# {title}

{welcome}

[Read the first chapter]({first_page}){{ .md-button .md-button--primary }}
[How to begin](#how-to-begin){{ .md-button }}

</div>
<div markdown>

{view}

</div>
</div>

## How to begin

You can read each chapter here, as a recording. To run it on real containers, you need the lab.

{setup}

JupyterLab opens with the course. The same command later fetches new weeks and corrections.

## Schedule

{schedule}
"""


class SiteBuild:
    """One build, from the students' version of a course. `runs` keeps the chapters' runs."""

    def __init__(
        self,
        author: Selection,
        course: Course,
        scratch: Path,
        runs: Path,
        say: Callable[[str], None],
    ) -> None:
        self._author = author
        self._say = say
        self._copy = write_preview(course, scratch / "course").folder
        self.course = load_course(self._copy / SOURCE)
        self._image_cache = scratch / "image-cache"
        self.runs = runs
        self.pages = Pages(scratch / "pages")
        self.problems: list[str] = []

    def run_chapters(self, numbers: Container[str]) -> None:
        """Run these chapters. One that fails is a problem, and does not stop the others."""
        for chapter in chapters_of(self.course):
            if chapter.number not in numbers:
                continue
            if _lacks_upstream(chapter):
                self._say(
                    f"{chapter.notebook.stem}: not run; it needs `labkit tools install kubernetes`"
                )
            else:
                parts = lesson_of(chapter).parts
                self.run(chapter.notebook, [name for part in parts for name in part.pulls])

    def run(self, notebook: Path, images: Sequence[str] = ()) -> None:
        """Run a notebook that needs these images, and keep its run."""
        started = time.monotonic()
        try:
            run = self._record(notebook, images)
        except LabkitError as error:
            self.problems.append(f"cannot run {notebook.name}: {error}")
            self._say(f"{notebook.stem}: failed; the reason follows at the end")
            return
        keep_run(run, notebook, self.runs)
        self._say(f"{notebook.stem}: ran in {time.monotonic() - started:.0f} s")

    def _record(self, notebook: Path, images: Sequence[str]) -> Run:
        """Run a notebook in a new lab, which has the images that this build has downloaded."""
        folder = self._copy / "notebooks"
        with DisposableLab() as lab:
            lab.paths.prepare()
            lab.copy_settings(self._author.paths.own)
            link_downloads(self._image_cache, lab.paths.image_cache)
            try:
                fetch_with_login(lab, self._author, images, folder)
                return record_notebook(read_document(notebook), folder, lab)
            finally:
                link_downloads(lab.paths.image_cache, self._image_cache)

    def write(self, title: str, menu: Menu, out: Path) -> None:
        """Convert the pages, and bring `out` up to date. Raises Conflict for a user's file."""
        site, dead_links = self.pages.convert(title, menu)
        self.problems += dead_links
        paths = sorted(path for path in site.rglob("*") if path.is_file())
        files = {path.relative_to(site).as_posix(): path for path in paths}
        record = out / _RECORD
        old = read_settings(record.read_bytes(), str(record)) if record.exists() else {}
        written = WrittenFiles(out, old.items())
        for name, path in files.items():
            if not written.is_replaceable(name) and not written.holds(name, path.read_bytes()):
                raise Conflict(
                    f"cannot write the site: {out / name} is not as labkit wrote it",
                    hint="move that file or its directory away; the chapters' runs are kept",
                )
        for name in old.keys() - files.keys():
            written.remove(name)
        for name, path in files.items():
            written.copy(name, path)
        hashes = {name: content_hash(path.read_bytes()) for name, path in files.items()}
        replace_file(record, json.dumps(hashes, indent=1) + "\n", mode=0o644)


def _lacks_upstream(chapter: ChapterInfo) -> bool:
    parts = lesson_of(chapter).parts
    return bool(parts) and "upstream" in parts[0].needs.split() and not installed_programs()


@contextmanager
def site_build(
    author: Selection, course: Course, runs: Path, say: Callable[[str], None]
) -> Iterator[SiteBuild]:
    """Provide a build, whose intermediate files are removed afterwards. Raises LabkitError."""
    with tempfile.TemporaryDirectory(prefix="labkit-site-", ignore_cleanup_errors=True) as scratch:
        try:
            yield SiteBuild(author, course, Path(scratch), runs, say)
        except OSError as error:
            hint = "check that the directory is writable, and that its disk has room"
            raise CommandError(f"cannot build the site: {error}", hint=hint) from None


def build_course_site(
    author: Selection,
    course: Course,
    out: Path,
    numbers: Container[str],
    url: str,
    say: Callable[[str], None],
) -> list[str]:
    """Write an instructor's site, for a course that is published at `url`. Return the problems."""
    with site_build(author, course, course.root / ".labkit/site-runs", say) as build:
        questions = questions_page(build.course)  # a wrong mark must not cost a whole run
        build.run_chapters(numbers)
        setup = "Install labkit as your instructor describes, and run this"
        setup += ":" if url else ", with the course's address in place of `URL`:"
        setup += f"\n\n```sh\nlabkit lab {shlex.quote(url or 'URL')}\n```"
        pages = CoursePages(build.pages, build.course, build.runs, setup)
        menu = pages.add()
        if questions:
            build.pages.add_page(QUESTIONS, questions)
            menu.append(QUESTIONS)
        build.pages.add_page(HOME, _home_page(build.course, pages, setup))
        if not pages.has_view:
            say("The first page has no picture, because no chapter that was run opens a view.")
        build.write(course.title, [{"Home": HOME}, *menu], out)
    return build.problems


def _home_page(course: Course, pages: CoursePages, setup: str) -> str:
    """Return the page: a view that plays, how to begin, and the weeks with their dates."""
    view = pages.opening_view()
    return _HOME_PAGE.format(
        layout="hero" if view else "hero without-view",
        title=escape_markdown(course.title),
        welcome=read_text(course.page) if course.page else "",
        first_page=pages.first_page(),
        view=view,
        setup=setup,
        schedule=pages.schedule(),
    )
