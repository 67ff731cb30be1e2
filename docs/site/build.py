"""Build labkit's site in build/site: the first page, the course as it ran, and the manual.

The course's pages are those of `labkit course site`. The manual keeps the repository's layout, so
the links that work in a checkout work on the site.

Each chapter runs in a temporary lab, which takes about 40 minutes in all on two busy cores. The
runs are kept in build/site-runs until the chapter's code or labkit's version changes. Chapter 24
runs only if the upstream programs are installed. With `make site`, CHAPTERS=none only writes the
pages, and REPOSITORY=URL fills in the address that readers clone.
"""

from __future__ import annotations

import argparse
import shlex
import sys
from functools import partial
from pathlib import Path

import yaml

from labkit.base.errors import LabkitError
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.site.build import SiteBuild, site_build
from labkit.instructor.authoring.course.site.course_pages import CoursePages
from labkit.instructor.authoring.course.site.figures import Figures
from labkit.instructor.authoring.course.site.pages import HOME, Pages
from labkit.instructor.authoring.course.site.run import kept_run
from labkit.records.course.course_config import load_course

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PAGES = (
    "*.md",
    "docs/*.md",
    "notebooks/*.md",
    "labkit/lessons/toolbox/sample-apps/shop/README.md",
)
ASSETS = ("docs/img/*", "notebooks/diagrams/*")
# Zensical would make the README the first page, and the samples are stills of these chapters.
RELINKED = {
    "](README.md": "](about.md",
    "](../README.md": "](../about.md",
    "](docs/samples/docker.md": "](notebooks/04-images-and-layers.md",
    "](docs/samples/kubernetes.md": "](notebooks/16-deployments.md",
}
SETUP = """On Linux, run these commands{placeholder}. \
[Installing]({{root}}/docs/installing.md) also covers Windows and macOS.

```sh
git clone {url} ~/labkit
cd ~/labkit
make lab
```"""
ELECTION = HERE / "election.ipynb"
ELECTION_CAPTION = "A recording: a real swarm's leader has crashed, and the others elect a new one."


def add_manual(pages: Pages, url: str) -> None:
    """Add the manual's pages and pictures."""
    for pattern in PAGES:
        for path in ROOT.glob(pattern):
            text = path.read_text("utf-8")
            for link, replacement in RELINKED.items():
                text = text.replace(link, replacement)
            if url:
                text = text.replace("git clone URL ", f"git clone {shlex.quote(url)} ")
            name = path.relative_to(ROOT).as_posix()
            pages.add_page("about.md" if name == "README.md" else name, text)
    for pattern in ASSETS:
        for path in ROOT.glob(pattern):
            pages.add_file(path.relative_to(ROOT).as_posix(), path)


def add_home(build: SiteBuild, contents: str) -> None:
    """Add the first page, with the election that was recorded for it."""
    html = ""
    if run := kept_run(ELECTION, build.runs):
        figures = Figures(build.pages, run, "election", ".", caption=ELECTION_CAPTION)
        html = "".join(figures.of_widget.values())
        if not any(
            moments[0].snapshot["layouts"][0]["state"]["election"] for moments in run.views.values()
        ):
            build.problems.append(f"{ELECTION.name} recorded no election; run `make site` again")
    text = (HERE / "home.md").read_text("utf-8")
    text = text.replace("<!-- election -->", build.pages.embed(html))
    build.pages.add_page(HOME, text.replace("<!-- contents -->", contents))


def main() -> None:
    course = load_course(ROOT)
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "chapters", nargs="*", help="those to run, or none; the others show their last run"
    )
    parser.add_argument("--url", default="", help="the address from which readers clone labkit")
    options = parser.parse_args()
    if unknown := set(options.chapters) - {*course.chapters, "none"}:
        parser.error(f"no chapter {min(unknown)}; choose from {' '.join(course.chapters)}, or none")

    placeholder = "" if options.url else ", with the repository's address in place of `URL`"
    setup = SETUP.format(url=shlex.quote(options.url or "URL"), placeholder=placeholder)
    manual_menu = yaml.safe_load((HERE / "manual.yml").read_text("utf-8"))
    out = ROOT / "build/site"
    try:
        with site_build(
            Selection.from_environment(),
            course,
            ROOT / "build/site-runs",
            partial(print, flush=True),
        ) as build:
            if options.chapters != ["none"] or not kept_run(ELECTION, build.runs):
                build.run(ELECTION)
            build.run_chapters(options.chapters or course.chapters)
            course_pages = CoursePages(build.pages, build.course, build.runs, setup)
            course_menu = course_pages.add()
            add_manual(build.pages, options.url)
            add_home(build, course_pages.contents())
            build.write("labkit", [{"Home": HOME}, *course_menu, *manual_menu], out)
    except LabkitError as error:
        sys.exit("\n".join(filter(None, [error.message, error.hint])))
    print(f"The site is in {out}")
    if build.problems:
        sys.exit("\n".join(build.problems))


if __name__ == "__main__":
    main()
