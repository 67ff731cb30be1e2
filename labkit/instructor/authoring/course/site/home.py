"""The first page of an instructor's site."""

from __future__ import annotations

from html import escape

from labkit.base.files.text_files import read_text
from labkit.instructor.authoring.course.site.course_pages import CoursePages
from labkit.records.course.course_config import Course

_PAGE = """\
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


def home_page(course: Course, pages: CoursePages, setup: str) -> str:
    """Return the page: a view that plays, how to begin, and the weeks with their dates."""
    view = pages.opening_view()
    return _PAGE.format(
        layout="hero" if view else "hero without-view",
        title=escape(course.title),
        welcome=read_text(course.page) if course.page else "",
        first_page=pages.first_page(),
        view=view,
        setup=setup,
        schedule=pages.schedule(),
    )
